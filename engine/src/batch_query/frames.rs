//! Calls OVER frames that DataFusion [cannot go through](crate::function::Reframed).

use arrow::compute::SortOptions;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, SortExpr, WindowFrame, lit};

use crate::function::Reframed;

/// Puts functions in their place that find their frames themselves.
pub(super) fn reframed(plan: LogicalPlan) -> Result<LogicalPlan> {
    let changed = plan.transform_up_with_subqueries(|node| {
        let LogicalPlan::Window(window) = &node else { return Ok(Transformed::no(node)) };
        let (names, input) = (NamePreserver::new(&node), window.input.schema().clone());
        node.map_expressions(|expr| {
            let name = names.save(&expr);
            let changed = expr.transform_up(|expr| of_call(expr, &input))?;
            Ok(changed.update_data(|expr| name.restore(expr)))
        })
    })?;
    Ok(changed.data)
}

fn of_call(expr: Expr, input: &DFSchema) -> Result<Transformed<Expr>> {
    let Expr::WindowFunction(call) = &expr else { return Ok(Transformed::no(expr)) };
    let options = |it: &SortExpr| SortOptions::new(!it.asc, it.nulls_first);
    let reframed = Reframed {
        function: call.fun.clone(),
        distinct: call.params.distinct,
        frame: call.params.window_frame.clone(),
        order: call.params.order_by.iter().map(options).collect(),
        output: expr.to_field(input)?.1,
    };
    let Some(fun) = reframed.stand_in() else { return Ok(Transformed::no(expr)) };
    let mut params = call.params.clone();
    params.args.push(params.filter.take().map_or_else(|| lit(true), |filter| *filter));
    params.args.extend(params.order_by.iter().map(|sort| sort.expr.clone()));
    params.window_frame = WindowFrame::new(None);
    Ok(Transformed::yes(WindowFunction { fun, params }.into()))
}
