//! Expands `BETWEEN SYMMETRIC`, `CASE x WHEN a, b` and the constants `UNKNOWN` and `PI`.

use arrow::datatypes::DataType;
use rainstorm_parser::parse::{SYMMETRIC, WHEN_IN, call, cast, named_type};
use sqlparser::ast::{BinaryOperator, CaseWhen, Expr, Value};

use super::functions::binary;
use super::tuples::rewrite_comparison;
use crate::resolve::scope::{Match, Scope};

/// Rewrites `x BETWEEN SYMMETRIC a AND b` to `x BETWEEN a AND b OR x BETWEEN b AND a`.
pub(in crate::resolve) fn rewrite_symmetric(expr: &Expr) -> Option<Expr> {
    let Expr::Between { expr, negated, low, high } = expr else { return None };
    let low = prefixed(low, SYMMETRIC)?;
    let between = |low: &Expr, high: &Expr| Expr::Between {
        expr: expr.clone(),
        negated: *negated,
        low: Box::new(low.clone()),
        high: Box::new(high.clone()),
    };
    let op = if *negated { BinaryOperator::And } else { BinaryOperator::Or };
    Some(binary(between(low, high), op, between(high, low)))
}

/// Rewrites `CASE x WHEN a, b THEN …` to `CASE WHEN x IN (a, b) THEN …`.
pub(in crate::resolve) fn rewrite_value_lists(expr: &Expr) -> Option<Expr> {
    let Expr::Case { case_token, end_token, operand: Some(operand), conditions, else_result } =
        expr
    else {
        return None;
    };
    let arm = |arm: &CaseWhen| {
        let Expr::Tuple(list) = prefixed(&arm.condition, WHEN_IN)? else { return None };
        let is_row = matches!(**operand, Expr::Tuple(_));
        let expr = if is_row { operand.clone() } else { Box::new(Expr::Nested(operand.clone())) };
        let test = Expr::InList { expr, list: list.clone(), negated: false };
        let condition = rewrite_comparison(&test).unwrap_or(test);
        Some(CaseWhen { condition, result: arm.result.clone() })
    };
    Some(Expr::Case {
        conditions: conditions.iter().map(arm).collect::<Option<_>>()?,
        case_token: case_token.clone(),
        end_token: end_token.clone(),
        operand: None,
        else_result: else_result.clone(),
    })
}

/// Replaces `UNKNOWN` with the boolean NULL and `PI` with a call, unless a column may have that name.
pub(in crate::resolve) fn rewrite_constant(expr: &mut Expr, scope: &Scope<'_>) {
    let Expr::Identifier(name) = expr else { return };
    let is_free =
        |scope: &Scope<'_>| !scope.is_open() && matches!(scope.find(&name.value), Match::None);
    let is = |word: &str| {
        name.quote_style.is_none()
            && name.value.eq_ignore_ascii_case(word)
            && scope.chain().all(is_free)
    };
    if is("PI") {
        *expr = call("pi", Vec::new(), name.span);
    } else if is("UNKNOWN") {
        *expr = cast(Expr::Value(Value::Null.with_span(name.span)), named_type(&DataType::Boolean));
    }
}

fn prefixed<'a>(expr: &'a Expr, wanted: &str) -> Option<&'a Expr> {
    match expr {
        Expr::Prefixed { prefix, value } if prefix.value == wanted => Some(value),
        _ => None,
    }
}
