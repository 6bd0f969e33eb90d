//! Makes a query with FOR UPDATE and LIMIT lock only the rows that it returns or passes by OFFSET.

use rainstorm_parser::syntax::Write;
use sqlparser::ast::{
    BinaryOperator, Expr, Fetch, LimitClause, NonBlock, OrderByKind, Query, SelectItem, Value,
};

use crate::write::OnLocked;

/// Gives the query that finds the rows the ORDER BY and the LIMIT of the statement. Without that, it finds
/// all rows that meet the condition.
pub(super) fn limit_found_rows(found: &mut Query, write: &Write) -> Option<()> {
    let Query { order_by, limit_clause, fetch, .. } = write.locked.as_deref()?;
    let (limit, offset) = match limit_clause {
        Some(LimitClause::LimitOffset { limit, offset, .. }) => {
            (limit.clone(), offset.clone().map(|offset| offset.value))
        }
        Some(LimitClause::OffsetCommaLimit { offset, limit }) => {
            (Some(limit.clone()), Some(offset.clone()))
        }
        None => (None, None),
    };
    let mut count = match fetch {
        Some(Fetch { with_ties: false, percent: false, quantity }) => {
            quantity.clone().unwrap_or_else(|| Expr::value(Value::Number("1".to_owned(), false)))
        }
        Some(_) => return None,
        None => limit?,
    };
    if let Some(offset) = offset {
        let [left, right] =
            [count, offset].map(|operand| Box::new(Expr::Nested(Box::new(operand))));
        count = Expr::BinaryOp { left, op: BinaryOperator::Plus, right };
    }
    let mut order_by = order_by.clone();
    if let Some(order_by) = &mut order_by {
        let OrderByKind::Expressions(keys) = &mut order_by.kind else { return None };
        for key in keys {
            key.expr = over_table(&key.expr, &write.returning)?;
        }
    }
    found.order_by = order_by;
    found.limit_clause =
        Some(LimitClause::LimitOffset { limit: Some(count), offset: None, limit_by: Vec::new() });
    Some(())
}

/// Replaces a key of ORDER BY that is the position or the alias of a selected column with its expression.
fn over_table(key: &Expr, items: &[SelectItem]) -> Option<Expr> {
    let expr_of = |item: &SelectItem| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
            Some(expr.clone())
        }
        _ => None,
    };
    match key {
        Expr::Value(value) if let Value::Number(digits, _) = &value.value => {
            let before = items.get(..digits.parse().ok()?)?;
            before.iter().map(expr_of).collect::<Option<Vec<_>>>()?.pop()
        }
        Expr::Identifier(name) => {
            let is_named = |item: &&SelectItem| match item {
                SelectItem::ExprWithAlias { alias, .. } => {
                    alias.value.eq_ignore_ascii_case(&name.value)
                }
                _ => false,
            };
            items.iter().find(is_named).map_or_else(|| Some(key.clone()), expr_of)
        }
        _ => Some(key.clone()),
    }
}

/// Returns what a statement does about a row that another transaction has locked.
pub(super) fn on_locked(write: &Write) -> OnLocked {
    match write.locked.iter().flat_map(|query| &query.locks).find_map(|lock| lock.nonblock) {
        Some(NonBlock::Nowait) => OnLocked::Fail,
        Some(NonBlock::SkipLocked) => OnLocked::Skip,
        None => OnLocked::Wait,
    }
}
