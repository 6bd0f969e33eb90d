//! Decides whether a source or an operator of a new query can use the state of one of the old query.

use std::sync::Arc;
use std::time::Duration;

use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::Result;
use rainstorm_core::connector;
use rainstorm_core::connector::timeline::{DeltaInput, ManagedScan, Reads};
use rainstorm_core::graph::{
    AggregateCall, ChangelogJoinSpec, ChangelogMode, Emit, OperatorNode, OperatorSpec, Ranking,
    SourceSpec, TopNSpec, Value, canonical_expression, canonical_type,
};

use super::flows::{Flow, renamed, share_a_symbol, symbol, text, texts, with_columns};

/// How a new operator gets the state of an old one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Transfer {
    /// The state is restored as it is.
    Whole,
    /// Each aggregate gets the state of this old one, or starts empty.
    Aggregates(Vec<Option<usize>>),
    /// The stored rows are restored with only these columns, by port.
    Columns(Vec<Vec<usize>>),
    /// The new operator processes the stored rows, with these columns.
    Rows(Vec<Vec<usize>>),
}

/// The state that a new operator can use.
#[derive(Debug, Clone)]
pub(super) struct Match {
    pub(super) transfer: Transfer,
    /// The old column for each of its output columns. `None` if it has another result. A new aggregate
    /// has an index beyond the old columns.
    pub(super) outputs: Option<Vec<usize>>,
    /// The transfer after which it emits its whole result, if it can.
    pub(super) emitting: Option<Transfer>,
}

/// An operator with the flows into each of its ports.
#[derive(Clone, Copy)]
pub(super) struct Side<'a> {
    pub(super) node: &'a OperatorNode,
    pub(super) ports: &'a [Vec<Flow>],
}

/// Two operators of one kind, whose flows come from the same nodes.
pub(super) struct Pair<'a> {
    pub(super) old: Side<'a>,
    pub(super) new: Side<'a>,
    /// For each port, whether its rows may be filtered and computed differently from now on.
    pub(super) may_differ: Vec<bool>,
    /// The TTL of both jobs.
    pub(super) ttl: Option<Duration>,
}

/// The clause because of which the state cannot be used.
type Matched<T> = std::result::Result<T, String>;

/// Returns whether two scans of one table have positions with the same meaning.
pub(super) fn are_alike(old: &SourceSpec, new: &SourceSpec) -> bool {
    let Some(implementation) = connector::named(&new.connector) else { return false };
    let describe = |source: &SourceSpec| {
        let mut options = source.options.clone();
        let following = ManagedScan::of(&options).ok().flatten().map(|mark| mark.reads);
        // The keys of the planner's own entries have spaces.
        options.retain(|key, _| {
            following.is_none()
                && !key.contains(' ')
                && !implementation.option_roles().is_for_connection(key)
                && !implementation.option_roles().is_for_writers(key)
                && key != connector::files::MONITOR_INTERVAL
                && Some(key.as_str()) != implementation.files().added_columns_option()
        });
        let table = [Arc::clone(&source.table_schema)];
        let filters = source.filters.iter().map(|filter| canonical_expression(filter, &table));
        let request = source.request();
        let removal = request.last_removal.filter(|_| following.is_none_or(Reads::has_lines));
        let is_silent = DeltaInput::of(&source.options).is_some();
        (options, following, filters.collect::<Vec<_>>(), source.limit, removal, is_silent)
    };
    old.query.is_none() && new.query.is_none() && describe(old) == describe(new)
}

