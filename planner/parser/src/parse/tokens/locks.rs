//! Gives the clauses that lock rows the form that sqlparser knows.
//!
//! `FOR NO KEY UPDATE` and `FOR KEY SHARE` take the same locks as the others. A clause before LIMIT moves to
//! the end of its query.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::is_word;

pub(super) fn rewrite(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut start = 0;
    while let Some(found) = tokens[start..].iter().position(|token| is_word(token, "FOR")) {
        start += found;
        for modifier in [&["NO", "KEY", "UPDATE"][..], &["KEY", "SHARE"]] {
            if begins_with(&tokens[start + 1..], modifier) {
                tokens.drain(start + 1..start + modifier.len());
            }
        }
        if let Some((clause, query)) = clause_before_limit(&tokens[start..]) {
            tokens[start..start + query].rotate_left(clause);
        }
        start += 1;
    }
    tokens
}

fn begins_with(tokens: &[TokenWithSpan], words: &[&str]) -> bool {
    tokens.len() >= words.len()
        && tokens.iter().zip(words).all(|(token, word)| is_word(token, word))
}

/// Returns the number of tokens in a clause that LIMIT, OFFSET or FETCH follows, and in the rest of its query.
fn clause_before_limit(tokens: &[TokenWithSpan]) -> Option<(usize, usize)> {
    let length_of = |start: usize, forms: &[&[&str]]| {
        forms.iter().find(|words| begins_with(&tokens[start..], words)).map(|words| words.len())
    };
    let mut clause = length_of(0, &[&["FOR", "UPDATE"], &["FOR", "SHARE"]])?;
    if tokens.len() > clause + 1 && is_word(&tokens[clause], "OF") {
        clause += 2;
    }
    clause += length_of(clause, &[&["NOWAIT"], &["SKIP", "LOCKED"]]).unwrap_or(0);
    length_of(clause, &[&["LIMIT"], &["OFFSET"], &["FETCH"]])?;
    let mut depth = 0;
    let end = tokens.iter().position(|token| {
        depth += i32::from(token.token == Token::LParen) - i32::from(token.token == Token::RParen);
        depth < 0 || matches!(token.token, Token::SemiColon | Token::EOF)
    });
    Some((clause, end.unwrap_or(tokens.len())))
}
