//! Finds `public.` and `rainstorm.public.` in front of the names of tables.
//!
//! An alias or a ROW column may be named `public` too. So it is a schema only where a table is
//! expected, and in `public.t.column` if the statement has the table `public.t`.

use std::collections::{BTreeMap, BTreeSet};

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_name, is_word};

const DATABASE: &str = "rainstorm";
const SCHEMA: &str = "public";
/// The words, besides FROM, that the name of a table follows.
const BEFORE_TABLE: [&str; 14] = [
    "JOIN",
    "TABLE",
    "VIEW",
    "EXISTS",
    "INTO",
    "OVERWRITE",
    "DESCRIBE",
    "DESC",
    "SUBSCRIBE",
    "COPY",
    "TRUNCATE",
    "UPDATE",
    "ONLY",
    "USING",
];
/// The words after which a comma no longer separates tables.
const AFTER_FROM: [&str; 10] = [
    "RETURNING",
    "CONFLICT",
    "WHERE",
    "BY",
    "HAVING",
    "WINDOW",
    "QUALIFY",
    "LIMIT",
    "OFFSET",
    "FETCH",
];

/// Returns the number of tokens of each qualifier, by the position of its first.
pub(super) fn qualifiers(tokens: &[TokenWithSpan]) -> BTreeMap<usize, usize> {
    if !tokens.iter().any(|token| is_name(token, SCHEMA)) {
        return BTreeMap::new();
    }
    let is_period = |index: usize| tokens.get(index).is_some_and(|it| it.token == Token::Period);
    let is_part = |index: usize, name| is_period(index + 1) && is_name(&tokens[index], name);
    let qualified = |index: usize| {
        let length = if is_part(index, DATABASE) { 4 } else { 2 };
        let is_qualifier = is_part(index + length - 2, SCHEMA) && !is_period(index.wrapping_sub(1));
        match &tokens.get(index + length)?.token {
            Token::Word(name) if is_qualifier => Some((index, length, name.value.to_lowercase())),
            _ => None,
        }
    };
    let places = table_places(tokens);
    let all: Vec<_> = (0..tokens.len()).filter_map(qualified).collect();
    let tables: BTreeSet<_> =
        all.iter().filter(|it| places.contains(&it.0)).map(|it| &it.2).collect();
    let names_table = |(index, length, name): &&(usize, usize, String)| {
        places.contains(index) || (is_period(index + length + 1) && tables.contains(name))
    };
    all.iter().filter(names_table).map(|(index, length, _)| (*index, *length)).collect()
}

/// The part of a statement, within one pair of brackets, that a token is in.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Clause {
    /// FROM belongs to a function here, such as EXTRACT.
    Expression,
    Query,
    From,
}

/// Returns the positions at which the name of a table can begin.
fn table_places(tokens: &[TokenWithSpan]) -> BTreeSet<usize> {
    let (mut places, mut around, mut clause) = (BTreeSet::new(), Vec::new(), Clause::Query);
    for (index, token) in tokens.iter().enumerate() {
        let before = index.checked_sub(1).map(|before| &tokens[before]);
        let is_field = before.is_some_and(|it| it.token == Token::Period);
        let is_any = |words: &[&str]| !is_field && words.iter().any(|word| is_word(token, word));
        let compares = before.is_some_and(|it| is_word(it, "DISTINCT"));
        let leads = match token.token {
            Token::LParen | Token::LBracket => {
                around.push(clause);
                // A join may stand in parentheses.
                let is_join = clause == Clause::From && places.contains(&index);
                clause = if is_join { Clause::From } else { Clause::Expression };
                is_join
            }
            Token::RParen | Token::RBracket => {
                clause = around.pop().unwrap_or(Clause::Query);
                false
            }
            Token::Comma => clause == Clause::From,
            _ if is_any(&["FROM"]) && clause == Clause::Query && !compares => {
                clause = Clause::From;
                true
            }
            _ => {
                let ends_from = is_any(&AFTER_FROM) || token.token == Token::SemiColon;
                if is_any(&["SELECT", "VALUES"]) || (clause == Clause::From && ends_from) {
                    clause = Clause::Query;
                }
                is_any(&BEFORE_TABLE)
            }
        };
        places.extend(leads.then_some(index + 1));
    }
    places
}
