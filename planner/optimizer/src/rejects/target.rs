//! Finds a dead-letter table, and checks that it can take dead letters.

use std::sync::Arc;

use rainstorm_binder::context::QueryContext;
use rainstorm_binder::inspect::{awaits_watermark, describe, overlap};
use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::{DEAD_LETTER_TABLE, SINK_DEAD_LETTER_TABLE};
use rainstorm_core::graph::LetterColumn;
use rainstorm_parser::error::{SqlError, SqlErrorCode, suggest};
use sqlparser::tokenizer::Span;

type Target = Result<Arc<TableDefinition>, SqlError>;

/// Returns the table that the option `key` of `table` names.
pub(super) fn of_option(context: QueryContext<'_>, table: &TableDefinition, key: &str) -> Target {
    let name = table.options.get(key).map_or("", String::as_str);
    let owner = format!("option '{key}' of table '{}'", table.name);
    let mut path = vec![table.name.as_str()];
    let mut next = context.session.table(name);
    while let Some(other) = next.filter(|other| !path[1..].contains(&other.name.as_str())) {
        path.push(&other.name);
        if is_same(table, other) {
            return Err(cycle(&owner, &path));
        }
        let name = other.options.get(DEAD_LETTER_TABLE.key);
        next =
            name.filter(|_| key == DEAD_LETTER_TABLE.key).and_then(|it| context.session.table(it));
    }
    find(context, name, &owner)
}

/// Returns the table that `owner` names for the late or failed rows of a query that reads `reads`.
pub(super) fn unless_read(
    context: QueryContext<'_>,
    name: &str,
    owner: &str,
    reads: &[Arc<TableDefinition>],
) -> Target {
    let target = context.session.table(name);
    let read = target.and_then(|it| Some((reads.iter().find(|read| is_same(read, it))?, it)));
    match read {
        Some((read, target)) => Err(cycle(owner, &[&read.name, &target.name])),
        None => find(context, name, owner),
    }
}

fn is_same(one: &TableDefinition, other: &TableDefinition) -> bool {
    one.name == other.name || overlap(one, other)
}

fn cycle(owner: &str, path: &[&str]) -> SqlError {
    let path = path.join("' -> '");
    invalid(format!("{owner} forms a cycle: the rows return to where they came from ('{path}')"))
        .with_help("name a table that is stored elsewhere")
}

/// Returns a dead-letter table as it is written. `owner` is the option or setting that names it.
fn find(context: QueryContext<'_>, name: &str, owner: &str) -> Target {
    let Some(table) = context.session.table(name) else {
        let message = format!("{owner} names '{name}', but there is no such table");
        let suggestion = suggest(name, context.session.relation_names());
        let error = SqlError::at(SqlErrorCode::UnknownTable, Span::empty(), message);
        return Err(error.with_suggestion(suggestion));
    };
    let table = table.seen_with(context.semantics());
    check(&table).map_err(|problem| {
        invalid(format!("{owner} names '{name}', which cannot be a dead-letter table: {problem}"))
    })?;
    Ok(table)
}

fn check(table: &TableDefinition) -> Result<(), String> {
    if describe(table).is_ok_and(|info| info.sink.is_none()) {
        return Err(format!("connector '{}' is read-only", table.connector));
    }
    if table.lines().is_some() {
        return Err("it is a changelog".to_owned());
    }
    if table.for_insert() != *table {
        return Err("it has a metadata column that is not VIRTUAL".to_owned());
    }
    if awaits_watermark(table) {
        return Err("its partitions are committed by a watermark".to_owned());
    }
    if table.options.contains_key(SINK_DEAD_LETTER_TABLE.key) {
        return Err(format!("it has a '{}' itself", SINK_DEAD_LETTER_TABLE.key));
    }
    table.physical_schema().fields().iter().try_for_each(|field| LetterColumn::of(field).map(drop))
}

fn invalid(message: String) -> SqlError {
    SqlError::at(SqlErrorCode::InvalidOption, Span::empty(), message)
}
