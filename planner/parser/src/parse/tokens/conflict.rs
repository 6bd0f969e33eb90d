//! Ends the query of an INSERT before its ON CONFLICT.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::is_word;

/// Puts a semicolon before each `ON CONFLICT … DO`. sqlparser would take ON for the alias of a column, or
/// for the condition of a join.
pub(super) fn separate(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is_action = |pair: &[TokenWithSpan]| {
        is_word(&pair[0], "DO") && (is_word(&pair[1], "NOTHING") || is_word(&pair[1], "UPDATE"))
    };
    let is_start =
        |pair: &[TokenWithSpan]| is_word(&pair[0], "ON") && is_word(&pair[1], "CONFLICT");
    let mut end = tokens.len();
    // A join before it may compare a column named `conflict`.
    while let Some(action) = tokens[..end].windows(2).rposition(is_action)
        && let Some(start) = tokens[..action].windows(2).rposition(is_start)
    {
        let semicolon = TokenWithSpan::new(Token::SemiColon, tokens[start].span);
        tokens.insert(start, semicolon);
        end = start;
    }
    tokens
}
