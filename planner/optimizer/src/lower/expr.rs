//! Converts logical expressions to physical expressions.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, internal_err};
use datafusion::error::Result;
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{PhysicalExpr, create_physical_expr};
use rainstorm_core::traverse::Traverse as _;

use crate::rewrite::{Demand, guard_expression};

/// Converts an expression over a logical schema, and guards its fallible operands.
pub fn physical(expr: &Expr, schema: &DFSchema) -> Result<Arc<dyn PhysicalExpr>> {
    guarded(expr, schema, Demand::Value)
}

/// Converts a predicate over a logical schema. NULL may be treated as false.
pub(super) fn condition(expr: &Expr, schema: &DFSchema) -> Result<Arc<dyn PhysicalExpr>> {
    guarded(expr, schema, Demand::Truth)
}

fn guarded(expr: &Expr, schema: &DFSchema, asked: Demand) -> Result<Arc<dyn PhysicalExpr>> {
    if let Some(call) = rainstorm_binder::python::first_call(expr) {
        return Err(call.misplaced());
    }
    let (properties, planning) = (ExecutionProps::new(), PhysicalPlanningContext::default());
    let expr = guard_expression(expr.clone(), schema, asked)?;
    create_physical_expr(&expr, schema, &properties, &planning)
}

/// Renumbers an expression's columns. `place` gives a column's new name and index.
pub(super) fn renumber(
    expr: Arc<dyn PhysicalExpr>,
    place: impl Fn(usize) -> Option<(String, usize)>,
) -> Result<Arc<dyn PhysicalExpr>> {
    let renumbered = expr.transform_up(|expr| {
        let Some(column) = expr.downcast_ref::<Column>() else {
            return Ok(Transformed::no(expr));
        };
        let Some((name, index)) = place(column.index()) else {
            return internal_err!("column {column} was pruned");
        };
        Ok(Transformed::yes(Arc::new(Column::new(&name, index)) as Arc<dyn PhysicalExpr>))
    })?;
    Ok(renumbered.data)
}

/// Returns the indices of the columns in expressions.
pub(super) fn columns_of<'a>(
    exprs: impl IntoIterator<Item = &'a Arc<dyn PhysicalExpr>>,
) -> BTreeSet<usize> {
    exprs.into_iter().flat_map(collect_columns).map(|column| column.index()).collect()
}
