//! Filter pushdown, except for predicates that are non-deterministic or have no columns.
//!
//! DataFusion pushes a predicate below an aggregation if all its columns are keys, and into one
//! side of a join if all its columns belong to that side. A predicate without columns meets both
//! tests. But a global aggregation returns a row even for empty input, and a random value must be
//! produced once for each group or joined pair.
//!
//! Predicates are also normalized to the form that the rule handles correctly: literals on the
//! right, and adjacent filters merged.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::utils::{conjunction, split_conjunction, split_conjunction_owned};
use datafusion::logical_expr::{BinaryExpr, Expr, Filter, LogicalPlan, Operator, binary_expr, lit};
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use rainstorm_binder::infer::{FILTERS_ABOVE_STATE, choose};
use rainstorm_binder::inspect::{Lineage, SECURITY_BARRIER, can_fail};
use rainstorm_binder::normalize::nondeterministic::nondeterministic_calls;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::Traverse as _;

use crate::rewrite::Inlined;

/// DataFusion's `PushDownFilter`, restricted to the cases in which it is correct.
#[derive(Debug)]
pub(in crate::rewrite) struct PushDownFilters {
    rule: PushDownFilter,
    version: SemanticsVersion,
}

impl PushDownFilters {
    pub(in crate::rewrite) fn new(version: SemanticsVersion) -> Self {
        Self { rule: PushDownFilter::new(), version }
    }
}

impl OptimizerRule for PushDownFilters {
    fn name(&self) -> &str {
        self.rule.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.rule.apply_order()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let plan = merged(plan, self.version);
        if is_about_no_column_of_groups(&plan) || stays_above_state(&plan) {
            return Ok(Transformed::no(plan));
        }
        let (plan, held) = without_held_conditions(plan);
        let (plan, mut random) = Nondeterministic::taken_off(plan);
        random.above.extend(held);
        let pushed = if self.version >= SemanticsVersion::V4 && can_fail_on_keys(&plan) {
            // The rule copies a condition on a key to the other side, unless that key has an alias.
            let hidden = with_left_keys(plan, |key| key.alias("key"));
            self.rule
                .rewrite(hidden, config)?
                .update_data(|plan| with_left_keys(plan, Expr::unalias))
        } else {
            self.rule.rewrite(plan, config)?
        };
        pushed.map_data(|plan| random.put_back(plan))
    }
}

/// Returns whether a join, or the filter above it, has a condition that uses a key and can fail. On the other
/// side, that condition would see values that the query never gives it.
fn can_fail_on_keys(plan: &LogicalPlan) -> bool {
    let (below, predicate) = match plan {
        LogicalPlan::Filter(filter) => (&*filter.input, Some(&filter.predicate)),
        other => (other, None),
    };
    let LogicalPlan::Join(join) = below else { return false };
    let keys: Vec<_> = join
        .on
        .iter()
        .flat_map(|(left, right)| [left, right])
        .filter_map(Expr::try_as_col)
        .collect();
    predicate.into_iter().chain(&join.filter).flat_map(split_conjunction).any(|condition| {
        condition.column_refs().iter().any(|column| keys.contains(column))
            && join
                .left
                .schema()
                .join(join.right.schema())
                .is_ok_and(|both| can_fail(condition, &both))
    })
}

/// Changes the left keys of a join, which may be below filters.
fn with_left_keys(plan: LogicalPlan, change: fn(Expr) -> Expr) -> LogicalPlan {
    match plan {
        LogicalPlan::Join(mut join) => {
            join.on = join.on.into_iter().map(|(left, right)| (change(left), right)).collect();
            LogicalPlan::Join(join)
        }
        LogicalPlan::Filter(mut filter) => {
            filter.input = Arc::new(with_left_keys(Arc::unwrap_or_clone(filter.input), change));
            LogicalPlan::Filter(filter)
        }
        other => other,
    }
}

