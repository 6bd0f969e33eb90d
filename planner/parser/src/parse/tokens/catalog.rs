//! Recognizes queries of PostgreSQL's catalog, and removes `pg_catalog` from the names of built-in objects.

use rainstorm_catalog::Relation;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_name, is_word};
use crate::pg_schema::{BARE_FUNCTIONS, INFORMATION_SCHEMA, PG_CATALOG, find_table, is_function};

/// The system tables with the names of tables of the catalog.
const OWN_TABLES: [&str; 4] = [
    "information_schema.schemata",
    "information_schema.tables",
    "information_schema.views",
    "information_schema.columns",
];
const CURRENT_TIME: [&str; 5] =
    ["current_date", "current_time", "current_timestamp", "localtime", "localtimestamp"];

fn is_at(tokens: &[TokenWithSpan], index: usize, wanted: &Token) -> bool {
    tokens.get(index).is_some_and(|token| token.token == *wanted)
}

/// Returns the name of the catalog's table that `schema.name` at a position is.
fn table_at(tokens: &[TokenWithSpan], index: usize) -> Option<&'static str> {
    let (Token::Word(schema), Token::Word(name)) =
        (&tokens[index].token, &tokens.get(index + 2)?.token)
    else {
        return None;
    };
    let is_table =
        is_at(tokens, index + 1, &Token::Period) && !is_at(tokens, index + 3, &Token::LParen);
    is_table.then(|| find_table(&format!("{}.{}", schema.value, name.value)))?.map(Relation::name)
}

/// Returns whether a statement is a query that clients write in PostgreSQL's dialect, whatever that of their
/// session is.
///
/// It is if it names a table of the catalog. On the PostgreSQL port it also is if it has no FROM, and calls a
/// function of the catalog but none that only Rainstorm has. The other ports keep their own tables in
/// `information_schema`.
pub(crate) fn is_catalog_query(tokens: &[TokenWithSpan], is_on_postgres_port: bool) -> bool {
    let is_any =
        |token: &TokenWithSpan, words: &[&str]| words.iter().any(|word| is_word(token, word));
    let first = tokens.iter().find(|token| token.token != Token::LParen);
    if !first.is_some_and(|first| is_any(first, &["SELECT", "WITH"])) {
        return false;
    }
    let (mut names_table, mut has_from, mut has_call, mut has_other) = (false, false, false, false);
    for (index, token) in tokens.iter().enumerate() {
        let Token::Word(word) = &token.token else { continue };
        let before = index.checked_sub(1).map(|before| &tokens[before]);
        let follows = |words: &[&str]| before.is_some_and(|before| is_any(before, words));
        if matches!(word.keyword, Keyword::INSERT | Keyword::UPDATE | Keyword::DELETE) {
            return false;
        }
        names_table |= table_at(tokens, index)
            .is_some_and(|name| is_on_postgres_port || !OWN_TABLES.contains(&name));
        if !is_on_postgres_port {
            continue;
        }
        names_table |= follows(&["FROM", "JOIN"]) && find_table(&word.value).is_some();
        has_from |= word.keyword == Keyword::FROM;
        let (name, is_call) = (word.value.to_lowercase(), is_at(tokens, index + 1, &Token::LParen));
        let is_cast = before.is_some_and(|before| before.token == Token::DoubleColon)
            && name.starts_with("reg");
        let is_bare = BARE_FUNCTIONS.contains(&name.as_str()) && !follows(&["AS"]);
        has_call |= is_cast || is_bare || (is_call && is_function(&name)) || name == PG_CATALOG;
        has_other |= CURRENT_TIME.contains(&name.as_str())
            || (is_call
                && word.keyword == Keyword::NoKeyword
                && (name == "now" || !crate::pg_schema::has_signature(&name)));
    }
    names_table || (has_call && !has_from && !has_other)
}

/// Removes the schema from the names of PostgreSQL's functions, types, operators and default collation. It
/// stays before a table, but not before `table.column`.
pub(in crate::parse) fn without_catalog_schema(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is_schema =
        |token: &TokenWithSpan| is_name(token, PG_CATALOG) || is_name(token, INFORMATION_SCHEMA);
    if !tokens.iter().any(|token| is_schema(token) || is_word(token, "COLLATE")) {
        return tokens;
    }
    let qualifies = |index: usize| {
        tokens.get(index).is_some_and(|token| is_name(token, PG_CATALOG))
            && is_at(&tokens, index + 1, &Token::Period)
    };
    let (mut kept, mut index) = (Vec::with_capacity(tokens.len()), 0);
    while let Some(token) = tokens.get(index) {
        let collation = index + if qualifies(index + 1) { 3 } else { 1 };
        let is_table = table_at(&tokens, index).is_some();
        let is_column = is_table && is_at(&tokens, index + 3, &Token::Period);
        let is_function =
            is_at(&tokens, index + 1, &Token::Period) && is_at(&tokens, index + 3, &Token::LParen);
        let is_unknown_table =
            kept.last().is_some_and(|last| is_word(last, "FROM") || is_word(last, "JOIN"))
                && !is_function;
        if is_word(token, "OPERATOR")
            && qualifies(index + 2)
            && is_at(&tokens, index + 5, &Token::RParen)
        {
            kept.push(tokens[index + 4].clone());
            index += 6;
        } else if is_word(token, "COLLATE")
            && tokens.get(collation).is_some_and(|name| is_name(name, "default"))
        {
            index = collation + 1;
        } else if qualifies(index) && (is_column || !is_table && !is_unknown_table)
            || is_name(token, INFORMATION_SCHEMA) && is_function
        {
            index += 2;
        } else {
            kept.push(token.clone());
            index += 1;
        }
    }
    kept
}
