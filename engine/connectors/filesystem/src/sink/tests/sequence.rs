//! Tests of the sequence column of upsert tables.

use std::sync::Arc;

use rainstorm_core::connector::{ConnectorContext, Sink};
use rainstorm_core::time::SimulatedClock;

use crate::testing::{Table, last};
use rainstorm_core::testing::schema;

const UPSERTS: [(&str, &str); 2] = [("format", "parquet"), ("changelog.mode", "upsert")];

async fn append_at(table: &Table, now_ms: i64, job: &str, rows: &[&str]) {
    let clock = Arc::new(SimulatedClock::new(now_ms));
    let sink = table.sink_in(&ConnectorContext { clock, ..table.context() }, 1, false);
    let ready = table.stage(&sink, &format!("{job}-1-1-0"), rows).await;
    sink.commit(&last(job, 1), &ready).await.unwrap();
}

/// Reads the files as a plain table with these columns.
async fn lines(mut table: Table, columns: &str) -> Vec<String> {
    table.options.retain(|(key, _)| key != "changelog.mode");
    Table { schema: schema(columns), ..table }.rows().await
}

#[tokio::test]
async fn the_sequence_grows_even_if_the_clock_goes_back() {
    let table = Table::new("op STRING, k INT", &UPSERTS);
    append_at(&table, 5, "a", &["+I|1", "+I|2"]).await;
    append_at(&table, 1, "b", &["+I|3"]).await;
    append_at(&table, 9, "c", &["+I|4"]).await;
    let expected = ["1|5001", "2|5002", "3|5003", "4|9001"];
    assert_eq!(lines(table, "k INT, _sequence BIGINT").await, expected);
}

#[tokio::test]
async fn a_column_of_the_table_keeps_its_name() {
    let table = Table::new("op STRING, _sequence INT", &UPSERTS);
    append_at(&table, 0, "a", &["+I|7"]).await;
    assert_eq!(lines(table, "_sequence INT, _sequence_ BIGINT").await, ["7|1"]);
}

#[tokio::test]
async fn files_without_a_sequence_are_not_joined_by_files_with_one() {
    let mut table = Table::new("op STRING, k INT", &UPSERTS[..1]);
    table.append("old", &["+I|1"]).await;
    table.options.push(("changelog.mode".to_owned(), "upsert".to_owned()));
    table.append("new", &["+I|2"]).await;
    let has_sequence =
        |(name, content): &(String, String)| (name.clone() + content).contains("_sequence");
    assert!(!table.files().iter().any(has_sequence));
}
