//! Lowers GROUP BY to a window aggregation if a window is among the keys, and else to a group
//! aggregation.

use std::sync::Arc;

use arrow::datatypes::{FieldRef, SchemaRef};
use datafusion::common::{DFSchemaRef, internal_err};
use datafusion::error::Result;
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::logical_expr::expr::{AggregateFunction, NullTreatment};
use datafusion::logical_expr::{Aggregate, Expr};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr, ScalarFunctionExpr};
use rainstorm_binder::stream::{
    Derived, Firing, GroupWindow, Properties, StateTtl, WindowPart, emission, unaliased,
};
use rainstorm_core::graph::{
    AggregateCall, ChangelogMode, Emit, GroupAggregateSpec, OperatorSpec,
    UpdatingWindowAggregateSpec, WindowAggregateSpec, WindowSpec,
};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::time::{Zone, is_instant};
use rainstorm_core::wording::with_sql_types;
use rainstorm_functions::{CHANGE_WEIGHT, aggregate_name};

use super::shared_order::share_order;
use crate::lower::expr::{columns_of, renumber};
use crate::lower::flow::{Distribution, FlowKind, FlowNode, Port, schema_of};
use crate::lower::relation::{Layout, Relation, Slot, field_of, operator_fields};
use crate::lower::{Coverage, EXPIRED_KEYS, Lowering};
use crate::rewrite::filtered;
use crate::subquery::scalar::collects_scalar_subquery;

/// The input of an aggregation, projected to the columns that it needs.
struct Prepared {
    input: Relation,
    keys: Vec<usize>,
    calls: Vec<AggregateCall>,
    window: Option<WindowSpec>,
}

