//! The SQL names of joins, for error messages.

use datafusion::common::JoinType;
use datafusion::logical_expr::{Join, LogicalPlan};

/// Returns the SQL construct that a join came from.
pub(in crate::lower) fn join_sql(join: &Join) -> &'static str {
    let of_subquery = is_subquery(&join.right) || is_subquery(&join.left);
    match join.join_type {
        JoinType::LeftSemi | JoinType::RightSemi if of_subquery => "EXISTS or IN with a subquery",
        JoinType::LeftAnti | JoinType::RightAnti if of_subquery => {
            "NOT EXISTS or NOT IN with a subquery"
        }
        JoinType::LeftMark | JoinType::RightMark => "EXISTS or IN inside another predicate",
        JoinType::Inner => "a join",
        JoinType::Left => "a LEFT JOIN",
        JoinType::Right => "a RIGHT JOIN",
        JoinType::Full => "a FULL JOIN",
        JoinType::LeftSemi => "LEFT SEMI JOIN",
        JoinType::RightSemi => "RIGHT SEMI JOIN",
        JoinType::LeftAnti => "LEFT ANTI JOIN",
        JoinType::RightAnti => "RIGHT ANTI JOIN",
    }
}

/// Returns whether a side of a join is a decorrelated subquery.
fn is_subquery(side: &LogicalPlan) -> bool {
    match side {
        LogicalPlan::SubqueryAlias(alias) => alias.alias.table().starts_with("__correlated_sq"),
        LogicalPlan::Projection(projection) => is_subquery(&projection.input),
        _ => false,
    }
}
