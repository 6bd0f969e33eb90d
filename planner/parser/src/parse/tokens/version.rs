//! Rewrites `table [FOR] VERSION AS OF value` to `table AT(value)`. There, sqlparser also accepts a
//! string, and the clause is not taken for the AS OF of a whole query.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_word, word};

pub(in crate::parse) fn rewrite_versions(tokens: &mut Vec<TokenWithSpan>) {
    for at in (3..tokens.len().saturating_sub(3)).rev() {
        let is = |index: usize, wanted| is_word(&tokens[index], wanted);
        if !(is(at, "VERSION") && is(at + 1, "AS") && is(at + 2, "OF")) {
            continue;
        }
        let start = at - usize::from(is(at - 1, "FOR"));
        let follows_table = matches!(tokens[start - 1].token, Token::Word(_))
            && (matches!(tokens[start - 2].token, Token::Period | Token::Comma)
                || is(start - 2, "FROM")
                || is(start - 2, "JOIN"));
        if follows_table {
            let TokenWithSpan { token, span } = tokens[at + 3].clone();
            let call = [word("AT"), Token::LParen, token, Token::RParen];
            tokens.splice(start..at + 4, call.map(|token| TokenWithSpan::new(token, span)));
        }
    }
}