impl Lowering<'_> {
    pub(in crate::lower) fn aggregate(
        &mut self,
        aggregate: &Aggregate,
        node: &Derived<'_>,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let is_replaced = collects_scalar_subquery(aggregate)
            && below.properties.changes == ChangelogMode::Retract;
        let mut input = if is_replaced { self.lower_in_order(below)? } else { self.lower(below)? };
        let schema = aggregate.input.schema();
        let groups: Vec<&Expr> = aggregate.group_expr.iter().map(unaliased).collect();
        let window = GroupWindow::of(aggregate, &below.properties);
        let is_key =
            |index: usize| window.as_ref().is_none_or(|window| window.parts[index].is_none());
        let keys = (0..groups.len()).filter(|index| is_key(*index)).map(|index| groups[index]);
        for expr in keys.chain(&aggregate.aggr_expr) {
            if input.reads_pending(expr, schema)? {
                input = input.assign_windows(&mut self.flow)?;
            }
        }
        let is_pending = |window: &GroupWindow| {
            let zone = input.pending.and_then(|pending| pending.zone).unwrap_or(Zone::UTC);
            // An updating aggregation does not read the clock.
            let can_assign = window.window.kind.firing == Firing::Once
                || input.pending.is_some_and(|pending| pending.time.is_some());
            can_assign
                && zone == window.window.kind.zone
                && WindowPart::ALL.into_iter().any(|part| {
                    let column = below.properties.window_column(part, window.window);
                    column.is_some_and(|column| input.node_column(column).is_none())
                })
        };
        if !window.as_ref().is_some_and(is_pending) {
            input = input.assign_windows(&mut self.flow)?;
        }
        self.check_calls(aggregate, &below.properties)?;
        let prepared =
            self.prepare(aggregate, input, &below.properties, &groups, window.as_ref())?;
        match window {
            Some(window) => {
                self.window_aggregate(aggregate, &window, prepared, below.properties.changes)
            }
            None => self.group_aggregate(aggregate, prepared, node, below),
        }
    }

    /// Lowers a plan with one task per operator, so that no row overtakes the retraction of the row
    /// that it replaces.
    fn lower_in_order(&mut self, node: &Derived<'_>) -> Result<Relation> {
        let above = std::mem::replace(&mut self.flow.in_order, true);
        let lowered = self.lower(node);
        self.flow.in_order = above;
        lowered
    }

    /// Rejects aggregates that cannot handle retractions or unordered input.
    fn check_calls(&self, aggregate: &Aggregate, input: &Properties) -> Result<()> {
        const BY_ARRAY: &str = "use an element of ARRAY_AGG(… ORDER BY …)";
        for expr in &aggregate.aggr_expr {
            let call = call_of(expr)?;
            let name = aggregate_name(call.func.name());
            let help = match name {
                // Its accumulator assumes that the input is already sorted.
                "nth_value" if !call.params.order_by.is_empty() => {
                    return self.unsupported("NTH_VALUE with ORDER BY over streams", BY_ARRAY);
                }
                _ if input.changes == ChangelogMode::AppendOnly => continue,
                "count" | "sum" | "avg" | "min" | "max" => continue,
                "first_value" | "last_value" if call.params.order_by.is_empty() => {
                    "an updating input has no order: add ORDER BY after the argument"
                }
                "nth_value" => BY_ARRAY,
                // The batch engine computes these once; streaming would recompute them at each
                // flush.
                _ if self.share == Coverage::Preferred => "",
                _ => continue,
            };
            return self
                .unsupported(format!("{} over an updating input", name.to_uppercase()), help);
        }
        Ok(())
    }

    /// Projects the input to the keys, the aggregates' arguments and the window's time column.
    fn prepare(
        &mut self,
        aggregate: &Aggregate,
        input: Relation,
        known: &Properties,
        groups: &[&Expr],
        window: Option<&GroupWindow>,
    ) -> Result<Prepared> {
        let logical = aggregate.input.schema();
        let schema = Arc::clone(input.schema(&self.flow)?);
        let mut layout = Layout::default();
        let mut keys = Vec::new();
        for (index, expr) in groups.iter().enumerate() {
            if window.is_some_and(|window| window.parts[index].is_some()) {
                continue;
            }
            let key = input.expr(&self.flow, expr, logical)?;
            let field = match key.downcast_ref::<Column>() {
                Some(column) => Arc::clone(&schema.fields()[column.index()]),
                None => field_of(aggregate.schema.field(index).name(), &key, &schema)?,
            };
            keys.push(layout.add(&key, &field));
        }
        let written = aggregate.aggr_expr.iter().map(|expr| call_of(expr).cloned());
        let mut written = written.collect::<Result<Vec<_>>>()?;
        if known.changes == ChangelogMode::Retract && self.version >= SemanticsVersion::V5 {
            share_order(&mut written, logical)?;
        }
        let mut calls = Vec::new();
        for (index, call) in written.iter().enumerate() {
            let output = Arc::clone(&aggregate.schema.fields()[groups.len() + index]);
            calls.push(self.call(call, output, &input, logical)?);
        }
        for call in &calls {
            for column in columns_of(exprs_of(call)) {
                layout.keep(column, &schema);
            }
        }
        let window = match window {
            None => None,
            Some(window) => Some(window_spec(window, &input, known, &mut layout, &schema)?),
        };
        // Rows without any column could not be counted.
        if layout.outputs.is_empty() && !schema.fields().is_empty() {
            layout.keep(0, &schema);
        }
        let mut input = input;
        if layout.is_identity(&schema) {
            return Ok(Prepared { input, keys, calls, window });
        }
        let calls = calls.into_iter().map(|call| moved(call, &layout)).collect::<Result<_>>()?;
        input.nodes = input.project(&mut self.flow, &layout.outputs);
        Ok(Prepared { input, keys, calls, window })
    }

    pub(in crate::lower) fn call(
        &self,
        call: &AggregateFunction,
        output: FieldRef,
        input: &Relation,
        schema: &DFSchemaRef,
    ) -> Result<AggregateCall> {
        let params = &call.params;
        let expr = |expr: &Expr| input.expr(&self.flow, expr, schema);
        let arg = |arg: &Expr| expr(&filtered(arg.clone(), params.filter.as_deref(), schema));
        Ok(AggregateCall {
            function: Arc::clone(&call.func),
            args: params.args.iter().map(arg).collect::<Result<_>>()?,
            filter: params.filter.as_deref().map(expr).transpose()?,
            distinct: params.distinct,
            order_by: params
                .order_by
                .iter()
                .map(|sort| {
                    let options = arrow::compute::SortOptions {
                        descending: !sort.asc,
                        nulls_first: sort.nulls_first,
                    };
                    Ok(PhysicalSortExpr { expr: expr(&sort.expr)?, options })
                })
                .collect::<Result<_>>()?,
            ignore_nulls: params.null_treatment == Some(NullTreatment::IgnoreNulls),
            output,
        })
    }

    fn window_aggregate(
        &mut self,
        aggregate: &Aggregate,
        window: &GroupWindow,
        prepared: Prepared,
        changes: ChangelogMode,
    ) -> Result<Relation> {
        let Prepared { input, keys, calls, window: spec } = prepared;
        let Some(spec) = spec else { return internal_err!("a window aggregate without window") };
        let updates = window.window.kind.firing.updates();
        // The columns of the window precede the results if they are updated, and else follow them.
        let first = keys.len() + if updates.is_some() { 0 } else { calls.len() };
        let first_call = keys.len() + if updates.is_some() { WindowPart::ALL.len() } else { 0 };
        let mut keys_before = 0..;
        let groups = window.parts.iter().map(|part| match *part {
            Some(part) => Slot::Node(first + part as usize),
            None => Slot::Node(keys_before.next().unwrap_or_default()),
        });
        let calls_at = (first_call..first_call + calls.len()).map(Slot::Node);
        let columns = groups.collect::<Vec<_>>().into_iter().chain(calls_at).collect();
        let spec =
            WindowAggregateSpec { window: spec, keys: keys.clone(), aggregates: calls.clone() };
        let (spec, changelog) = match updates {
            Some(updates) => (
                UpdatingWindowAggregateSpec { aggregate: spec, input: changes, updates }.into(),
                ChangelogMode::Retract,
            ),
            None => (OperatorSpec::WindowAggregate(spec), ChangelogMode::AppendOnly),
        };
        let time = window.parts.iter().position(|part| *part == Some(WindowPart::Time));
        let has_instant =
            time.is_some_and(|key| is_instant(aggregate.schema.field(key).data_type()));
        let zone = has_instant.then_some(window.window.kind.zone);
        let mut fields = outputs_of(&calls);
        let place = first - keys.len();
        fields.splice(place..place, operator_fields(zone));
        let node = self.keyed(&input, spec, keys, fields, changelog)?;
        let nodes = vec![self.flow.add_in(window.window.kind.zone, node)];
        let windows = Relation { nodes, columns, pending: None };
        windows.with_instant(&mut self.flow, first + WindowPart::Time as usize, zone)
    }

    fn group_aggregate(
        &mut self,
        aggregate: &Aggregate,
        prepared: Prepared,
        node: &Derived<'_>,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let Prepared { mut input, mut keys, mut calls, .. } = prepared;
        let weights = take_weights(&mut calls);
        let columns = keys.len() + calls.len();
        let emit = match emission(keys.len(), calls.len(), &below.properties, self.results) {
            Emit::Changes if keys.is_empty() && self.emits_empty_aggregates => Emit::Always,
            emit => emit,
        };
        let ttl = StateTtl::of(below.plan).or(self.longer_ttl);
        // Groups that are the rows of a view grow only with the result that was asked for.
        let is_result =
            self.view_rows.as_ref() == Some(node.plan) && calls.iter().all(|call| !call.distinct);
        if !node.properties.bounded
            && ttl.or(self.settings.state_ttl).is_none()
            && !keys.is_empty()
            && !is_result
        {
            let schema = input.schema(&self.flow)?;
            let names: Vec<&str> =
                keys.iter().map(|key| schema.field(*key).name().as_str()).collect();
            let by = with_sql_types(&names.join(", "));
            self.warn_of_growth(&format!("GroupAggregate by {by} keeps every key"), EXPIRED_KEYS);
        }
        // A row that expires or is skipped would do so in only one branch.
        let may_divide = self.is_view
            && self.version >= SemanticsVersion::V5
            && emit != Emit::Final
            && ttl.or(self.settings.state_ttl).is_none()
            && self.errors.is_none();
        let division = |call| may_divide.then(|| self.division(call, aggregate, below))?;
        let divisions: Vec<_> = aggregate.aggr_expr.iter().map(division).collect();
        if divisions.iter().any(Option::is_some) {
            input = self.divide_groups(
                &input,
                &keys,
                &mut calls,
                &divisions,
                below.properties.changes,
            )?;
            keys = (0..keys.len()).collect();
        }
        let spec = OperatorSpec::GroupAggregate(GroupAggregateSpec {
            keys: keys.clone(),
            aggregates: calls.clone(),
            input: if weights.is_some() {
                ChangelogMode::Retract
            } else {
                below.properties.changes
            },
            emit,
            ttl,
            weights,
        });
        let node = self.keyed(&input, spec, keys, outputs_of(&calls), node.properties.changes)?;
        Ok(Relation::of_node(self.flow.add(node), columns))
    }

    /// Builds an operator with keyed state. Its output columns are the keys, and then `results`.
    pub(super) fn keyed(
        &self,
        input: &Relation,
        spec: OperatorSpec,
        keys: Vec<usize>,
        results: Vec<FieldRef>,
        changelog: ChangelogMode,
    ) -> Result<FlowNode> {
        let schema = input.schema(&self.flow)?;
        let key_fields = keys.iter().map(|key| Arc::clone(&schema.fields()[*key]));

        let fields = key_fields.chain(results).collect();
        let own_keys = (0..keys.len()).collect::<Vec<_>>();
        let partitioned = (!keys.is_empty()).then_some(own_keys);
        let parallelism = self.tasks_for(&keys);
        let distribution =
            if keys.is_empty() { Distribution::Single } else { Distribution::Keys(keys) };
        Ok(FlowNode {
            kind: FlowKind::Operator(spec),
            ports: vec![Port { from: input.nodes.clone(), distribution }],
            schema: schema_of(fields),
            changelog,
            parallelism,
            partitioned,
        })
    }
}

