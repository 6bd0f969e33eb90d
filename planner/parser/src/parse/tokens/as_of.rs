//! Brings every spelling of an ASOF join into the one that sqlparser knows.
//!
//! That is `ASOF JOIN table MATCH_CONDITION (…)`. A missing condition becomes TRUE. LEFT becomes a
//! leading GLOBAL, which is the only flag that such a join has in the syntax tree.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_word, word};
use crate::error::{SqlError, SqlErrorCode, unsupported};

/// Rewrites the ASOF joins of a statement.
///
/// # Errors
/// If such a join is RIGHT or FULL, or has no condition.
pub(super) fn rewrite(mut tokens: Vec<TokenWithSpan>) -> Result<Vec<TokenWithSpan>, SqlError> {
    // From the end, so that changes move no token that is still to come.
    for at in (0..tokens.len()).rev() {
        let is = |index: usize, wanted| tokens.get(index).is_some_and(|it| is_word(it, wanted));
        let is_kind =
            |index| ["INNER", "LEFT", "RIGHT", "FULL", "OUTER"].iter().any(|it| is(index, it));
        let is_column = at > 0 && tokens[at - 1].token == Token::Period;
        let join = (at + 1..tokens.len()).find(|index| !is_kind(*index)).unwrap_or(at);
        if !is(at, "ASOF") || is_column || !is(join, "JOIN") {
            continue;
        }
        let (span, is_left) = (tokens[at].span, is(at + 1, "LEFT"));
        if is(at + 1, "RIGHT") || is(at + 1, "FULL") || (at > 0 && is(at - 1, "GLOBAL")) {
            let error = unsupported(span, "this kind of ASOF JOIN is not supported");
            return Err(error.with_help("use ASOF JOIN or ASOF LEFT JOIN"));
        }
        let Some(condition) = find_condition(&tokens, join + 1) else {
            let error = SqlError::at(SqlErrorCode::Parse, span, "ASOF JOIN needs a condition");
            return Err(error.with_help("add ON, USING or MATCH_CONDITION"));
        };
        if !is(condition, "MATCH_CONDITION") {
            let added = [word("MATCH_CONDITION"), Token::LParen, word("TRUE"), Token::RParen];
            tokens.splice(condition..condition, added.map(|it| TokenWithSpan::new(it, span)));
        }
        tokens.drain(at + 1..join);
        if is_left {
            tokens.insert(at, TokenWithSpan::new(word("GLOBAL"), span));
        }
    }
    Ok(tokens)
}

/// Returns the index of the word that begins the condition of the table at `start`.
fn find_condition(tokens: &[TokenWithSpan], start: usize) -> Option<usize> {
    let mut depth = 0_usize;
    for (index, token) in tokens.iter().enumerate().skip(start) {
        let is_any = |words: &[&str]| depth == 0 && words.iter().any(|it| is_word(token, it));
        match token.token {
            _ if is_any(&["MATCH_CONDITION", "ON", "USING"]) => return Some(index),
            _ if is_any(&["JOIN", "WHERE", "SELECT"]) => return None,
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.checked_sub(1)?,
            _ => {}
        }
    }
    None
}