/// Removes the predicates that would grow too large if they were pushed through a projection, and those
/// that could fail on the hidden rows of a view.
fn without_held_conditions(plan: LogicalPlan) -> (LogicalPlan, Vec<Expr>) {
    let LogicalPlan::Filter(filter) = &plan else { return (plan, Vec::new()) };
    let conditions = split_conjunction(&filter.predicate).into_iter();
    let (held, others): (Vec<_>, Vec<_>) = match &*filter.input {
        LogicalPlan::Projection(_) => {
            let lineage = Lineage::<Inlined>::below(&plan);
            conditions.partition(|condition| {
                Inlined::of(condition, &|column| lineage.column(column)).is_excessive()
            })
        }
        LogicalPlan::SubqueryAlias(view) if view.alias.table() == SECURITY_BARRIER => {
            conditions.partition(|condition| can_fail(condition, &view.schema))
        }
        _ => Default::default(),
    };
    if held.is_empty() {
        return (plan, Vec::new());
    }
    let rest = match conjunction(others.into_iter().cloned()) {
        Some(predicate) => {
            let mut filter = filter.clone();
            filter.predicate = predicate;
            LogicalPlan::Filter(filter)
        }
        None => filter.input.as_ref().clone(),
    };
    (rest, held.into_iter().cloned().collect())
}

/// Merges adjacent filters. The rule would otherwise merge them and push the result unchecked.
fn merged(plan: LogicalPlan, version: SemanticsVersion) -> LogicalPlan {
    let LogicalPlan::Filter(mut filter) = plan else { return plan };
    while let LogicalPlan::Filter(below) = filter.input.as_ref() {
        let known = split_conjunction(&below.predicate);
        let added = split_conjunction_owned(filter.predicate).into_iter();
        let added =
            added.filter(|condition| is_nondeterministic(condition) || !known.contains(&condition));
        filter.predicate = added.fold(below.predicate.clone(), Expr::and);
        filter.input = Arc::clone(&below.input);
    }
    filter.predicate = literals_last(filter.predicate);
    if version >= SemanticsVersion::V4 {
        filter.predicate = with_plain_literals(filter.predicate);
    }
    LogicalPlan::Filter(filter)
}

/// Turns `5 < x`, as it comes out of joins and projections, into `x > 5`.
///
/// The rule drops comparisons that others imply, and does so correctly only in this form. It treats
/// `x = 5 AND 5 = x` as a contradiction, and keeps the first of `x >= 5 AND 5 < x`.
fn literals_last(predicate: Expr) -> Expr {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = predicate else { return predicate };
    match (&*left, op.swap(), &*right) {
        _ if op == Operator::And => literals_last(*left).and(literals_last(*right)),
        (Expr::Literal(..), Some(op), Expr::Column(_)) => binary_expr(*right, op, one_zero(*left)),
        (Expr::Column(_), Some(_), Expr::Literal(..)) => binary_expr(*left, op, one_zero(*right)),
        _ => binary_expr(*left, op, *right),
    }
}

/// Prepares the literals that a projection has put into comparisons with columns.
///
/// The rule takes NULL for the least value, so it would reduce `x > 5 AND x > NULL` to `x > 5`. It also
/// treats equal literals with different metadata as a contradiction.
fn with_plain_literals(predicate: Expr) -> Expr {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = predicate else { return predicate };
    match (*left, *right) {
        (left, right) if op == Operator::And => {
            with_plain_literals(left).and(with_plain_literals(right))
        }
        (Expr::Column(_), Expr::Literal(value, _))
            if value.is_null() && op.returns_null_on_null() =>
        {
            lit(ScalarValue::Boolean(None))
        }
        (column @ Expr::Column(_), Expr::Literal(value, _)) => binary_expr(column, op, lit(value)),
        (left, right) => binary_expr(left, op, right),
    }
}

/// Replaces -0.0 with 0.0, because the rule treats it as smaller.
fn one_zero(literal: Expr) -> Expr {
    match literal {
        Expr::Literal(ScalarValue::Float32(Some(number)), _) => lit(number + 0.0),
        Expr::Literal(ScalarValue::Float64(Some(number)), _) => lit(number + 0.0),
        other => other,
    }
}

/// Non-deterministic predicates, which are not pushed down.
#[derive(Debug, Default)]
struct Nondeterministic {
    /// The predicates of a filter.
    above: Vec<Expr>,
    /// The predicates of a join: the node itself, or the filter's input.
    on: Vec<Expr>,
}

impl Nondeterministic {
    fn taken_off(plan: LogicalPlan) -> (LogicalPlan, Self) {
        match plan {
            LogicalPlan::Join(mut join)
                if join.filter.as_ref().is_some_and(has_nondeterministic) =>
            {
                let (on, others) = parted(join.filter.take());
                join.filter = conjunction(others);
                (LogicalPlan::Join(join), Self { above: Vec::new(), on })
            }
            LogicalPlan::Filter(mut filter) => {
                let mut on = Vec::new();
                if matches!(*filter.input, LogicalPlan::Join(_)) {
                    let (join, random) = Self::taken_off(Arc::unwrap_or_clone(filter.input));
                    (filter.input, on) = (Arc::new(join), random.on);
                }
                if !has_nondeterministic(&filter.predicate) {
                    return (LogicalPlan::Filter(filter), Self { above: Vec::new(), on });
                }
                let (above, others) = parted(Some(filter.predicate));
                let Some(others) = conjunction(others) else {
                    return (Arc::unwrap_or_clone(filter.input), Self { above, on });
                };
                filter.predicate = others;
                (LogicalPlan::Filter(filter), Self { above, on })
            }
            plan => (plan, Self::default()),
        }
    }

