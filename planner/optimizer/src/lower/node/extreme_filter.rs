//! Finds an interval join of rows with the maximum or the minimum of their own windows, and drops the rows
//! that cannot have it before they are exchanged and stored.
//!
//! ```text
//! IntervalJoin: price = top            IntervalJoin: price = top
//!   bids                        =>       ExtremeFilter: max(price)
//!   max(price) AS top by window            bids
//!     bids                               max(price) AS top by window
//!                                          bids
//! ```

use std::sync::Arc;

use datafusion::common::JoinType;
use datafusion::error::Result;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr_common::physical_expr::is_volatile;
use rainstorm_binder::infer::{EXTREME_FILTERS, choose};
use rainstorm_binder::stream::WindowPart;
use rainstorm_core::graph::{
    ExtremeFilterSpec, IntervalJoinSpec, OperatorSpec, Window, WindowAggregateSpec, WindowSpec,
};
use rainstorm_functions::aggregate_name;

use super::join::Sides;
use crate::lower::Lowering;
use crate::lower::flow::{Flow, FlowId, FlowKind};
use crate::lower::stages::over_input;

/// A value and a time, as expressions over the rows of a node.
#[derive(Clone)]
struct Origin {
    node: FlowId,
    exprs: [PhysicalExprRef; 2],
}

impl Origin {
    fn new(flow: &Flow, node: FlowId, columns: [usize; 2]) -> Self {
        let column = |index: usize| -> PhysicalExprRef {
            Arc::new(Column::new(flow.schema(node).field(index).name(), index))
        };
        Self { node, exprs: columns.map(column) }
    }

    /// Returns it over the input of its node, if that is a projection or, with `skips_filters`, a filter.
    fn below(&self, flow: &Flow, skips_filters: bool) -> Option<Self> {
        let node = flow.node(self.node);
        let exprs = match &node.kind {
            FlowKind::Operator(OperatorSpec::Filter(_)) if skips_filters => self.exprs.clone(),
            FlowKind::Operator(OperatorSpec::Project(inner)) => {
                let [value, time] = self.exprs.each_ref().map(|expr| over_input(expr, inner).ok());
                [value?, time?]
            }
            _ => return None,
        };
        let [input] = node.ports.first()?.from[..] else { return None };
        (!exprs.iter().any(is_volatile)).then_some(Self { node: input, exprs })
    }

    fn all_below(self, flow: &Flow, skips_filters: bool) -> impl Iterator<Item = Self> {
        std::iter::successors(Some(self), move |origin| origin.below(flow, skips_filters))
    }
}

impl Lowering<'_> {
    /// Adds the filter to a side of a join, if the other side has the extremes of its windows.
    pub(super) fn filter_by_extremes(
        &mut self,
        join: &IntervalJoinSpec,
        sides: &mut Sides,
    ) -> Result<()> {
        // A table of late rows must get all of them.
        if join.join_type != JoinType::Inner || !matches!(self.rejects.late_target(), Ok(None)) {
            return Ok(());
        }
        let ([left], [right]) = (&sides.left.nodes[..], &sides.right.nodes[..]) else {
            return Ok(());
        };
        let (lower_ms, upper_ms) = (join.lower_ms, join.upper_ms);
        let found = join.on.iter().find_map(|&(left_key, right_key)| {
            let left = (*left, [left_key, join.left_time]);
            let right = (*right, [right_key, join.right_time]);
            let swapped = [upper_ms.saturating_neg(), lower_ms.saturating_neg()];
            filter_of(&self.flow, left, right, [lower_ms, upper_ms])
                .map(|spec| (0, spec))
                .or_else(|| filter_of(&self.flow, right, left, swapped).map(|spec| (1, spec)))
        });
        let [subject, value] = EXTREME_FILTERS;
        if let Some((side, spec)) = found
            && choose(subject, &|| Some(value.to_owned())).is_some()
        {
            let rows = if side == 0 { &mut sides.left } else { &mut sides.right };
            let schema = Arc::clone(rows.schema(&self.flow)?);
            rows.nodes[0] = self.flow.chain(rows.nodes[0], spec.into(), schema, Some);
        }
        Ok(())
    }
}

/// Each side is a node with the columns of its key and its time. The bounds are those of the time of `rows`
/// less that of `extremes`.
fn filter_of(
    flow: &Flow,
    rows: (FlowId, [usize; 2]),
    extremes: (FlowId, [usize; 2]),
    [lower_ms, upper_ms]: [i64; 2],
) -> Option<ExtremeFilterSpec> {
    let result = Origin::new(flow, extremes.0, extremes.1).all_below(flow, true).last()?;
    let node = flow.node(result.node);
    let FlowKind::Operator(OperatorSpec::WindowAggregate(aggregate)) = &node.kind else {
        return None;
    };
    let WindowAggregateSpec { window: WindowSpec::EventTime { window, time }, keys, aggregates } =
        aggregate
    else {
        return None;
    };
    let (&Window::Tumble { size_ms, .. }, []) = (window, &keys[..]) else { return None };
    let [call, bound] = result.exprs.each_ref().map(column_of);
    let (call, part) = (aggregates.get(call?)?, bound?.checked_sub(aggregates.len())?);
    let is_maximum = match aggregate_name(call.function.name()) {
        _ if call.filter.is_some() => return None,
        "max" => true,
        "min" => false,
        _ => return None,
    };
    // The filter needs a greater row to count in the aggregate, which must thus get all rows of the join.
    let [input] = node.ports.first()?.from[..] else { return None };
    let aggregated = Origin::new(flow, input, [column_of(call.args.first()?)?, *time]);
    let aggregated: Vec<_> = aggregated.all_below(flow, false).collect();
    let is_aggregated =
        |own: Origin| aggregated.iter().any(|all| all.node == own.node && all.exprs == own.exprs);
    let (node, [value, time]) = rows;
    if !flow.schema(node).field(value).data_type().is_numeric()
        || !Origin::new(flow, node, [value, time]).all_below(flow, true).any(is_aggregated)
    {
        return None;
    }
    let bound_ms = WindowPart::ALL.get(part)?.after_start_ms(size_ms);
    let between_ms = [
        (bound_ms - size_ms).saturating_add(upper_ms),
        bound_ms.saturating_add(size_ms).saturating_add(lower_ms),
    ];
    let can_drop = between_ms[0].max(-1) < between_ms[1].min(size_ms);
    can_drop.then_some(ExtremeFilterSpec { value, is_maximum, time, window: *window, between_ms })
}

fn column_of(expr: &PhysicalExprRef) -> Option<usize> {
    expr.downcast_ref::<Column>().map(Column::index)
}
