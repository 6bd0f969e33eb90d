//! Reduces comparisons to the forms that joins, sources and indexes recognize.

use std::ops::Not as _;

use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{Between, BinaryExpr, Expr, Operator, binary_expr, lit, when};

use super::constants::{truth, unknown};

/// `5 < x` => `x > 5`. Two columns are ordered by name, so that equal comparisons look the same.
pub(super) fn order_operands(expr: &Expr, _: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = expr else { return Ok(None) };
    let swaps = match (&**left, &**right) {
        (Expr::Column(left), Expr::Column(right)) => right > left,
        (Expr::Literal(..), Expr::Column(_)) => true,
        _ => false,
    };
    Ok(op.swap().filter(|_| swaps).map(|op| binary_expr(*right.clone(), op, *left.clone())))
}

/// `x = TRUE` => `x`, `x = FALSE` => `NOT x`, and likewise for `<>`.
pub(super) fn compare_with_boolean(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::Eq | Operator::NotEq), right }) =
        expr
    else {
        return Ok(None);
    };
    for (constant, other) in [(left, right), (right, left)] {
        if let Some(value) = truth(constant)
            && context.is_boolean_type(other)?
        {
            let other = *other.clone();
            return Ok(Some(if value == (*op == Operator::Eq) { other } else { other.not() }));
        }
    }
    Ok(None)
}

/// `x = x` => `x IS NOT NULL OR NULL`. NaN equals itself.
pub(super) fn compare_with_itself(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = expr else {
        return Ok(None);
    };
    if left != right || left.is_volatile() {
        return Ok(None);
    }
    let is_known = Expr::IsNotNull(left.clone());
    Ok(Some(if context.nullable(left)? { is_known.or(unknown()) } else { lit(true) }))
}

/// `x >= y AND x <= y` => `x = y`.
pub(super) fn merge_equal_bounds(expr: &Expr, _: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) = expr else {
        return Ok(None);
    };
    let (Expr::BinaryExpr(lower), Expr::BinaryExpr(upper)) = (&**left, &**right) else {
        return Ok(None);
    };
    let are_equal = lower.op == Operator::GtEq
        && upper.op == Operator::LtEq
        && lower.left == upper.left
        && lower.right == upper.right
        && !expr.is_volatile();
    Ok(are_equal.then(|| binary_expr(*lower.left.clone(), Operator::Eq, *lower.right.clone())))
}

/// `x BETWEEN 1 AND 5` => `x >= 1 AND x <= 5`.
pub(super) fn expand_between(expr: &Expr, _: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::Between(Between { expr: value, negated, low, high }) = expr else { return Ok(None) };
    let compare = |op, bound: &Expr| binary_expr(*value.clone(), op, bound.clone());
    Ok(Some(if *negated {
        compare(Operator::Lt, low).or(compare(Operator::Gt, high))
    } else {
        compare(Operator::GtEq, low).and(compare(Operator::LtEq, high))
    }))
}

/// `x LIKE 'a'` => `x = 'a'`. Also decides the patterns NULL and `%`.
pub(super) fn replace_trivial_like(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::Like(like) = expr else { return Ok(None) };
    let Some(pattern) = like.pattern.as_literal().and_then(ScalarValue::try_as_str) else {
        return Ok(None);
    };
    let Some(pattern) = pattern else { return Ok(Some(unknown())) };
    if pattern.contains([like.escape_char.unwrap_or('\\'), '_']) {
        return Ok(None);
    }
    if !pattern.is_empty() && pattern.chars().all(|character| character == '%') {
        let result = lit(!like.negated);
        if !context.nullable(&like.expr)? {
            return Ok(Some(result));
        }
        return when(Expr::IsNotNull(like.expr.clone()), result).end().map(Some);
    }
    let op = if like.negated { Operator::NotEq } else { Operator::Eq };
    let is_plain = !like.case_insensitive && !pattern.contains('%');
    Ok(is_plain.then(|| binary_expr(*like.expr.clone(), op, *like.pattern.clone())))
}

/// `x IS NULL` => `FALSE`, if `x` is not nullable.
pub(super) fn test_non_nullable(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    let (operand, result) = match expr {
        Expr::IsNull(operand) | Expr::IsUnknown(operand) => (operand, false),
        Expr::IsNotNull(operand) | Expr::IsNotUnknown(operand) => (operand, true),
        _ => return Ok(None),
    };
    Ok((!context.nullable(operand)?).then(|| lit(result)))
}