impl Pair<'_> {
    /// Compares two joins of delta joins. Their state has no rows, so it fits only the same result.
    pub(super) fn matched_without_rows(mut self) -> Result<Matched<Match>> {
        let may_differ = std::mem::replace(&mut self.may_differ, vec![false; 2]).contains(&true);
        Ok(match self.matched()? {
            Ok(Match { outputs: Some(outputs), .. }) => {
                Ok(Match { transfer: Transfer::Whole, outputs: Some(outputs), emitting: None })
            }
            Ok(_) => self.changed(),
            Err(cause) if may_differ => Err(format!("{cause}, and that join stores no rows")),
            Err(cause) => Err(cause),
        })
    }

    pub(super) fn matched(&self) -> Result<Matched<Match>> {
        for (port, (old, new)) in self.old.ports.iter().zip(self.new.ports).enumerate() {
            let is_filtered_alike = |(old, new): (&Flow, &Flow)| {
                self.may_differ[port] || texts(&old.conditions) == texts(&new.conditions)
            };
            if !old.iter().zip(new).all(|(old, new)| old.steps == new.steps) {
                return Ok(Err(format!("the input of {} has changed", self.title())));
            } else if !old.iter().zip(new).all(is_filtered_alike) {
                return Ok(Err(format!("the WHERE condition below {} has changed", self.title())));
            }
        }
        match (&self.old.node.spec, &self.new.node.spec) {
            (OperatorSpec::GroupAggregate(_) | OperatorSpec::WindowAggregate(_), _) => {
                self.aggregation()
            }
            _ => self.with_rows(),
        }
    }

    fn title(&self) -> String {
        self.new.node.spec.clauses(&self.new.node.inputs).title
    }

    fn changed<T>(&self) -> Matched<T> {
        let clauses = self.new.node.spec.clauses(&self.new.node.inputs);
        let part = clauses.parts.iter().map(|(name, _)| *name).rfind(|name| *name != "aggregates");
        Err(format!("the {} of {} has changed", part.unwrap_or("definition"), clauses.title))
    }

    fn has_ttl(&self, own: Option<Duration>) -> bool {
        own.or(self.ttl).is_some_and(|ttl| !ttl.is_zero())
    }

    /// Finds the old column that has the values of a new one. With `may_differ`, an edited
    /// expression over the same input counts.
    fn old_column(&self, port: usize, column: usize, candidates: &[usize]) -> Option<usize> {
        let values = |side: Side<'_>, column: usize| -> Vec<PhysicalExprRef> {
            side.ports[port].iter().map(|flow| Arc::clone(&flow.columns[column])).collect()
        };
        let kind =
            |side: Side<'_>, column| side.node.inputs[port].field(column).data_type().clone();
        let new = values(self.new, column);
        let typed =
            candidates.iter().copied().filter(|old| kind(self.old, *old) == kind(self.new, column));
        let is_same =
            |old: &usize| values(self.old, *old).iter().map(text).eq(new.iter().map(text));
        let edited = typed.clone().filter(|old| share_a_symbol(&values(self.old, *old), &new));
        typed.clone().find(is_same).or_else(|| only(edited).filter(|_| self.may_differ[port]))
    }

    fn aggregation(&self) -> Result<Matched<Match>> {
        let ((old_keys, old_calls), (keys, calls)) =
            (grouping(self.old.node), grouping(self.new.node));
        let mut pairs = keys.iter().zip(old_keys);
        if keys.len() != old_keys.len()
            || !pairs.all(|(new, old)| self.old_column(0, *new, &[*old]).is_some())
        {
            let title = self.title();
            return Ok(Err(format!("the keys of {title} have other values or another order")));
        }
        let (may_drop, emits) = match (&self.old.node.spec, &self.new.node.spec) {
            (OperatorSpec::GroupAggregate(old), OperatorSpec::GroupAggregate(new)) => {
                let weights = |side: Side<'_>, weights: &Option<PhysicalExprRef>| {
                    let inputs = [side.ports[0][0].named(&side.node.inputs[0])];
                    weights.as_ref().map(|weights| canonical_expression(weights, &inputs))
                };
                if (old.input, old.emit, old.ttl) != (new.input, new.emit, new.ttl)
                    || weights(self.old, &old.weights) != weights(self.new, &new.weights)
                {
                    return Ok(Err(format!("the kind of {} has changed", self.title())));
                }
                // The rows of expired groups are in the view, and not in the state.
                let is_complete = !self.has_ttl(new.ttl);
                (is_complete, is_complete && new.emit != Emit::Final)
            }
            _ if window_of(self.old) == window_of(self.new) => (true, false),
            _ => return Ok(self.changed()),
        };
        let mut kept = Vec::with_capacity(calls.len());
        for call in calls {
            let old = self.old_aggregate(call, old_calls)?;
            if old.is_none() && !self.may_differ[0] {
                let call = call.explain().replace("count(1)", "count(*)");
                return Ok(Err(format!("the aggregate {call} is new")));
            }
            kept.push(old);
        }
        let is_whole = kept.iter().copied().eq((0..old_calls.len()).map(Some));
        if !is_whole && !may_drop {
            return Ok(Err(format!(
                "the aggregates of {}, which has a TTL, have changed",
                self.title()
            )));
        }
        // The keys come first, and the bounds of a window last.
        let bounds = keys.len() + old_calls.len()..self.old.node.output.fields().len();
        let results =
            (bounds.end..).zip(&kept).map(|(new, old)| old.map_or(new, |call| keys.len() + call));
        let outputs: Vec<_> = (0..keys.len()).chain(results).chain(bounds).collect();
        let transfer = if is_whole { Transfer::Whole } else { Transfer::Aggregates(kept) };
        Ok(Ok(Match {
            emitting: emits.then(|| transfer.clone()),
            transfer,
            outputs: Some(outputs),
        }))
    }

    fn old_aggregate(&self, call: &AggregateCall, old: &[AggregateCall]) -> Result<Option<usize>> {
        let signature = |side: Side<'_>, call: &AggregateCall| -> Result<Vec<String>> {
            let of_flow = |flow: &Flow| {
                let mut call = call.clone();
                let sorted = call.order_by.iter_mut().map(|sort| &mut sort.expr);
                for expr in call.args.iter_mut().chain(&mut call.filter).chain(sorted) {
                    *expr = flow.inlined(expr)?;
                }
                Ok(call.signature(&[]))
            };
            side.ports[0].iter().map(of_flow).collect()
        };
        let arguments = |side: Side<'_>, call: &AggregateCall| -> Result<(Vec<_>, Vec<_>)> {
            let kinds = call.args.iter().map(|arg| arg.data_type(&side.node.inputs[0]).ok());
            let values = call.args.iter().map(|arg| side.ports[0][0].inlined(arg));
            Ok((kinds.collect(), values.collect::<Result<_>>()?))
        };
        let shape = |call: &AggregateCall| {
            AggregateCall { args: Vec::new(), filter: None, ..call.clone() }.signature(&[])
        };
        let (wanted, (kinds, values)) = (signature(self.new, call)?, arguments(self.new, call)?);
        let mut edited = Vec::new();
        for (index, old) in old.iter().enumerate() {
            if signature(self.old, old)? == wanted {
                return Ok(Some(index));
            }
            let (old_kinds, old_values) = arguments(self.old, old)?;
            if shape(old) == shape(call)
                && old_kinds == kinds
                && share_a_symbol(&old_values, &values)
            {
                edited.push(index);
            }
        }
        // An aggregate that the new query still has is not the earlier form of another.
        for own in grouping(self.new.node).1.iter().filter(|_| self.may_differ[0]) {
            let own = signature(self.new, own)?;
            edited.retain(|index| signature(self.old, &old[*index]).is_ok_and(|it| it != own));
        }
        Ok(only(edited.into_iter()).filter(|_| self.may_differ[0]))
    }

    /// Matches an operator that stores whole rows.
    fn with_rows(&self) -> Result<Matched<Match>> {
        let mut columns = Vec::new();
        for (port, schema) in self.new.node.inputs.iter().enumerate() {
            let (all, mut found) = (self.old.node.inputs[port].fields().len(), Vec::new());
            for (column, field) in schema.fields().iter().enumerate() {
                let free: Vec<_> = (0..all).filter(|old| !found.contains(old)).collect();
                let Some(old) = self.old_column(port, column, &free) else {
                    let (title, name) = (self.title(), field.name());
                    return Ok(Err(format!("{title} has not stored the column '{name}'")));
                };
                found.push(old);
            }
            columns.push(found);
        }
        let mut ports = columns.iter().zip(&self.old.node.inputs);
        let is_whole = ports.all(|(own, old)| own.iter().copied().eq(0..old.fields().len()));
        let is_equal = is_whole && parameters(self.old.node)? == parameters(self.new.node)?;
        let all = (0..self.new.node.output.fields().len()).collect();
        let whole = Match { transfer: Transfer::Whole, outputs: Some(all), emitting: None };
        let found = match (&self.old.node.spec, &self.new.node.spec) {
            (OperatorSpec::ChangelogJoin(old), OperatorSpec::ChangelogJoin(new)) => {
                self.join([old, new], &columns)
            }
            (OperatorSpec::TopN(old), OperatorSpec::TopN(new)) => {
                self.ranking([old, new], &columns)
            }
            (_, OperatorSpec::IntervalJoin(new)) => self.selected(&columns, Some(new.join_type)),
            (_, OperatorSpec::WindowJoin(new)) => self.selected(&columns, Some(new.join_type)),
            _ => None,
        };
        Ok(match found {
            found if is_equal => Ok(Match { emitting: found.and_then(|it| it.emitting), ..whole }),
            Some(found) => Ok(found),
            None if is_whole => self.changed(),
            None => Err(format!("{} or the columns that it stores have changed", self.title())),
        })
    }

    /// Returns whether two specs have one signature, once the new columns are at their old places.
    fn have_one_signature(&self, [old, new]: [&OperatorSpec; 2], columns: &[Vec<usize>]) -> bool {
        let name = |port: usize, column: usize| format!("{port}.{column}");
        let old_inputs = self.old.node.inputs.iter().enumerate();
        let old_inputs = old_inputs.map(|(port, it)| renamed(it, (0..).map(|it| name(port, it))));
        let inputs = self.new.node.inputs.iter().zip(columns).enumerate();
        let inputs =
            inputs.map(|(port, (it, own))| renamed(it, own.iter().map(|it| name(port, *it))));
        old.signature(&old_inputs.collect::<Vec<_>>()) == new.signature(&inputs.collect::<Vec<_>>())
    }

    /// Returns the old output column for each new one, of a join or else of a Top-N.
    fn outputs(&self, columns: &[Vec<usize>], join: Option<JoinType>) -> Vec<usize> {
        use JoinType::{Full, Inner, Left, Right, RightAnti, RightMark, RightSemi};
        let left_width = self.old.node.inputs[0].fields().len();
        let mut outputs = match join {
            Some(Inner | Left | Right | Full) => {
                let right = columns[1].iter().map(|column| left_width + column);
                columns[0].iter().copied().chain(right).collect()
            }
            Some(RightSemi | RightAnti | RightMark) => columns[1].clone(),
            _ => columns[0].clone(),
        };
        let appended = self.new.node.output.fields().len() - outputs.len();
        let old_width = self.old.node.output.fields().len();
        outputs.extend(old_width - appended..old_width);
        outputs
    }

    fn selected(&self, columns: &[Vec<usize>], join: Option<JoinType>) -> Option<Match> {
        self.have_one_signature([&self.old.node.spec, &self.new.node.spec], columns).then(|| {
            Match {
                transfer: Transfer::Columns(columns.to_vec()),
                outputs: Some(self.outputs(columns, join)),
                emitting: None,
            }
        })
    }

    fn join(&self, [old, new]: [&ChangelogJoinSpec; 2], columns: &[Vec<usize>]) -> Option<Match> {
        let keeps_rows = |it: &ChangelogJoinSpec| {
            it.horizon.is_none() && !it.ttl.iter().any(|ttl| self.has_ttl(*ttl))
        };
        let unfiltered = |it: &ChangelogJoinSpec| {
            OperatorSpec::ChangelogJoin(ChangelogJoinSpec { filter: None, ..it.clone() })
        };
        if !(keeps_rows(old)
            && keeps_rows(new)
            && self.have_one_signature([&unfiltered(old), &unfiltered(new)], columns))
        {
            return None;
        }
        // Rows with a NULL key are not stored, although an outer join emits them.
        let is_required =
            |port: usize, key: usize| !self.new.node.inputs[port].field(key).is_nullable();
        let is_complete = new.equal_nulls
            || matches!(new.join_type, JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi)
            || new.on.iter().all(|(left, right)| {
                is_required(0, *left) && (new.join_type == JoinType::Left || is_required(1, *right))
            });
        let transfer = Transfer::Rows(columns.to_vec());
        let outputs = self.selected(columns, Some(new.join_type)).and_then(|it| it.outputs);
        // Without retractions one match is final, so these joins do not store a row that has one.
        let has_needed_rows = old.inputs.contains(&ChangelogMode::Retract)
            || match old.join_type {
                JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full => true,
                JoinType::LeftAnti | JoinType::RightAnti => outputs.is_some(),
                _ => false,
            };
        let is_complete = is_complete && has_needed_rows;
        let emitting = is_complete.then(|| transfer.clone());
        (is_complete || outputs.is_some()).then_some(Match { transfer, outputs, emitting })
    }

    /// A Top-N that has changed in any way has another result, because all its columns break ties.
    fn ranking(&self, [old, new]: [&TopNSpec; 2], columns: &[Vec<usize>]) -> Option<Match> {
        if new.window.is_some() {
            return self.selected(columns, None);
        }
        let has_all = old.input == ChangelogMode::Retract;
        let keeps_enough = has_all || old.ranking == new.ranking && old.last >= new.last;
        let is_ordered =
            !new.order_by.is_empty() || new.last == 1 && new.ranking == Ranking::RowNumber;
        let TopNSpec { ranking, offset, last, numbered, .. } = *old;
        let mut limited = TopNSpec { ranking, offset, last, numbered, ..new.clone() };
        let mut stored = old.clone();
        if has_all {
            (limited.order_by, stored.order_by) = (Vec::new(), Vec::new());
        }
        let specs = [&OperatorSpec::TopN(stored), &OperatorSpec::TopN(limited)];
        let fits = keeps_enough && is_ordered && new.emit != Emit::Final && !self.has_ttl(old.ttl);
        let transfer = Transfer::Rows(columns.to_vec());
        (fits && self.have_one_signature(specs, columns)).then(|| Match {
            emitting: Some(transfer.clone()),
            transfer,
            outputs: None,
        })
    }
}

