//! The system tables in the schemas `rainstorm` and `information_schema`.
//!
//! They exist in every session and are not listed among the user's tables.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use arrow::datatypes::IntervalMonthDayNano;
use rainstorm_catalog::{Catalog, Column, ColumnKind, TableDefinition};
use rainstorm_core::Opaque;
use rainstorm_parser::parse::{interval, parse_declared};
use sqlparser::ast::{BinaryOperator, Expr, Ident};
use sqlparser::dialect::GenericDialect;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Span, Token};

const LOGS: &str = "rainstorm.logs";
const SESSIONS: &str = "rainstorm.sessions";

/// The tables whose rows the cluster supplies when a query runs.
const OF_CLUSTER: [(&str, &str); 15] = [
    (LOGS, "ts TIMESTAMP(3), node STRING, level STRING, target STRING, job_id STRING, operator STRING,
         subtask INT, attempt INT, message STRING, fields MAP<STRING, STRING>"),
    ("rainstorm.members", "name STRING, state STRING, roles STRING, slots INT, rtt_ms DOUBLE, since TIMESTAMP(3),
         address STRING, incarnation BIGINT, uuid STRING, version STRING, zone STRING, admin_state STRING,
         clock_skew_ms BIGINT, pool STRING"),
    ("rainstorm.jobs", "job_id STRING, name STRING, state STRING, started TIMESTAMP(3), ended TIMESTAMP(3),
         rows_in BIGINT, rows_out BIGINT, checkpoint BIGINT, parallelism INT, generation BIGINT,
         attempt INT, restarts INT, error STRING"),
    ("rainstorm.tasks", "job_id STRING, stage INT, subtask INT, attempt INT, node STRING, operators STRING,
         rows_in BIGINT, rows_out BIGINT, busy_ms DOUBLE, idle_ms DOUBLE, back_pressured_ms DOUBLE"),
    ("rainstorm.operators", "job_id STRING, stage INT, ordinal INT, operator STRING, subtask INT, node STRING,
         rows_in BIGINT, rows_out BIGINT, batches_in BIGINT, batches_out BIGINT, bytes_in BIGINT,
         bytes_out BIGINT, busy_ms DOUBLE, late_rows BIGINT, state_bytes BIGINT,
         watermark TIMESTAMP(3), lag_ms BIGINT, spilled_bytes BIGINT"),
    ("rainstorm.sources", "job_id STRING, source STRING, rows_read BIGINT, rows_accepted BIGINT,
         rows_rejected BIGINT, lag_records BIGINT, retained_bytes BIGINT"),
    ("rainstorm.checkpoints", "job_id STRING, epoch BIGINT, state STRING, triggered TIMESTAMP(3), duration_ms BIGINT,
         alignment_ms BIGINT, state_bytes BIGINT, written_bytes BIGINT, error STRING"),
    ("rainstorm.files", "path STRING, size BIGINT, modified TIMESTAMP(3), etag STRING"),
    ("rainstorm.dropped_tables", "name STRING, owner STRING, dropped TIMESTAMP(3), expires TIMESTAMP(3), size BIGINT,
         path STRING, kept_by STRING"),
    ("rainstorm.chunks", "node STRING, hash STRING, size BIGINT"),
    ("rainstorm.metrics", "node STRING, name STRING, kind STRING, labels MAP<STRING, STRING>, value DOUBLE"),
    ("rainstorm.materialized_views", "name STRING, state STRING, freshness_ms BIGINT, lag_ms BIGINT,
         refreshed TIMESTAMP(3), checkpoint BIGINT, job_id STRING, error STRING,
         settings MAP<STRING, STRING>, build_rows_read BIGINT, build_rows_expected BIGINT, \
         error_count BIGINT"),
    ("rainstorm.view_indexes", "relation STRING, columns ARRAY<STRING>, stored_bytes BIGINT, views ARRAY<STRING>"),
    ("rainstorm.pipelines", "name STRING, kind STRING, state STRING, error STRING, last_error STRING,
         last_error_at TIMESTAMP(3), warnings ARRAY<ROW(ts TIMESTAMP(3), message STRING)>,
         verify_result STRING, verified_at TIMESTAMP(3), compared_rows BIGINT, differing_rows BIGINT"),
    (SESSIONS, "session_id INT, user_name STRING, protocol STRING, started TIMESTAMP(3), state STRING,
         since TIMESTAMP(3), statement STRING, lock_mode STRING, lock_table STRING, blocked_by INT"),
];

/// The tables whose rows the session supplies when a query is planned.
const OF_SESSION: [(&str, &str); 7] = [
    (
        "rainstorm.relations",
        "schema_name STRING, name STRING, kind STRING, is_temporary BOOLEAN, comment STRING,
         definition STRING, primary_key ARRAY<STRING>,
         columns ARRAY<ROW(name STRING, arrow_type STRING, is_nullable BOOLEAN, comment STRING)>,
         connector STRING, depends_on ARRAY<STRING>, column_defaults ARRAY<STRING>,
         column_types ARRAY<STRING>, owner STRING, column_identities ARRAY<STRING>,
         checks ARRAY<ROW(name STRING, definition STRING)>,
         indexes ARRAY<ROW(name STRING, columns ARRAY<STRING>)>, is_managed BOOLEAN, source STRING",
    ),
    ("rainstorm.settings", "key STRING, value STRING, description STRING"),
    ("rainstorm.functions", "name STRING, kind STRING"),
    ("information_schema.schemata", "catalog_name STRING, schema_name STRING"),
    (
        "information_schema.tables",
        "table_catalog STRING, table_schema STRING, table_name STRING, table_type STRING",
    ),
    (
        "information_schema.views",
        "table_catalog STRING, table_schema STRING, table_name STRING, view_definition STRING",
    ),
    (
        "information_schema.columns",
        "table_catalog STRING, table_schema STRING, table_name STRING, column_name STRING,
         ordinal_position INT, is_nullable STRING, data_type STRING",
    ),
];

/// Returns the catalog of all system tables.
pub fn system_tables() -> &'static Catalog {
    static TABLES: LazyLock<Catalog> = LazyLock::new(|| {
        let of_cluster = OF_CLUSTER.map(|(name, columns)| {
            let table =
                table(name, columns, "system", ("table", name.trim_start_matches("rainstorm.")));
            // No line of a bounded log is late, however old an imported line is.
            let watermark =
                (name == LOGS).then(|| delayed(IntervalMonthDayNano::new(0, 36_500, 0)));
            TableDefinition { watermark, ..table }
        });
        let of_session =
            OF_SESSION.map(|(name, columns)| table(name, columns, "values", ("rows", "")));
        let mut tables = Catalog::default();
        for table in of_cluster.into_iter().chain(of_session) {
            tables.put_table(table);
        }
        tables
    });
    &TABLES
}

/// Returns the unbounded form of `rainstorm.logs`, or `None` for any other table.
pub(crate) fn followed(table: &TableDefinition) -> Option<Arc<TableDefinition>> {
    (table.name == LOGS && table.is_system()).then(|| {
        // Its reader supplies the watermark, which lags the clock by this delay.
        let watermark = Some(delayed(IntervalMonthDayNano::new(0, 0, 10_000_000_000)));
        let mut table = TableDefinition { watermark, ..table.clone() };
        table.options.insert("follow".to_owned(), "true".to_owned());
        Arc::new(table)
    })
}

/// Returns whether a table describes the cluster or the session. Such a table prefers the batch engine,
/// which needs no job and no worker.
pub fn is_built_in_table(table: &TableDefinition) -> bool {
    table.is_system() || system_tables().exact_table(&table.name).is_some()
}

/// Returns whether a table is `rainstorm.sessions`, in which every user sees its own sessions.
pub(crate) fn lists_sessions(table: &TableDefinition) -> bool {
    table.name == SESSIONS
}

fn delayed(by: IntervalMonthDayNano) -> (String, Opaque<Expr>) {
    let left = Box::new(Expr::Identifier(Ident::new("ts")));
    let right = Box::new(interval::of_parts(by, Span::empty()));
    ("ts".to_owned(), Expr::BinaryOp { left, op: BinaryOperator::Minus, right }.into())
}

fn table(
    name: &str,
    columns: &str,
    connector: &str,
    (key, value): (&str, &str),
) -> TableDefinition {
    TableDefinition {
        name: name.to_owned(),
        columns: parse_columns(columns).expect("tests read each table"),
        connector: connector.to_owned(),
        options: BTreeMap::from([(key.to_owned(), value.to_owned())]),
        ..TableDefinition::default()
    }
}

fn parse_columns(text: &str) -> Option<Vec<Column>> {
    let mut parser = Parser::new(&GenericDialect).try_with_sql(text).ok()?;
    let mut columns = Vec::new();
    while columns.is_empty() || parser.consume_token(&Token::Comma) {
        let name = parser.parse_identifier().ok()?.value;
        let (data_type, sql_type) = parse_declared(&mut parser).ok()?;
        let kind = ColumnKind::Physical;
        columns.push(Column { name, data_type, sql_type, nullable: true, kind, comment: None });
    }
    Some(columns)
}
