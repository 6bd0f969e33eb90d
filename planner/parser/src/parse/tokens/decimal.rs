//! Finds DECIMAL without a precision. A parsed type does not show how it was written.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::is_word;

/// The words that may stand between a parenthesis or a comma and a column.
const BEFORE_COLUMN: &[&str] = &["SELECT", "DISTINCT", "ALL", "NOT", "CASE", "INTERVAL"];

/// Returns whether a statement names the type DECIMAL without a precision. Its names are not
/// reserved, so a column may have one of them too.
pub fn has_bare_decimal(tokens: &[TokenWithSpan]) -> bool {
    (0..tokens.len()).any(|at| {
        is_any(&tokens[at], &["DECIMAL", "DEC", "NUMERIC"])
            && match tokens.get(at + 1).map(|next| &next.token) {
                Some(Token::LParen) => false,
                Some(Token::SingleQuotedString(_)) => true,
                _ => expects_type(&tokens[..at]),
            }
    })
}

fn is_any(token: &TokenWithSpan, words: &[&str]) -> bool {
    words.iter().any(|word| is_word(token, word))
}

/// Returns whether a type follows these tokens.
fn expects_type(before: &[TokenWithSpan]) -> bool {
    match before {
        [.., last] if last.token == Token::DoubleColon => true,
        [.., last] if is_any(last, &["RETURNS", "RETURNING"]) => true,
        [.., last] if is_word(last, "AS") => is_in_cast(before),
        [.., name, last] if last.token == Token::Lt => is_any(name, &["ARRAY", "MAP"]),
        [.., name, open, _, last] if last.token == Token::Comma => {
            is_word(name, "MAP") && open.token == Token::Lt
        }
        // The definition of a column, a field or a parameter.
        [.., start, name] if matches!(name.token, Token::Word(_)) => {
            let begins = matches!(start.token, Token::LParen | Token::Comma | Token::Lt)
                || is_any(start, &["ADD", "COLUMN"]);
            begins
                && !is_any(name, BEFORE_COLUMN)
                && (is_any(&before[0], &["CREATE", "ALTER"]) || is_in_cast(before))
        }
        _ => false,
    }
}

/// Returns whether the innermost open parenthesis is that of a cast.
fn is_in_cast(before: &[TokenWithSpan]) -> bool {
    let mut depth = 0;
    let open = before.iter().rposition(|token| {
        depth += i32::from(token.token == Token::RParen) - i32::from(token.token == Token::LParen);
        depth < 0
    });
    let name = open.and_then(|open| before[..open].last());
    name.is_some_and(|name| is_any(name, &["CAST", "TRY_CAST", "SAFE_CAST"]))
}
