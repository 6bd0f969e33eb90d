//! Rewrites `OVER` calls into a form that DataFusion computes correctly.

use std::sync::Arc;

use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::expr::{NullTreatment, WindowFunction, WindowFunctionParams};
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, Projection, SortExpr, Window, WindowFrame, lit,
};
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_functions::FramedCall;

use super::computed_keys::ComputedKeys;

/// Turns computed partition keys, sort keys and filters into columns, and makes calls compute their own frames
/// [if necessary](FramedCall).
pub(super) fn prepared(plan: LogicalPlan) -> Result<LogicalPlan> {
    let changed = plan.replace_up_with_subqueries(|node| match &node {
        LogicalPlan::Window(window) => of_node(window).map(Transformed::yes),
        _ => Ok(Transformed::no(node)),
    })?;
    Ok(changed.data)
}

fn of_node(window: &Window) -> Result<LogicalPlan> {
    let mut keys = ComputedKeys::new(&window.schema);
    let mut calls =
        window.window_expr.iter().map(|it| it.clone().unalias_nested().data).collect::<Vec<_>>();
    for call in &mut calls {
        let Expr::WindowFunction(call) = call else { continue };
        let WindowFunctionParams { partition_by, order_by, filter, .. } = &mut call.params;
        let all = partition_by.iter_mut().chain(order_by.iter_mut().map(|sort| &mut sort.expr));
        all.chain(filter.as_deref_mut()).for_each(|key| keys.take(key));
    }
    let results = &window.schema.fields()[window.input.schema().fields().len()..];
    let input = keys.add_to(&window.input)?;
    let named =
        |(call, result): (Expr, &FieldRef)| Ok(of_call(call, input.schema())?.alias(result.name()));
    let calls = calls.into_iter().zip(results).map(named).collect::<Result<_>>()?;
    let computed = LogicalPlan::Window(Window::try_new(calls, input)?);
    if keys.is_empty() {
        return Ok(computed);
    }
    let columns = window.schema.iter().map(Expr::from).collect();
    Projection::try_new(columns, Arc::new(computed)).map(LogicalPlan::Projection)
}

/// Returns whether a call is a LEAD or LAG that DataFusion cannot compute row by row. With IGNORE
/// NULLS it loses count of the values after a NULL, and does not wait for those of the next batch.
/// Under a LIMIT it does not read the later rows that a negative offset of LAG needs.
fn needs_partition(call: &WindowFunction, input: &DFSchema) -> Result<bool> {
    let offset = call.params.args.get(1).and_then(Expr::as_literal);
    let offset = offset.and_then(|offset| offset.cast_to(&DataType::Int64).ok());
    let is_negative = matches!(offset, Some(ScalarValue::Int64(Some(..0))));
    Ok((is_negative || call.params.null_treatment == Some(NullTreatment::IgnoreNulls))
        && matches!(call.fun.name(), "lead" | "lag")
        && !call.params.args[0].get_type(input)?.is_null())
}

fn of_call(expr: Expr, input: &DFSchema) -> Result<Expr> {
    let Expr::WindowFunction(call) = &expr else { return Ok(expr) };
    let options = |it: &SortExpr| SortOptions::new(!it.asc, it.nulls_first);
    let reframed = FramedCall {
        function: call.fun.clone(),
        distinct: call.params.distinct,
        frame: call.params.window_frame.clone(),
        order: call.params.order_by.iter().map(options).collect(),
        output: expr.to_field(input)?.1,
    };
    let fun = if needs_partition(call, input)? {
        Some(reframed.over_partition())
    } else {
        reframed.stand_in()
    };
    let Some(fun) = fun else { return Ok(expr) };
    let mut params = call.params.clone();
    params.args.push(params.filter.take().map_or_else(|| lit(true), |filter| *filter));
    params.args.extend(params.order_by.iter().map(|sort| sort.expr.clone()));
    params.window_frame = WindowFrame::new(None);
    Ok(WindowFunction { fun, params }.into())
}
