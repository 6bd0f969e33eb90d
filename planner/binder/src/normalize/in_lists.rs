//! Splits non-constant items out of IN lists.
//!
//! ```text
//! x IN (1, 2, y)    =>    x = y OR x IN (1, 2)
//! ```
//!
//! DataFusion decides whether a list is constant by evaluating it on an empty batch, where a CASE
//! with constant results looks constant too.

use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::expr::InList;

/// Applies the rewrite to one expression.
pub fn split_in_lists(expr: Expr) -> Transformed<Expr> {
    let is_constant = |item: &Expr| item.column_refs().is_empty() && !item.is_volatile();
    let (value, list, negated) = match expr {
        Expr::InList(InList { expr, list, negated })
            if !list.iter().all(is_constant) && !expr.is_volatile() =>
        {
            (expr, list, negated)
        }
        other => return Transformed::no(other),
    };
    let (constants, others): (Vec<_>, Vec<_>) = list.into_iter().partition(is_constant);
    let mut equal: Vec<_> =
        others.into_iter().map(|item| value.as_ref().clone().eq(item)).collect();
    if !constants.is_empty() {
        equal.push(Expr::InList(InList { expr: value, list: constants, negated: false }));
    }
    let is_in = any(equal);
    Transformed::yes(if negated { Expr::Not(Box::new(is_in)) } else { is_in })
}

/// Combines predicates with OR in a balanced tree.
fn any(mut conditions: Vec<Expr>) -> Expr {
    while conditions.len() > 1 {
        let mut left = conditions.into_iter();
        let mut pairs = Vec::new();
        while let Some(one) = left.next() {
            pairs.push(match left.next() {
                Some(other) => one.or(other),
                None => one,
            });
        }
        conditions = pairs;
    }
    conditions.pop().unwrap_or_default()
}
