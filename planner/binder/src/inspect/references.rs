//! Finds and renames the references of a subquery to the queries around it.
//!
//! DataFusion marks a column of any enclosing query in the same way. A reference belongs to the
//! innermost enclosing query that has a column of its name.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::common::Column;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Join, JoinType, LogicalPlan};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::visit::Rewrite;

use crate::walk::each_expression;

/// Returns whether the right side of a join may refer to its left side.
pub fn is_lateral(join: &Join) -> bool {
    if !matches!(join.join_type, JoinType::Inner | JoinType::Left) {
        return false;
    }
    let mut right = &*join.right;
    loop {
        right = match right {
            LogicalPlan::SubqueryAlias(alias) => &alias.input,
            LogicalPlan::Projection(names) => &names.input,
            other => return matches!(other, LogicalPlan::Subquery(_)),
        };
    }
}

/// Returns the columns of enclosing queries that a plan reads, also in its own subqueries.
pub fn free_columns(plan: &LogicalPlan) -> BTreeSet<Column> {
    let mut columns = BTreeSet::new();
    // The visitors do not fail.
    let _ = plan.walk_expressions(|expr| {
        expr.apply(|part| {
            if let Expr::OuterReferenceColumn(_, column) = part {
                columns.insert(column.clone());
            }
            Ok(TreeNodeRecursion::Continue)
        })
    });
    let _ = plan.walk_subqueries(|subquery| {
        columns.extend(free_beyond(subquery, &plan.inputs()));
        Ok(TreeNodeRecursion::Continue)
    });
    match plan {
        LogicalPlan::Join(join) if is_lateral(join) => {
            columns.extend(free_columns(&join.left));
            columns.extend(free_beyond(&join.right, &[&join.left]));
        }
        _ => columns.extend(plan.inputs().into_iter().flat_map(free_columns)),
    }
    columns
}

/// Returns the free columns of a subquery that these inputs of its query do not have.
pub fn free_beyond(subquery: &LogicalPlan, inputs: &[&LogicalPlan]) -> BTreeSet<Column> {
    let mut columns = free_columns(subquery);
    columns.retain(|column| !inputs.iter().any(|input| input.schema().has_column(column)));
    columns
}

/// Returns whether the rows of a plan depend on an enclosing query.
pub fn is_dependent(plan: &LogicalPlan) -> bool {
    !free_columns(plan).is_empty()
}

/// Returns whether the subqueries in a node's expressions can be decorrelated before the node is.
/// They must neither refer to its enclosing queries nor be joined to rows that do.
pub fn has_independent_subqueries(node: &LogicalPlan) -> bool {
    let inputs = node.inputs();
    let found = node.walk_subqueries(|subquery| {
        let is_independent =
            free_beyond(subquery, &inputs).is_empty() && !inputs.iter().copied().any(is_dependent);
        Ok(if is_independent { TreeNodeRecursion::Continue } else { TreeNodeRecursion::Stop })
    });
    !matches!(found, Ok(TreeNodeRecursion::Stop))
}

/// Gives the free columns of a plan other names. Its own columns keep theirs.
///
/// # Errors
/// If planning is cancelled.
pub fn rename_free_columns(
    plan: LogicalPlan,
    names: &BTreeMap<Column, Column>,
) -> Result<LogicalPlan> {
    let beyond = |inputs: &[&LogicalPlan]| {
        let mut visible = names.clone();
        visible.retain(|column, _| !inputs.iter().any(|it| it.schema().has_column(column)));
        visible
    };
    let in_subqueries = beyond(&plan.inputs());
    let in_right_side = match &plan {
        LogicalPlan::Join(join) if is_lateral(join) => beyond(&[&join.left]),
        _ => names.clone(),
    };
    let rename = |part| match part {
        Expr::OuterReferenceColumn(field, column) if names.contains_key(&column) => {
            Ok(Transformed::yes(Expr::OuterReferenceColumn(field, names[&column].clone())))
        }
        part => Ok(Transformed::no(part)),
    };
    let plan = each_expression(plan, |expr, _| expr.rewrite_up(rename))?.data;
    let plan = plan
        .replace_subqueries(|it| rename_free_columns(it, &in_subqueries).map(Transformed::yes))?;
    let mut in_input = names;
    let plan = plan.data.map_children(|input| {
        let names = std::mem::replace(&mut in_input, &in_right_side);
        rename_free_columns(input, names).map(Transformed::yes)
    })?;
    Ok(match plan.data {
        LogicalPlan::Subquery(mut query) => {
            query.outer_ref_columns = query.subquery.all_out_ref_exprs();
            LogicalPlan::Subquery(query)
        }
        plan => plan,
    })
}
