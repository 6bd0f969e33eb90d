//! Moves the expressions in GROUPING SETS, ROLLUP and CUBE into a projection below the aggregation.
//!
//! DataFusion matches selected expressions with grouping keys by name, and its rules do not
//! preserve names inside grouping sets.

use std::sync::Arc;

use datafusion::common::Column;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{Aggregate, Expr, GroupingSet, LogicalPlan, Projection};
use rainstorm_core::traverse::Traverse as _;

/// Applies the rewrite to one node.
pub fn project_grouping_expressions(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Aggregate(mut aggregate) = plan else { return Ok(Transformed::no(plan)) };
    if aggregate.aggr_expr.iter().any(asks_for_expression) {
        // The argument of GROUPING is matched with the sets as written.
        return Ok(Transformed::no(LogicalPlan::Aggregate(aggregate)));
    }
    let mut computed = Vec::new();
    for sets in &mut aggregate.group_expr {
        let Expr::GroupingSet(sets) = sets else { continue };
        let exprs: Vec<&mut Expr> = match sets {
            GroupingSet::Rollup(exprs) | GroupingSet::Cube(exprs) => exprs.iter_mut().collect(),
            GroupingSet::GroupingSets(sets) => sets.iter_mut().flatten().collect(),
        };
        for expr in exprs.into_iter().filter(|expr| !matches!(expr, Expr::Column(_))) {
            let name = expr.schema_name().to_string();
            let column = Expr::Column(Column::new_unqualified(name.as_str()));
            let named = std::mem::replace(expr, column).alias(name);
            if !computed.contains(&named) {
                computed.push(named);
            }
        }
    }
    if computed.is_empty() {
        return Ok(Transformed::no(LogicalPlan::Aggregate(aggregate)));
    }
    let columns = aggregate.input.schema().iter().map(Expr::from).chain(computed).collect();
    let input = LogicalPlan::Projection(Projection::try_new(columns, aggregate.input)?);
    let grouped = Aggregate::try_new(Arc::new(input), aggregate.group_expr, aggregate.aggr_expr)?;
    Ok(Transformed::yes(LogicalPlan::Aggregate(grouped)))
}

/// Returns whether an aggregate is a GROUPING with an argument that is not a plain column.
fn asks_for_expression(aggregate: &Expr) -> bool {
    let asks = |part: &Expr| {
        matches!(part, Expr::AggregateFunction(call) if call.func.name() == "grouping"
            && call.params.args.iter().any(|arg| !matches!(arg, Expr::Column(_))))
    };
    // The visitor does not fail.
    aggregate.exists(|part| Ok(asks(part))).unwrap_or(false)
}
