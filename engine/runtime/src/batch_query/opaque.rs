//! Hides the expressions from which DataFusion would wrongly conclude that it can omit a sort.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::functions::math::expr_fn::random;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, cast, lit, when,
};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{BinaryExpr as PhysicalBinary, Literal};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};

/// Rewrites such expressions to equal ones that DataFusion does not analyze.
pub(super) fn hide_from_analysis(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut uses_order = false;
    plan.walk_with_subqueries(|node| {
        uses_order |= matches!(
            node,
            LogicalPlan::Sort(_) | LogicalPlan::Window(_) | LogicalPlan::Aggregate(_)
        );
        Ok(TreeNodeRecursion::Continue)
    })?;
    let changed = plan.replace_up_with_subqueries(|mut node| {
        if let LogicalPlan::Filter(filter) = &mut node {
            filter.predicate = hide_comparisons(std::mem::take(&mut filter.predicate));
        }
        let (schema, names) = (merge_schema(&node.inputs()), NamePreserver::new(&node));
        let hidden = node.replace_expressions(|expr| {
            let name = names.save(&expr);
            let hidden = expr.transform_up(|part| match &part {
                Expr::ScalarFunction(call)
                    if uses_order && part.is_volatile_node() && !call.args.is_empty() =>
                {
                    hide_constant_arguments(part).map(Transformed::yes)
                }
                _ => Ok(hide_time_of_day(part, &schema)),
            })?;
            Ok(hidden.update_data(|expr| name.restore(expr)))
        })?;
        Ok(Transformed::yes(hidden.data))
    })?;
    Ok(changed.data)
}

/// Gives a volatile call an operand that is not constant. DataFusion takes a call with constant arguments, such
/// as `nextval('s')`, for a constant. Only the first branch is evaluated, and the second keeps the nullability.
fn hide_constant_arguments(call: Expr) -> Result<Expr> {
    when(random().lt(lit(2.0_f64)), call.clone()).otherwise(call)
}

/// Passes a cast from TIMESTAMP to TIME through an integer. DataFusion assumes that every cast between
/// temporal types keeps the order.
fn hide_time_of_day(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let Expr::Cast(written) = &expr else { return Transformed::no(expr) };
    let time = written.field.data_type().clone();
    let integer = match time {
        DataType::Time32(_) => DataType::Int32,
        DataType::Time64(_) => DataType::Int64,
        _ => return Transformed::no(expr),
    };
    if !matches!(written.expr.get_type(schema), Ok(DataType::Timestamp(..))) {
        return Transformed::no(expr);
    }
    Transformed::yes(cast(cast(expr, integer), time))
}

/// Wraps the comparisons of computed values in IS TRUE. DataFusion inverts a cast or an operator as if
/// nothing were rounded, so from `CAST(time AS DATE) = DATE '2024-01-31'` it concludes that `time` is
/// constant.
fn hide_comparisons(predicate: Expr) -> Expr {
    let is_computed =
        |value: &Expr| matches!(value, Expr::Cast(_) | Expr::BinaryExpr(_) | Expr::Negative(_));
    match predicate {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
            hide_comparisons(*left).and(hide_comparisons(*right))
        }
        Expr::BinaryExpr(BinaryExpr { ref left, op, ref right })
            if op != Operator::Or && (is_computed(left) || is_computed(right)) =>
        {
            predicate.is_true()
        }
        other => other,
    }
}

/// Removes IS TRUE from the conjuncts of a planned filter, so that errors show them as they were written.
pub(super) fn show_comparisons(predicate: &PhysicalExprRef) -> PhysicalExprRef {
    let Some(binary) = predicate.downcast_ref::<PhysicalBinary>() else {
        return Arc::clone(predicate);
    };
    let (left, right) = (binary.left(), binary.right());
    let is_true = |literal: &Literal| *literal.value() == ScalarValue::Boolean(Some(true));
    match binary.op() {
        Operator::And => Arc::new(PhysicalBinary::new(
            show_comparisons(left),
            Operator::And,
            show_comparisons(right),
        )),
        Operator::IsNotDistinctFrom if right.downcast_ref::<Literal>().is_some_and(is_true) => {
            Arc::clone(left)
        }
        _ => Arc::clone(predicate),
    }
}
