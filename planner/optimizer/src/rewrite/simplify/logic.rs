//! Simplifies AND, OR and NOT under three-valued logic.
//!
//! An operand may protect a later one from the rows on which it fails. So no rule moves an operand
//! that can fail to the front.

use std::ops::Not as _;

use datafusion::error::Result;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::utils::{conjunction, split_binary, split_conjunction};
use datafusion::logical_expr::{Between, BinaryExpr, Expr, Like, Operator, binary_expr};
use rainstorm_binder::inspect::can_fail;

use super::constants::truth;

/// `x AND TRUE` => `x`, `x AND FALSE` => `FALSE`, and likewise for OR.
pub(super) fn drop_constant_operand(expr: &Expr, _: &SimplifyContext) -> Result<Option<Expr>> {
    let Some((left, op, right)) = operands(expr) else { return Ok(None) };
    let decisive = op == Operator::Or;
    let kept = [(left, right), (right, left)].into_iter().find_map(|(constant, other)| {
        truth(constant).map(|value| if value == decisive { constant } else { other })
    });
    Ok(kept.cloned())
}

/// `x AND y AND x` => `x AND y`, `x AND (x OR y)` => `x`, and likewise for OR.
pub(super) fn drop_repeated_operand(
    expr: &Expr,
    context: &SimplifyContext,
) -> Result<Option<Expr>> {
    let Some((left, op, right)) = operands(expr) else { return Ok(None) };
    let repeats =
        |chain: &Expr, part: &Expr| split_binary(chain, op).contains(&part) && !part.is_volatile();
    let absorbs = |part: &Expr, other: &Expr| {
        operands(other).is_some_and(|(first, inner, second)| {
            inner != op && (part == first || part == second) && !part.is_volatile()
        })
    };
    let kept = if repeats(left, right) {
        Some(left)
    } else if repeats(right, left) && !can_fail(right, context.schema()) {
        Some(right)
    } else if absorbs(left, right) {
        Some(left)
    } else {
        absorbs(right, left).then_some(right)
    };
    Ok(kept.cloned())
}

/// `(x AND y) OR (x AND z)` => `x AND (y OR z)`, so that `x` can be a join key or be pushed down.
pub(super) fn factor_disjunction(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    let Some((left, Operator::Or, right)) = operands(expr) else { return Ok(None) };
    let (left, right) = (split_conjunction(left), split_conjunction(right));
    let leading = left.iter().zip(&right).take_while(|(one, other)| one == other).count();
    let is_common = |part: &&Expr| {
        left.contains(part)
            && !part.is_volatile()
            && (right[..leading].contains(part) || !can_fail(part, context.schema()))
    };
    let common: Vec<_> = right.iter().copied().filter(is_common).collect();
    let Some(factor) = conjunction(common.iter().copied().cloned()) else { return Ok(None) };
    let rest = |parts: &[&Expr]| {
        conjunction(parts.iter().copied().filter(|part| !common.contains(part)).cloned())
    };
    Ok(Some(match (rest(&left), rest(&right)) {
        (Some(left), Some(right)) => factor.and(left.or(right)),
        _ => factor,
    }))
}

/// `NOT (x < y AND z IS NULL)` => `x >= y OR z IS NOT NULL`. This holds for NaN too, which is greater
/// than every number.
pub(super) fn push_down_not(expr: &Expr, _: &SimplifyContext) -> Result<Option<Expr>> {
    Ok(match expr {
        Expr::Not(operand) => negated(operand),
        _ => None,
    })
}

/// Returns the negation of a predicate, if that needs no NOT at its root.
fn negated(predicate: &Expr) -> Option<Expr> {
    let negate = |part: &Expr| negated(part).unwrap_or_else(|| part.clone().not());
    Some(match predicate {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            Operator::And => negate(left).or(negate(right)),
            Operator::Or => negate(left).and(negate(right)),
            _ => binary_expr(*left.clone(), op.negate()?, *right.clone()),
        },
        Expr::Not(operand) => *operand.clone(),
        Expr::IsNull(operand) => Expr::IsNotNull(operand.clone()),
        Expr::IsNotNull(operand) => Expr::IsNull(operand.clone()),
        Expr::InList(test) => test.expr.clone().in_list(test.list.clone(), !test.negated),
        Expr::Between(test) => Expr::Between(Between { negated: !test.negated, ..test.clone() }),
        Expr::Like(test) => Expr::Like(Like { negated: !test.negated, ..test.clone() }),
        _ => return None,
    })
}

/// Matches AND and OR.
fn operands(expr: &Expr) -> Option<(&Expr, Operator, &Expr)> {
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::And | Operator::Or), right }) => {
            Some((left, *op, right))
        }
        _ => None,
    }
}
