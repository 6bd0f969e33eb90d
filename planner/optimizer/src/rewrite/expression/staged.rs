//! Compiles staged expressions into calls that the engine evaluates.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{EmptyRelation, Expr, ExprSchemable, LogicalPlan, Projection};
use rainstorm_binder::bind::{StagedExpression, TypedStep};
use rainstorm_binder::check::sizes::with_checked_columns;
use rainstorm_binder::walk::{has_expression, walk};
use rainstorm_functions::staged_call;

use crate::rewrite::{Demand, Simplify, guard_expression, run};

/// Compiles the staged expressions of a plan whose types are coerced.
///
/// # Errors
/// A constant in a step that cannot be computed.
pub(in crate::rewrite) fn compile_staged_expressions(
    plan: LogicalPlan,
    simplify: Simplify,
) -> Result<LogicalPlan> {
    if !has_expression(&plan, |expr| StagedExpression::of(expr).is_some())? {
        return Ok(plan);
    }
    walk(plan, &[], &[&|expr, schema| of_expr(expr, schema, simplify)])
}

fn of_expr(expr: Expr, schema: &DFSchema, simplify: Simplify) -> Result<Transformed<Expr>> {
    let Some((staged, arguments)) = StagedExpression::of(&expr) else {
        return Ok(Transformed::no(expr));
    };
    let types = arguments.iter().map(|argument| argument.get_type(schema));
    let steps = staged.steps(&types.collect::<Result<Vec<_>>>()?)?;
    let result = steps.last().map_or(&DataType::Null, |last| &last.data_type);
    let exprs = steps.iter().map(|step| simplified(step, simplify)).collect::<Result<Vec<_>>>()?;
    staged_call(staged.description(), &exprs, result, arguments.to_vec()).map(Transformed::yes)
}

/// Simplifies and guards a step, as is done to any expression.
fn simplified(step: &TypedStep, simplify: Simplify) -> Result<Expr> {
    let rows = EmptyRelation { produce_one_row: false, schema: Arc::new(step.input.clone()) };
    let expr = with_checked_columns(step.expr.clone(), &step.input)?;
    let query = Projection::try_new(vec![expr], Arc::new(LogicalPlan::EmptyRelation(rows)))?;
    let query = compile_staged_expressions(LogicalPlan::Projection(query), simplify)?;
    let query = run(vec![Arc::new(simplify)], query)?;
    guard_expression(
        query.expressions().swap_remove(0).unalias_nested().data,
        &step.input,
        Demand::Value,
    )
}
