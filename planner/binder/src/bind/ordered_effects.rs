//! Calls functions such as `nextval` in the order of ORDER BY, and only for the rows within LIMIT.
//!
//! ```text
//! Sort: day                          Projection: nextval('s'), day
//!   Projection: nextval('s'), day      Sort: day
//!     t                          =>      Filter: number > 0
//!                                          Window: ROW_NUMBER() OVER (ORDER BY day) AS number
//!                                            t
//! ```
//!
//! The sort of a subquery may be removed later, but the window still passes its rows on in that order.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::{
    Expr, ExprFunctionExt as _, LogicalPlan, LogicalPlanBuilder, Projection, Sort, ident, lit,
};
use rainstorm_parser::pg_schema::functions::is_effect;
use rainstorm_parser::visit::Rewrite as _;

use super::inherited_order::{Ordered, ordered};
use crate::inspect::internal_name;
use crate::walk::{any_part, has_expression, parts_of};

/// Rewrites a plan whose subqueries still have their sorts.
///
/// # Errors
/// If DataFusion rejects the changed plan.
pub(super) fn order_effects(plan: LogicalPlan) -> Result<LogicalPlan> {
    if !has_expression(&plan, is_effect)? {
        return Ok(plan);
    }
    let ordered = plan.rewrite_up(|node| {
        let changed = match &node {
            LogicalPlan::Sort(sort) => sort_first(sort)?,
            LogicalPlan::Projection(select) if any_part(&node, is_effect)? => Some(select.clone()),
            _ => None,
        };
        Ok(match changed {
            Some(select) => Transformed::yes(in_order_of_input(select)?),
            None => Transformed::no(node),
        })
    })?;
    Ok(ordered.data)
}

fn has_effect(expr: &Expr) -> bool {
    parts_of(expr).into_iter().any(is_effect)
}

/// Moves a sort below a projection with effects, unless it sorts by their results.
fn sort_first(sort: &Sort) -> Result<Option<Projection>> {
    let LogicalPlan::Projection(select) = &*sort.input else { return Ok(None) };
    if !select.expr.iter().any(has_effect) {
        return Ok(None);
    }
    let mut outputs = select.expr.clone();
    let mut inputs: Vec<_> = select.input.schema().iter().map(Expr::from).collect();
    let mut keys = sort.expr.clone();
    let mut is_moved = vec![false; outputs.len()];
    for key in &mut keys {
        let moved = std::mem::take(&mut key.expr).rewrite_up(|part| {
            let Expr::Column(column) = &part else { return Ok(Transformed::no(part)) };
            let index = select.schema.index_of_column(column)?;
            let name = internal_name(format!("sorted value {index}"), &[select.input.schema()]);
            if !std::mem::replace(&mut is_moved[index], true) {
                let (qualifier, field) = select.schema.qualified_field(index);
                inputs.push(select.expr[index].clone().alias(&name));
                outputs[index] = ident(&name).alias_qualified(qualifier.cloned(), field.name());
            }
            Ok(Transformed::yes(ident(name)))
        })?;
        key.expr = moved.data;
    }
    if inputs.iter().any(has_effect) {
        return Ok(None);
    }
    let input = LogicalPlan::Projection(Projection::try_new(inputs, Arc::clone(&select.input))?);
    let sorted = Sort { expr: keys, input: Arc::new(input), fetch: sort.fetch };
    Projection::try_new(outputs, Arc::new(LogicalPlan::Sort(sorted))).map(Some)
}

/// Makes a projection get its rows in the order of its input, if that has one.
fn in_order_of_input(select: Projection) -> Result<LogicalPlan> {
    let Some(Ordered { plan, keys }) = ordered(&select.input)? else {
        return Ok(LogicalPlan::Projection(select));
    };
    let number = internal_name("number in order", &[plan.schema()]);
    let numbered = LogicalPlanBuilder::from(plan)
        .window([row_number().order_by(keys.clone()).build()?.alias(&number)])?
        .filter(ident(number).gt(lit(0_u64)))?;
    let sorted = Sort { expr: keys, input: Arc::new(numbered.build()?), fetch: None };
    Projection::try_new(select.expr, Arc::new(LogicalPlan::Sort(sorted)))
        .map(LogicalPlan::Projection)
}
