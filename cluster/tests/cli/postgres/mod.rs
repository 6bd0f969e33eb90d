//! The PostgreSQL protocol, through a driver and through raw messages.

mod bad_input;
mod constraints;
mod copy;
mod definitions;
mod dialect;
mod failover;
mod fuzz;
mod implicit_transactions;
mod indexes;
mod intervals;
mod isolation;
mod lookups;
mod migrations;
mod oracle;
mod parameters;
mod queries;
mod raw;
mod removed_tables;
mod row_locks;
mod schemas;
mod server;
mod statements;
mod statistics;
mod tools;
mod transactions;
mod unbounded;
mod unique;
mod values;

/// An unbounded table whose `n` counts from 1.
const TICKS: &str = "CREATE TEMPORARY TABLE ticks (n BIGINT) WITH ('connector' = 'values',
  'bounded' = 'false', 'rows' = '{\"n\": 1}\n\n{\"n\": 2}\n\n{\"n\": 3}')";
/// A bounded query that returns its first row and then waits for an hour.
const SLOW: &str = "CREATE TEMPORARY TABLE slow (n BIGINT) WITH ('connector' = 'values',
  'stays-open-ms' = '3600000', 'rows' = '{\"n\": 1}');
SET 'execution.runtime-mode' = 'streaming'; SELECT n FROM slow";

/// Returns the definition of a table in SDFS.
fn stored(name: &str, columns: &str) -> String {
    format!(
        "CREATE TABLE {name} ({columns})
         WITH ('connector' = 'filesystem', 'path' = 'sdfs:///{name}', 'format' = 'parquet')"
    )
}
