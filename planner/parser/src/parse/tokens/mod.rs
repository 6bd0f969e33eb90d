//! Flink's syntax that is recognised on tokens, because sqlparser has no hook for it.

mod as_of;
mod catalog;
mod conflict;
mod decimal;
mod locks;
mod objects;
mod pattern;
mod postgres;
mod qualified;
mod refusal;
mod schema;
mod values;
mod version;
mod windows;

use rainstorm_core::connector::view_errors;
use sqlparser::tokenizer::{Token, TokenWithSpan};

pub(crate) use self::catalog::is_catalog_query;
pub(super) use self::catalog::without_catalog_schema;
pub use self::decimal::has_bare_decimal;
pub(super) use self::objects::for_each_object;
pub(super) use self::postgres::{BARE_NUMERIC, WIDE_FLOAT, in_postgres, postgres_start};
pub(super) use self::refusal::name_unsupported;
pub(super) use self::values::with_parenthesized_values;
pub(super) use self::version::rewrite_versions;
pub(super) use self::windows::with_emit_clauses;
use crate::error::SqlError;

/// Removes the tokens that change nothing: the catalog, database or schema in front of a name,
/// and LATERAL in front of UNNEST. ASOF joins, patterns, FOR UPDATE and ON CONFLICT get a form that sqlparser
/// can parse.
///
/// # Errors
/// If a name would mean something else without its database, or an ASOF join is malformed.
pub(super) fn without_redundant(
    tokens: Vec<TokenWithSpan>,
) -> Result<Vec<TokenWithSpan>, SqlError> {
    let is_reserved = |token: &&TokenWithSpan| matches!(&token.token, Token::Word(word) if view_errors::view_name(&word.value).is_some());
    if let Some(name) = tokens.iter().find(is_reserved) {
        return Err(crate::error::unsupported(name.span, "this name is reserved")
            .with_help("write ERRORS(view)"));
    }
    let mut tokens = qualified::unqualify(tokens)?.into_iter().peekable();
    let mut kept = Vec::with_capacity(tokens.len());
    while let Some(token) = tokens.next() {
        if !(is_word(&token, "LATERAL") && tokens.peek().is_some_and(|it| is_word(it, "UNNEST"))) {
            kept.push(token);
        }
    }
    as_of::rewrite(pattern::rewrite(conflict::separate(locks::rewrite(windows::mark_tables(kept)))))
}

/// Returns a keyword.
fn word(text: &str) -> Token {
    Token::make_keyword(text)
}

/// Returns whether a token is this name, with or without quotes and ignoring case.
fn is_name(token: &TokenWithSpan, name: &str) -> bool {
    matches!(&token.token, Token::Word(word) if word.value.eq_ignore_ascii_case(name))
}

/// Returns whether a token is this word without quotes, ignoring case.
pub(super) fn is_word(token: &TokenWithSpan, wanted: &str) -> bool {
    matches!(&token.token, Token::Word(word)
        if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted))
}