    fn put_back(self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let plan = match conjunction(self.on) {
            Some(on) => with_condition(plan, on)?,
            None => plan,
        };
        Ok(match conjunction(self.above) {
            Some(predicate) => LogicalPlan::Filter(Filter::try_new(predicate, Arc::new(plan))?),
            None => plan,
        })
    }
}

/// Returns whether a predicate is random, or depends only on the current time.
fn is_nondeterministic(condition: &Expr) -> bool {
    condition.is_volatile()
        && (condition.column_refs().is_empty() || !nondeterministic_calls(condition).is_empty())
}

fn has_nondeterministic(predicate: &Expr) -> bool {
    split_conjunction(predicate).into_iter().any(is_nondeterministic)
}

/// Splits a conjunction into its non-deterministic and its other predicates.
fn parted(predicate: Option<Expr>) -> (Vec<Expr>, Vec<Expr>) {
    predicate
        .map_or_else(Vec::new, split_conjunction_owned)
        .into_iter()
        .partition(is_nondeterministic)
}

/// Adds a predicate to a join, which may be below filters.
fn with_condition(plan: LogicalPlan, condition: Expr) -> Result<LogicalPlan> {
    match plan {
        LogicalPlan::Join(mut join) => {
            join.filter = conjunction(join.filter.into_iter().chain([condition]));
            Ok(LogicalPlan::Join(join))
        }
        LogicalPlan::Filter(mut filter) => {
            let input = Arc::unwrap_or_clone(filter.input);
            filter.input = Arc::new(with_condition(input, condition)?);
            Ok(LogicalPlan::Filter(filter))
        }
        _ => internal_err!("filter pushdown replaced a join with another node"),
    }
}

fn is_about_no_column_of_groups(plan: &LogicalPlan) -> bool {
    let LogicalPlan::Filter(filter) = plan else { return false };
    matches!(*filter.input, LogicalPlan::Aggregate(_))
        && split_conjunction(&filter.predicate)
            .into_iter()
            .any(|condition| condition.column_refs().is_empty())
}

/// Chooses to leave filters above aggregations if a view has a HAVING condition on its keys alone. All
/// groups are then stored, and a later version of the view can change the condition. That is not done
/// if the condition may protect an aggregate from rows on which it fails.
pub(crate) fn keep_all_groups(view: &LogicalPlan) -> Result<()> {
    let mut has_condition = false;
    let may_fail = view.exists(|node| {
        if let LogicalPlan::Filter(filter) = node
            && let LogicalPlan::Aggregate(groups) = &*filter.input
        {
            let keys = &groups.schema.columns()[..groups.group_expr_len()?];
            let is_on_keys = |part: &Expr| part.column_refs().iter().all(|it| keys.contains(it));
            has_condition |= split_conjunction(&filter.predicate).into_iter().any(is_on_keys);
        }
        let LogicalPlan::Aggregate(groups) = node else { return Ok(false) };
        let mut parts = groups.group_expr.iter().chain(&groups.aggr_expr);
        Ok(parts.any(|part| can_fail(part, groups.input.schema())))
    })?;
    if has_condition && !may_fail {
        let [subject, groups, _] = FILTERS_ABOVE_STATE;
        choose(subject, &|| Some(groups.to_owned()));
    }
    Ok(())
}

/// Returns whether a filter has been chosen to stay above an aggregation or a join, so that a view can
/// keep the state of its earlier query.
fn stays_above_state(plan: &LogicalPlan) -> bool {
    let LogicalPlan::Filter(filter) = plan else { return false };
    let [subject, groups, all] = FILTERS_ABOVE_STATE;
    let choice = || choose(subject, &|| None);
    match *filter.input {
        LogicalPlan::Aggregate(_) => choice().is_some_and(|it| it == groups || it == all),
        LogicalPlan::Join(_) => choice().is_some_and(|it| it == all),
        _ => false,
    }
}