/// Turns the sum of a changelog's weights into a weighted count, and returns the weights. A row
/// whose count drops to zero is then removed from state.
fn take_weights(calls: &mut [AggregateCall]) -> Option<Arc<dyn PhysicalExpr>> {
    let [call] = calls else { return None };
    let weights = call.args.pop_if(|arg| {
        arg.downcast_ref::<ScalarFunctionExpr>().is_some_and(|it| it.name() == CHANGE_WEIGHT)
    })?;
    call.function = count_udaf();
    Some(weights)
}

fn outputs_of(calls: &[AggregateCall]) -> Vec<FieldRef> {
    calls.iter().map(|call| Arc::clone(&call.output)).collect()
}

fn call_of(expr: &Expr) -> Result<&AggregateFunction> {
    match unaliased(expr) {
        Expr::AggregateFunction(call) => Ok(call),
        other => internal_err!("{other} is not an aggregate"),
    }
}

fn exprs_of(call: &AggregateCall) -> impl Iterator<Item = &Arc<dyn PhysicalExpr>> {
    let order_by = call.order_by.iter().map(|sort| &sort.expr);
    call.args.iter().chain(&call.filter).chain(order_by)
}

/// Remaps a call's columns to their indices in a layout.
fn moved(call: AggregateCall, layout: &Layout) -> Result<AggregateCall> {
    let moved = |expr: Arc<dyn PhysicalExpr>| {
        renumber(expr, |index| {
            let place = layout.place(index)?;
            Some((layout.outputs[place].1.name().clone(), place))
        })
    };
    Ok(AggregateCall {
        args: call.args.into_iter().map(moved).collect::<Result<_>>()?,
        filter: call.filter.map(moved).transpose()?,
        order_by: call
            .order_by
            .into_iter()
            .map(|sort| Ok(PhysicalSortExpr { expr: moved(sort.expr)?, options: sort.options }))
            .collect::<Result<_>>()?,
        ..call
    })
}

/// Adds the columns that determine a row's window to the layout.
fn window_spec(
    group: &GroupWindow,
    input: &Relation,
    known: &Properties,
    layout: &mut Layout,
    schema: &SchemaRef,
) -> Result<WindowSpec> {
    if let Some(pending) = input.pending {
        return Ok(pending.spec(pending.time.map(|time| layout.keep(time, schema))));
    }
    let (start, end) = input.window_bounds(known, group.window, layout, schema)?;
    Ok(WindowSpec::Attached { start, end })
}
