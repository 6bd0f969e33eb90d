//! Prepares the recursive queries of a materialized view. The recursive part gets a column for the depth.
//!
//! ```text
//! RecursiveQuery r                     Recursion r
//!   roots                                roots
//!   Projection: e.child          =>      Projection: e.child, depth
//!     Join: r.id = e.parent                Join: r.id = e.parent
//!       TableScan: r                         WorkTable
//!       edges e                              edges e
//! ```

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, JoinType, Result};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection};
use rainstorm_binder::coerce::recursion::is_work_table;
use rainstorm_binder::stream::{Recursion, Results, WorkTable, derive, plan_of};
use rainstorm_binder::walk::any_node;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::error::{fail, unsupported};
use rainstorm_parser::visit::Rewrite as _;
use sqlparser::tokenizer::Span;

const DEPTH: &str = "depth of the recursion";

/// Replaces each recursive query. A plan whose input is all bounded keeps them, and runs in batch mode.
pub(super) fn plan_recursions(
    plan: LogicalPlan,
    limits: Option<(i64, usize)>,
) -> Result<LogicalPlan> {
    let Some((depth_limit, memory_limit)) = limits else { return Ok(plan) };
    let is_recursive = |node: &LogicalPlan| Ok(matches!(node, LogicalPlan::RecursiveQuery(_)));
    let is_unbounded = |node: &LogicalPlan| {
        Ok(matches!(node, LogicalPlan::TableScan(_))
            && !derive(node, Results::Changes)?.properties.bounded)
    };
    if !any_node(&plan, is_recursive)? || !any_node(&plan, is_unbounded)? {
        return Ok(plan);
    }
    let planned = plan.rewrite_up(|node| {
        let LogicalPlan::RecursiveQuery(query) = &node else { return Ok(Transformed::no(node)) };
        let repeated = with_depth(LogicalPlan::clone(&query.recursive_term), &query.name)?;
        if !repeated.transformed {
            return refuse("a subquery that reads the query's own rows");
        }
        Ok(Transformed::yes(plan_of(Recursion {
            name: query.name.clone(),
            is_distinct: query.is_distinct,
            depth_limit,
            memory_limit,
            inputs: [LogicalPlan::clone(&query.static_term), repeated.data],
            schema: Arc::clone(node.schema()),
        })))
    });
    Ok(planned?.data)
}

/// Adds the depth to each node that depends on the rows of the recursive query `name`.
fn with_depth(plan: LogicalPlan, name: &str) -> Result<Transformed<LogicalPlan>> {
    if let LogicalPlan::TableScan(scan) = &plan
        && is_work_table(scan)
        && scan.table_name.table() == name
    {
        let depth =
            DFSchema::try_from(Schema::new(vec![Field::new(DEPTH, DataType::Int64, true)]))?;
        return Ok(Transformed::yes(plan_of(WorkTable {
            schema: Arc::new(plan.schema().join(&depth)?),
        })));
    }
    let mut depends = Vec::new();
    let plan = plan.map_children(|input| {
        with_depth(input, name).inspect(|input| depends.push(input.transformed))
    })?;
    if !plan.transformed {
        return Ok(plan);
    }
    check_linear(&plan.data, &depends)?;
    plan.map_data(|plan| match plan {
        LogicalPlan::Projection(Projection { mut expr, input, .. }) => {
            expr.push(Expr::Column(
                input.schema().qualified_field_with_unqualified_name(DEPTH)?.into(),
            ));
            Projection::try_new(expr, input).map(LogicalPlan::Projection)
        }
        other => other.recompute_schema(),
    })
}

/// Refuses a node unless it treats each row of the query on its own. `depends` says which inputs have such rows.
fn check_linear(plan: &LogicalPlan, depends: &[bool]) -> Result<()> {
    use JoinType::{
        Inner, Left, LeftAnti, LeftMark, LeftSemi, Right, RightAnti, RightMark, RightSemi,
    };
    match plan {
        LogicalPlan::Projection(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Unnest(_) => Ok(()),
        LogicalPlan::Join(join) => match (join.join_type, depends) {
            (Inner | Left | LeftSemi | LeftAnti | LeftMark, [true, false])
            | (Inner | Right | RightSemi | RightAnti | RightMark, [false, true]) => Ok(()),
            (_, [true, true]) => refuse("reading the query's own rows twice"),
            _ => refuse("an outer join that may lack the query's own rows"),
        },
        LogicalPlan::Distinct(_) => refuse("DISTINCT, or a subquery that needs it,"),
        LogicalPlan::Aggregate(_) => {
            refuse("GROUP BY or an aggregate, or a subquery that needs one,")
        }
        LogicalPlan::Window(_) => refuse("a ranking or another OVER function"),
        LogicalPlan::Limit(_) | LogicalPlan::Sort(_) => refuse("ORDER BY or LIMIT"),
        LogicalPlan::Union(_) => refuse("UNION"),
        _ => refuse("a window, a pattern or another recursive query"),
    }
}

/// Refuses a construct in the recursive part.
pub(crate) fn refuse<T>(what: &str) -> Result<T> {
    let message = format!("{what} is not supported in the recursive part of a materialized view");
    let help = "that part may filter, join and unnest its own rows; do the rest outside it";
    Err(fail(unsupported(Span::empty(), message).with_help(help)))
}
