//! Where the single-node release typed or computed expressions differently.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, IsNotNullExpr, Literal, NegativeExpr,
};
use rainstorm_core::graph::{Emit, OperatorNode, OperatorSpec};
use rainstorm_functions::Arithmetic;

use crate::migration::release_0_1_0::expressions::of_expr;

/// Rewrites an expression as it was planned when every integer literal was a BIGINT: `CAST(i AS
/// BIGINT) + 1` for today's `CAST(i + 1 AS BIGINT)`. The result is only printed.
pub(super) fn with_bigint_literals(expr: &PhysicalExprRef, rows: &Schema) -> PhysicalExprRef {
    widen(expr, rows).expr
}

/// An expression in its earlier form.
struct Earlier {
    expr: PhysicalExprRef,
    /// Whether it is a narrower integer today.
    is_narrow: bool,
    /// Whether it was a BIGINT nevertheless.
    was_bigint: bool,
}

impl Earlier {
    fn as_bigint(&self) -> PhysicalExprRef {
        let expr = Arc::clone(&self.expr);
        let needs_cast = self.is_narrow && !self.was_bigint;
        if needs_cast { Arc::new(CastExpr::new(expr, DataType::Int64, None)) } else { expr }
    }
}

fn widen(expr: &PhysicalExprRef, rows: &Schema) -> Earlier {
    let kind = expr.data_type(rows);
    let is_narrow = matches!(kind, Ok(DataType::Int8 | DataType::Int16 | DataType::Int32));
    let expr = of_expr(expr).unwrap_or_else(|| Arc::clone(expr));
    let children: Vec<_> = expr.children().into_iter().map(|child| widen(child, rows)).collect();
    if let (Some(cast), [child]) = (expr.downcast_ref::<CastExpr>(), children.as_slice())
        && *cast.cast_type() == DataType::Int64
        && child.was_bigint
    {
        return Earlier { expr: Arc::clone(&child.expr), is_narrow, was_bigint: false };
    }
    let operator = expr.downcast_ref::<BinaryExpr>().map(|binary| *binary.op());
    let computes = operator.and_then(Arithmetic::of_symbol).is_some()
        || expr.is::<CaseExpr>()
        || expr.is::<NegativeExpr>();
    // A comparison with a literal narrowed the literal instead.
    let widens = |child: &Earlier| {
        child.was_bigint && (computes || operator.is_some() && !child.expr.is::<Literal>())
    };
    let is_widened = children.iter().any(widens);
    let child = |child: &Earlier| match child.expr.downcast_ref::<IsNotNullExpr>() {
        // COALESCE cast its arguments before it became a CASE.
        Some(test) if is_widened && expr.is::<CaseExpr>() => {
            let result = children.iter().find(|result| result.expr.eq(test.arg()));
            let tested = result.map_or_else(|| Arc::clone(test.arg()), Earlier::as_bigint);
            Arc::new(IsNotNullExpr::new(tested)) as PhysicalExprRef
        }
        _ if is_widened => child.as_bigint(),
        _ => Arc::clone(&child.expr),
    };
    let was_bigint = is_narrow && (expr.is::<Literal>() || computes && is_widened);
    let rebuilt = Arc::clone(&expr).with_new_children(children.iter().map(child).collect());
    Earlier { expr: rebuilt.unwrap_or(expr), is_narrow, was_bigint }
}

/// Returns whether an operator computes a decimal quotient or a changing decimal average. These
/// were truncated and are rounded now, so an aggregate downstream holds values that today's
/// retractions would not match.
pub(super) fn rounds_differently(operator: &OperatorNode) -> bool {
    fn divides(expr: &PhysicalExprRef, rows: &Schema) -> bool {
        let written = of_expr(expr).unwrap_or_else(|| Arc::clone(expr));
        let is_quotient =
            written.downcast_ref::<BinaryExpr>().is_some_and(|it| *it.op() == Operator::Divide);
        is_quotient && expr.data_type(rows).is_ok_and(|kind| kind.is_decimal())
            || written.children().into_iter().any(|child| divides(child, rows))
    }
    match &operator.spec {
        OperatorSpec::Project(exprs) => exprs.iter().any(|expr| divides(expr, &operator.inputs[0])),
        OperatorSpec::GroupAggregate(spec) if spec.emit == Emit::Changes => {
            let mut averages = spec.aggregates.iter().filter(|call| call.function.name() == "avg");
            averages.any(|call| call.output.data_type().is_decimal())
        }
        _ => false,
    }
}
