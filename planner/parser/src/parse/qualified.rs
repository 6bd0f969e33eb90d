//! Handles the names of a statement that have a schema other than `public`.

use std::collections::BTreeSet;

use sqlparser::ast::Ident;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::error::{SqlError, unsupported};
use crate::parse::names::{Place, each_name, joined};
use crate::syntax::{Statement, TableCommand};

/// Joins the parts of each table's name. If columns are named as `schema.table.column`, it returns the
/// tokens without those schemas, to be parsed again. `inner` has its [`inner_names`].
///
/// # Errors
/// If such a column could then mean one of another table.
pub(super) fn join_names(
    statement: &mut Statement,
    tokens: &[TokenWithSpan],
    inner: &BTreeSet<String>,
) -> Result<Option<Vec<TokenWithSpan>>, SqlError> {
    if tokens.iter().all(|token| token.token != Token::Period) {
        return Ok(None);
    }
    let mut tables = Vec::new();
    each_name(statement, &mut |name, place| tables.push((name.clone(), place)));
    // COMMENT ON COLUMN names its table only before the column.
    if matches!(statement, Statement::Table(it) if matches!(**it, TableCommand::Comment { .. })) {
        return Ok(None);
    }
    check_distinct(&tables, inner)?;
    let is_table = |name: Ident| {
        name.value.contains('.')
            && tables.iter().any(|(it, _)| it.value.eq_ignore_ascii_case(&name.value))
    };
    let (mut kept, mut index) = (Vec::with_capacity(tokens.len()), 0);
    while index < tokens.len() {
        let parts = parts_at(tokens, index);
        let length = [2, 3].into_iter().find(|length| {
            let is_column =
                tokens.get(index + 2 * length - 1).is_some_and(|it| it.token == Token::Period);
            is_column && parts.get(..*length).and_then(joined).is_some_and(is_table)
        });
        let end = index + (2 * parts.len()).max(2) - 1;
        kept.extend_from_slice(&tokens[index + length.map_or(0, |it| 2 * it - 2)..end]);
        index = end;
    }
    Ok((kept.len() < tokens.len()).then_some(kept))
}

/// Returns the names, in lower case, that stand between two periods, as a table does before its column.
pub(super) fn inner_names(tokens: &[TokenWithSpan]) -> BTreeSet<String> {
    let name = |three: &[TokenWithSpan]| match [0, 1, 2].map(|index| &three[index].token) {
        [Token::Period, Token::Word(name), Token::Period] => Some(name.value.to_lowercase()),
        _ => None,
    };
    tokens.windows(3).filter_map(name).collect()
}

fn check_distinct(tables: &[(Ident, Place)], inner: &BTreeSet<String>) -> Result<(), SqlError> {
    let is_qualifier = |place: Place| {
        !matches!(place, Place::Read { is_qualifier: false, .. } | Place::New { .. })
    };
    let names = tables.iter().filter(|(_, place)| is_qualifier(*place));
    let names: Vec<_> = names.map(|(name, _)| (name.value.to_lowercase(), name.span)).collect();
    for (name, span) in names.iter().filter(|(name, _)| inner.contains(last_part(name))) {
        let short = last_part(name);
        if names.iter().any(|(other, _)| other != name && last_part(other) == short) {
            let message = format!(
                "telling two tables named '{short}' apart by their schemas is not supported"
            );
            return Err(unsupported(*span, message).with_help("give them aliases"));
        }
    }
    Ok(())
}

/// Returns the parts of the dotted name that begins at a position.
fn parts_at(tokens: &[TokenWithSpan], start: usize) -> Vec<Ident> {
    let mut parts = Vec::new();
    for pair in tokens[start..].chunks(2) {
        let Token::Word(word) = &pair[0].token else { break };
        parts.push(Ident::new(&word.value));
        if pair.last().is_some_and(|next| next.token != Token::Period) {
            break;
        }
    }
    parts
}

fn last_part(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(_, last)| last)
}
