//! Rewrites `VALUES 1, 2` to `VALUES (1), (2)`.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::is_word;

/// The words that end a list of rows.
const ENDS: &[&str] =
    &["EXCEPT", "FETCH", "INTERSECT", "LIMIT", "OFFSET", "ORDER", "RETURNING", "UNION"];

/// Puts each bare value after VALUES in parentheses. Returns `None` if there is none.
///
/// `values` may also be a column, so this is only for a statement that does not parse as it is.
pub(in crate::parse) fn with_parenthesized_values(
    tokens: &[TokenWithSpan],
) -> Option<Vec<TokenWithSpan>> {
    let mut wrapped = Vec::with_capacity(tokens.len());
    // The nesting depth, and the depths of the lists that are open.
    let (mut depth, mut lists) = (0_usize, Vec::new());
    for (index, token) in tokens.iter().enumerate() {
        let beside = |added: Token| TokenWithSpan::new(added, token.span);
        let is_in_list = lists.last() == Some(&depth);
        let ends = matches!(token.token, Token::RParen | Token::SemiColon)
            || ENDS.iter().any(|word| is_word(token, word));
        if is_in_list && ends {
            lists.pop();
            wrapped.push(beside(Token::RParen));
        }
        match token.token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
            _ => {}
        }
        if is_in_list && token.token == Token::Comma {
            wrapped.extend([beside(Token::RParen), token.clone(), beside(Token::LParen)]);
            continue;
        }
        wrapped.push(token.clone());
        let is_bare = |next: &TokenWithSpan| next.token != Token::LParen && !is_word(next, "ROW");
        if is_word(token, "VALUES") && tokens.get(index + 1).is_some_and(is_bare) {
            lists.push(depth);
            wrapped.push(beside(Token::LParen));
        }
    }
    let end = tokens.last()?.span;
    wrapped.extend(lists.iter().map(|_| TokenWithSpan::new(Token::RParen, end)));
    (wrapped.len() > tokens.len()).then_some(wrapped)
}
