//! Splits a DROP or a TRUNCATE of several objects into one statement for each.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::is_word;

/// The words that may precede the names, and those that may follow them.
const BEFORE: [&str; 12] = [
    "ONLY",
    "SEQUENCE",
    "TYPE",
    "TEMPORARY",
    "MATERIALIZED",
    "TABLE",
    "VIEW",
    "INDEX",
    "SCHEMA",
    "ROLE",
    "IF",
    "EXISTS",
];
const AFTER: [&str; 6] = ["RESTART", "CONTINUE", "IDENTITY", "CASCADE", "RESTRICT", "PURGE"];

pub(in crate::parse) fn for_each_object(tokens: Vec<TokenWithSpan>) -> Vec<Vec<TokenWithSpan>> {
    let is_among =
        |words: &[&str], token: &TokenWithSpan| words.iter().any(|it| is_word(token, it));
    if !tokens.first().is_some_and(|first| is_among(&["DROP", "TRUNCATE"], first)) {
        return vec![tokens];
    }
    let start = 1 + tokens[1..].iter().take_while(|token| is_among(&BEFORE, token)).count();
    let (before, rest) = tokens.split_at(start);
    let end = rest.len() - rest.iter().rev().take_while(|token| is_among(&AFTER, token)).count();
    let (list, after) = rest.split_at(end);
    let names = list.split(|token| token.token == Token::Comma);
    let is_name = |name: &[TokenWithSpan]| {
        name.len() % 2 == 1 && name.iter().skip(1).step_by(2).all(|it| it.token == Token::Period)
    };
    if !names.clone().all(is_name) {
        return vec![tokens];
    }
    names.map(|name| [before, name, after].concat()).collect()
}
