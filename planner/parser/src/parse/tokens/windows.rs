//! Rewrites the EMIT and ALLOW LATENESS clauses, and a quoted path as the table of a window.

use rainstorm_core::graph::WindowUpdates;
use sqlparser::ast::Expr;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_word, word};
use crate::error::{SqlError, SqlErrorCode, unsupported};
use crate::parse::RainstormDialect;
use crate::parse::interval::length_ms;
use crate::syntax::emit::EmitClause;

/// The words that may follow the clauses.
const FOLLOWING: &[&str] = &["END", "LIMIT", "ON", "ORDER", "RETURNING", "WITH"];

/// Rewrites `TUMBLE('path', …)` to `TUMBLE(TABLE 'path', …)`, and likewise a name before PARTITION BY.
pub(super) fn mark_tables(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is_any = |token, words: &[&str]| words.iter().any(|word| is_word(token, word));
    let is_window = |name| is_any(name, &["TUMBLE", "HOP", "CUMULATE", "SESSION"]);
    let is_table = |index: &usize| {
        let is_partitioned = matches!(&tokens[*index + 1..], [first, second, ..] if is_word(first, "PARTITION") && is_word(second, "BY"));
        (is_partitioned || matches!(tokens[*index].token, Token::SingleQuotedString(_)))
            && match &tokens[..*index] {
                [.., before, name, open] if open.token == Token::LParen => {
                    is_window(name) && !is_any(before, &["BY", "SELECT"])
                }
                [.., name, _, data, arrow] if arrow.token == Token::RArrow => {
                    is_window(name) && is_word(data, "DATA")
                }
                _ => false,
            }
            && tokens.get(index + 1).is_some_and(|next| next.token != Token::RParen)
    };
    let tables: Vec<usize> = (0..tokens.len()).filter(is_table).collect();
    let mut marked = tokens;
    for index in tables.into_iter().rev() {
        marked.insert(index, TokenWithSpan::new(word("TABLE"), marked[index].span));
    }
    marked
}

/// Gives each [`EmitClause`] a form that sqlparser can parse. Returns `None` if there is no clause.
///
/// `emit` and `allow` may also be names, so this is only for a statement that does not parse as it is.
///
/// # Errors
/// If a clause is invalid.
pub(in crate::parse) fn with_emit_clauses(
    tokens: &[TokenWithSpan],
) -> Result<Option<Vec<TokenWithSpan>>, SqlError> {
    let mut rewritten = Vec::with_capacity(tokens.len());
    let mut has_clause = false;
    let mut rest = tokens;
    while let [first, others @ ..] = rest {
        let Some((clause, after)) = parse_clause(rest)? else {
            rewritten.push(first.clone());
            rest = others;
            continue;
        };
        // sqlparser expects FOR after ORDER BY and LIMIT.
        let is_ordered =
            after.first().is_some_and(|next| is_word(next, "ORDER") || is_word(next, "LIMIT"));
        let moved = if is_ordered { length_of_query(after) } else { 0 };
        rewritten.extend_from_slice(&after[..moved]);
        let text = Token::SingleQuotedString(clause.encode());
        // The text of a stored query ends with its last token.
        let span = rest[rest.len() - after.len() + moved - 1].span;
        let carrier = [word("FOR"), word("XML"), word("PATH"), Token::LParen, text, Token::RParen];
        rewritten.extend(carrier.map(|token| TokenWithSpan::new(token, span)));
        has_clause = true;
        rest = &after[moved..];
    }
    Ok(has_clause.then_some(rewritten))
}

/// Returns the number of tokens up to the end of the query in which they begin.
fn length_of_query(tokens: &[TokenWithSpan]) -> usize {
    let mut depth = 0;
    let is_inside = |token: &&TokenWithSpan| {
        depth += i32::from(token.token == Token::LParen) - i32::from(token.token == Token::RParen);
        depth >= 0 && token.token != Token::SemiColon
    };
    tokens.iter().take_while(is_inside).count()
}

/// Parses the clauses with which the tokens begin, in either order. Also returns the remaining tokens.
fn parse_clause(
    tokens: &[TokenWithSpan],
) -> Result<Option<(EmitClause, &[TokenWithSpan])>, SqlError> {
    let mut rest = tokens;
    let first_lateness = parse_lateness(&mut rest)?;
    let is_early = accept(&mut rest, &["EMIT", "CHANGES"]);
    let is_on_close = !is_early && accept(&mut rest, &["EMIT", "ON", "WINDOW", "CLOSE"]);
    let lateness_ms =
        if first_lateness.is_some() { first_lateness } else { parse_lateness(&mut rest)? };
    let may_follow = |next: &TokenWithSpan| {
        matches!(next.token, Token::RParen | Token::SemiColon)
            || FOLLOWING.iter().any(|word| is_word(next, word))
    };
    if rest.len() == tokens.len() || !rest.first().is_none_or(may_follow) {
        return Ok(None);
    }
    if is_on_close && lateness_ms.is_some() {
        let error = unsupported(
            tokens[0].span,
            "EMIT ON WINDOW CLOSE with ALLOW LATENESS is not supported",
        );
        return Err(error.with_help("a window that fires once cannot be corrected: remove one clause, or delay the WATERMARK"));
    }
    let updates = WindowUpdates { is_early, lateness_ms: lateness_ms.unwrap_or(0) };
    Ok(Some((if is_on_close { EmitClause::OnClose } else { EmitClause::Updates(updates) }, rest)))
}

/// Consumes `ALLOW LATENESS INTERVAL …`, and returns the interval in milliseconds.
fn parse_lateness(tokens: &mut &[TokenWithSpan]) -> Result<Option<i64>, SqlError> {
    let is_length = |token: &&TokenWithSpan| {
        is_word(token, "INTERVAL")
            || matches!(token.token, Token::Number(..) | Token::SingleQuotedString(_))
    };
    let Some(start) = tokens.get(2).filter(is_length) else { return Ok(None) };
    if !accept(tokens, &["ALLOW", "LATENESS"]) {
        return Ok(None);
    }
    let mut parser = Parser::new(&RainstormDialect).with_tokens_with_locations(tokens.to_vec());
    let length = match parser.parse_expr()? {
        Expr::Interval(interval) => length_ms(&interval).filter(|length| *length >= 0),
        _ => None,
    };
    *tokens = tokens.get(parser.index()..).unwrap_or_default();
    length.map(Some).ok_or_else(|| {
        SqlError::at(
            SqlErrorCode::Type,
            start.span,
            "ALLOW LATENESS needs a fixed-length interval that is not negative",
        )
        .with_help("write it as INTERVAL '10' MINUTE; months and years have no fixed length")
    })
}

/// Consumes these words, if the tokens begin with all of them.
fn accept(tokens: &mut &[TokenWithSpan], words: &[&str]) -> bool {
    let is_found = tokens.len() >= words.len()
        && tokens.iter().zip(words).all(|(token, word)| is_word(token, word));
    if is_found {
        *tokens = &tokens[words.len()..];
    }
    is_found
}