fn only(mut items: impl Iterator<Item = usize>) -> Option<usize> {
    items.next().filter(|_| items.next().is_none())
}

pub(super) fn grouping(node: &OperatorNode) -> (&[usize], &[AggregateCall]) {
    match &node.spec {
        OperatorSpec::GroupAggregate(spec) => (&spec.keys, &spec.aggregates),
        OperatorSpec::WindowAggregate(spec) => (&spec.keys, &spec.aggregates),
        _ => (&[], &[]),
    }
}

/// Returns the signature of a window aggregate without its keys and aggregates, for each flow.
fn window_of(side: Side<'_>) -> Vec<Vec<String>> {
    let mut spec = side.node.spec.clone();
    if let OperatorSpec::WindowAggregate(spec) = &mut spec {
        (spec.keys, spec.aggregates) = (Vec::new(), Vec::new());
    }
    side.ports[0].iter().map(|flow| spec.signature(&[flow.named(&side.node.inputs[0])])).collect()
}

/// Returns every parameter of an operator, without the names of columns.
fn parameters(node: &OperatorNode) -> Result<Vec<String>> {
    let write = |value: &Value| {
        Ok(match value {
            Value::Expression(expr) => {
                text(&with_columns(expr, |column| Some(symbol(&column.index().to_string())))?)
            }
            Value::Columns(schema) => {
                schema.fields().iter().map(|field| canonical_type(field.data_type())).collect()
            }
            Value::Output(field) => canonical_type(field.data_type()),
            Value::Function(function) => function.name().to_owned(),
            Value::Name(_) | Value::Number(_) | Value::Frame(_) => format!("{value:?}"),
        })
    };
    node.spec.to_values().iter().map(write).collect()
}
