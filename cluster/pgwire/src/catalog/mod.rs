//! Answers queries of `pg_catalog` and `information_schema`, with which clients discover tables.
//!
//! Clients write these queries in PostgreSQL's own dialect, so they do not go to the planner. They
//! run here, on a snapshot of the session's definitions, and can reach nothing else.
//!
//! - `snapshot`: reads `objects` from `rainstorm.relations`, and `roles` and `privileges` with SHOW
//! - `dump`: what `pg_dump` sees of them
//! - `tables`, `empty_tables`, `rows`: the columns and the rows of the catalog's tables
//! - `functions`: PostgreSQL's functions, and `types` its types
//! - `query`: evaluates a query; `datum` has its values, and `context` its limits
//! - `session_values`: lends some of the functions to ordinary statements

mod context;
mod datum;
mod dump;
mod dump_sql;
mod empty_tables;
mod error;
mod functions;
mod objects;
mod privileges;
mod query;
mod roles;
mod rows;
mod session_values;
mod snapshot;
mod tables;
mod types;

use arrow::array::RecordBatch;
use rainstorm_core::time::Zone;
use rainstorm_planner::prepared::{StatementText, Value};
use rainstorm_sql_service::planning_threads;
use rainstorm_sql_service::service::error::Result;
use rainstorm_sql_service::service::rows::{Columns, Execution};
use rainstorm_sql_service::service::session::Session;
use rainstorm_sql_service::sql_state;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use self::context::{Assignment, Context, Effects};
pub(super) use self::dump::check_unbounded_copy;
use self::objects::{INFORMATION_SCHEMA, PG_CATALOG};
pub(super) use self::session_values::with_session_values;
use super::settings::Settings;

/// Returns whether a statement is a query of the catalog.
///
/// It is if it names one of the catalog's schemas or tables, or if it has no FROM and calls a
/// function that only the catalog has, but none that the catalog lacks.
pub(super) fn answers(sql: &StatementText) -> bool {
    if !sql.is_query() {
        return false;
    }
    let tokens: Vec<_> = sql.tokens().collect();
    let (mut has_from, mut has_call, mut has_other) = (false, false, false);
    for (index, token) in tokens.iter().enumerate() {
        let Token::Word(word) = token else { continue };
        let is = |name: &str| word.value.eq_ignore_ascii_case(name);
        let (before, after) = (index.wrapping_sub(1), tokens.get(index + 1).copied());
        if tokens.get(before) == Some(&&Token::Period) {
            continue;
        }
        let is_schema = after == Some(&Token::Period) && (is(PG_CATALOG) || is(INFORMATION_SCHEMA));
        let is_table = matches!(sql.keyword(before), Keyword::FROM | Keyword::JOIN)
            && tables::all().any(|table| table.schema == PG_CATALOG && is(table.name));
        if is_schema || is_table {
            return true;
        }
        has_from |= word.keyword == Keyword::FROM;
        has_call |= !has_from
            && sql.keyword(before) != Keyword::AS
            && functions::is_exclusive(&word.value, after == Some(&Token::LParen));
        has_other |= functions::is_only_in_planner(word, after == Some(&Token::LParen));
    }
    has_call && !has_from && !has_other && sql.keyword(0) == Keyword::SELECT
}

/// Returns the numbers of the parameters that a query casts to `oid[]`. All others are text.
pub(super) fn oid_arrays(sql: &StatementText) -> Vec<usize> {
    let tokens: Vec<_> = sql.tokens().collect();
    let number = |cast: &[&Token]| match cast {
        [Token::Placeholder(name), Token::DoubleColon, to, Token::LBracket]
            if tables::is_name(to, "oid") =>
        {
            name.strip_prefix('$')?.parse().ok()
        }
        _ => None,
    };
    tokens.windows(4).filter_map(number).collect()
}

/// Returns the columns of a query for which [`answers`] holds.
pub(super) async fn describe(
    sql: &StatementText,
    values: &[Value],
    session: &mut Session,
    settings: &Settings,
) -> Result<Columns> {
    evaluate(sql, values, session, settings, query::describe).await.map(|it| columns_of(&it.0))
}

/// Runs a query for which [`answers`] holds. The caller makes the assignments.
pub(super) async fn execute(
    sql: &StatementText,
    values: &[Value],
    session: &mut Session,
    settings: &Settings,
) -> Result<(Execution, Vec<Assignment>)> {
    let (rows, Effects { assignments, terminations, warnings }) =
        evaluate(sql, values, session, settings, query::run).await?;
    for id in terminations {
        let statement = format!("TERMINATE SESSION {id}");
        match Box::pin(snapshot::rows_of(session, &statement, |_, _| Some(()))).await {
            // A session that has ended meanwhile needs no termination.
            Err(error) if error.state != sql_state::UNDEFINED_OBJECT => return Err(error),
            _ => {}
        }
    }
    Ok((Execution::of_rows(columns_of(&rows), rows).after_warnings(warnings), assignments))
}

/// Returns the result of a query, with its effects.
async fn evaluate(
    sql: &StatementText,
    values: &[Value],
    session: &mut Session,
    settings: &Settings,
    action: fn(&str, &Context) -> Result<RecordBatch>,
) -> Result<(RecordBatch, Effects)> {
    let (snapshot, warnings) = Box::pin(snapshot::read(sql, values, session, settings)).await?;
    let (text, values) = (sql.text().to_owned(), values.to_vec());
    planning_threads::on_thread(move || {
        let context = Context::new(snapshot, values);
        context.effects.borrow_mut().warnings = warnings;
        Ok((action(&text, &context)?, context.effects.take()))
    })
    .await?
}

fn columns_of(rows: &RecordBatch) -> Columns {
    Columns { schema: rows.schema(), zone: Zone::UTC, is_bounded: true }
}
