//! The representation of hints in sqlparser's syntax tree.
//!
//! `/*+ OPTIONS('key' = 'value') */` after a table name overrides options for one use of the table.
//! A table in FROM has a field for hints. A table that is the argument of a windowing function has
//! none, so it is stored in a tuple with its hints, `TABLE (t, 'key' = 'value')`, which users
//! cannot write.
//!
//! `SELECT /*+ STATE_TTL('t' = '1 d') */` becomes one optimizer hint for each of the SELECT's
//! [inputs]. The hint holds the input's TTL, or is empty. `SELECT /*+ ORDERED */` becomes one more
//! after those.

pub use rainstorm_catalog::syntax::tables::{TABLE, parts, parts_mut};
use sqlparser::ast::{
    BinaryOperator, Expr, Ident, OptimizerHint, OptimizerHintStyle, Select, TableFactor, Value,
};

use crate::syntax::TableOption;

/// The hint that keeps joins in their written order.
pub const ORDERED: &str = "ORDERED";

/// Returns a hint of a SELECT.
pub(crate) fn of_select(text: &str) -> OptimizerHint {
    let style = OptimizerHintStyle::MultiLine;
    OptimizerHint { prefix: String::new(), text: text.to_owned(), style }
}

/// Returns whether a SELECT has the hint [`ORDERED`].
pub fn is_ordered(select: &Select) -> bool {
    select.optimizer_hints.last().is_some_and(|hint| hint.text == ORDERED)
}

/// Encodes options as hint expressions.
pub fn of_options(options: Vec<TableOption>) -> Vec<Expr> {
    let text = |text, span| Box::new(Expr::Value(Value::SingleQuotedString(text).with_span(span)));
    let hint = |option: TableOption| Expr::BinaryOp {
        left: text(option.key, option.key_span),
        op: BinaryOperator::Eq,
        right: text(option.value, option.value_span),
    };
    options.into_iter().map(hint).collect()
}

/// Decodes options from hint expressions.
pub fn options(hints: &[Expr]) -> Vec<TableOption> {
    hints.iter().filter_map(option).collect()
}

fn option(hint: &Expr) -> Option<TableOption> {
    let text = |expr: &Expr| match expr {
        Expr::Value(value) => Some((value.value.clone().into_string()?, value.span)),
        _ => None,
    };
    let Expr::BinaryOp { left, right, .. } = hint else { return None };
    let ((key, key_span), (value, value_span)) = (text(left)?, text(right)?);
    Some(TableOption { key, value, key_span, value_span })
}

/// Encodes a table argument with its hints.
pub fn argument(table: Expr, hints: Vec<Expr>) -> Expr {
    if hints.is_empty() {
        return table;
    }
    let parts = std::iter::once(table).chain(hints).collect();
    Expr::Prefixed { prefix: Ident::new(TABLE), value: Box::new(Expr::Tuple(parts)) }
}

/// Returns the relations in a SELECT's FROM clause, in source order.
pub fn inputs(select: &mut Select) -> impl Iterator<Item = &mut TableFactor> {
    select.from.iter_mut().flat_map(|from| {
        std::iter::once(&mut from.relation)
            .chain(from.joins.iter_mut().map(|join| &mut join.relation))
    })
}
