//! Converts between IN lists and equalities.

use std::collections::HashSet;

use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator, binary_expr, lit};

use super::constants::{is_null, unknown};

/// The longest list that is slower than comparing a column with each item.
const MAX_SHORT_LIST: usize = 3;

/// `x IN ()` => `FALSE`, and `NULL IN (…)` => `NULL`.
pub(super) fn decide_list(expr: &Expr, _: &SimplifyContext) -> Result<Option<Expr>> {
    Ok(match expr {
        Expr::InList(test) if test.list.is_empty() => Some(lit(test.negated)),
        Expr::InList(test) if is_null(&test.expr) => Some(unknown()),
        _ => None,
    })
}

/// `x = 1 OR x IN (2, 3)` => `x IN (1, 2, 3)`.
pub(super) fn merge_equalities(expr: &Expr, _: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) = expr else {
        return Ok(None);
    };
    let (Some((column, first)), Some((other, second))) = (as_list(left), as_list(right)) else {
        return Ok(None);
    };
    // A list compares bits, so it would distinguish -0.0 from 0.0.
    let is_exact = |item: &Expr| {
        let data_type = item.as_literal().map(ScalarValue::data_type);
        data_type.is_some_and(|data_type| !data_type.is_floating() && !data_type.is_nested())
    };
    if column != other || !first.iter().chain(second).all(is_exact) {
        return Ok(None);
    }
    let mut seen = HashSet::new();
    let items = first.iter().chain(second).filter(|item| seen.insert(*item));
    Ok(Some(column.clone().in_list(items.cloned().collect(), false)))
}

/// `x IN (1, 2)` => `x = 1 OR x = 2`.
pub(super) fn expand_short_list(expr: &Expr, _: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::InList(InList { expr: value, list, negated }) = expr else { return Ok(None) };
    let longest = if value.try_as_col().is_some() { MAX_SHORT_LIST } else { 1 };
    Ok((list.len() <= longest).then(|| as_comparisons(value, list, *negated)).flatten())
}

/// Returns an IN list as one comparison for each item, unless it is empty.
fn as_comparisons(value: &Expr, list: &[Expr], negated: bool) -> Option<Expr> {
    let (compare, combine) =
        if negated { (Operator::NotEq, Operator::And) } else { (Operator::Eq, Operator::Or) };
    let comparisons = list.iter().map(|item| binary_expr(value.clone(), compare, item.clone()));
    comparisons.reduce(|all, next| binary_expr(all, combine, next))
}

/// Matches a column that is tested for equality with one or several items.
fn as_list(expr: &Expr) -> Option<(&Expr, &[Expr])> {
    let (column, items) = match expr {
        Expr::InList(InList { expr, list, negated: false }) => (&**expr, list.as_slice()),
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => match &**left {
            Expr::Literal(..) => (&**right, std::slice::from_ref(&**left)),
            column => (column, std::slice::from_ref(&**right)),
        },
        _ => return None,
    };
    column.try_as_col().map(|_| (column, items))
}
