//! Translates values of `char(n)`. They are kept without trailing spaces, so they need no translation where
//! they are compared or become text. They are padded where PostgreSQL shows the spaces:
//!
//! ```text
//! concat(code, '.')  =>  concat(postgres_padded(code, 4), '.')
//! ```
//!
//! Values of different lengths, such as the branches of a CASE, have the type without a length. They keep
//! their spaces, and are compared by their keys.

use rainstorm_core::sql_type::SqlType;
use rainstorm_functions::values::{PADDED, TRIMMED};
use rainstorm_parser::parse::call;
use sqlparser::ast::{Expr, Spanned as _};

use super::template::{number, taken};

/// The functions and operators whose first argument keeps its padding.
pub(super) const KEEP_PADDING: [&str; 9] =
    ["octet_length", "~", "~*", "!~", "!~*", "~~", "~~*", "!~~", "!~~*"];

/// Gives a value the spaces that PostgreSQL shows.
pub(super) fn pad(value: &mut Expr, own: &SqlType) {
    if let SqlType::Bpchar(Some(length)) = own.leaf() {
        let span = value.span();
        *value = call(PADDED, vec![taken(value), number(length)], span);
    }
}

pub(super) fn trim(value: &mut Expr) {
    let span = value.span();
    *value = call(TRIMMED, vec![taken(value)], span);
}

/// Adds or removes the spaces of a value that is converted to another type.
pub(super) fn match_padding(value: &mut Expr, from: &SqlType, to: &SqlType) {
    match (from.leaf(), to.leaf()) {
        (SqlType::Bpchar(Some(_)), SqlType::Bpchar(None)) => pad(value, from),
        (SqlType::Bpchar(None), other) if *other != SqlType::Bpchar(None) => trim(value),
        _ => {}
    }
}
