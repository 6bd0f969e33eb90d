//! Tests of compaction, beside writers, readers and crashes.

mod crashes;
mod readers;
mod selections;

use std::ops::Range;
use std::time::Duration;

use rainstorm_core::connector::{ConnectorContext, Sink, Source, Split};
use rainstorm_core::testing::schema;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Generation, JobId, Result};
use rainstorm_table::commit::log::Entry;
use rainstorm_table::commit::record::Reason;
use rainstorm_table::commit::snapshot::{Edit, Snapshot};
use rainstorm_table::compaction::{Compacted, Policy, Request, run};
use rainstorm_table::options::Options;
use rainstorm_table::table_root::TableRoot;

use crate::FilesystemSource;
use crate::source::testing::read_split;
use crate::testing::{Table, id, last};

/// Long after every file was written.
const LATER: TimestampMs = 1 << 42;

/// Returns a table of each kind of file.
fn tables() -> Vec<Table> {
    let formats: [&[(&str, &str)]; 5] = [
        &[("format", "parquet")],
        &[("format", "csv")],
        &[("format", "csv"), ("csv.header", "true"), ("compression", "gzip")],
        &[("format", "json")],
        &[("format", "json"), ("compression", "zstd")],
    ];
    formats.into_iter().map(|options| Table::new("a INT", options)).collect()
}

fn options(table: &Table) -> Options {
    Options::parse(&table.options.iter().cloned().collect()).unwrap()
}

async fn snapshot_in(table: &Table, context: &ConnectorContext) -> Result<Snapshot> {
    let root = TableRoot::resolve("file:///t", &context.storage)?;
    Snapshot::read(&root, options(table).format).await
}

async fn snapshot(table: &Table) -> Snapshot {
    snapshot_in(table, &table.context()).await.unwrap()
}

async fn compact_in(
    table: &Table,
    context: &ConnectorContext,
    policy: Policy,
) -> Result<Compacted> {
    let (options, schema, clock) = (&options(table), &table.schema, &context.clock);
    let request = Request { options, schema, file_bytes: 1 << 20, span: None, policy, clock };
    run(&mut snapshot_in(table, context).await?, &request).await
}

async fn compact(table: &Table) -> Compacted {
    compact_in(table, &table.context(), Policy::Now).await.unwrap()
}

/// Lets the grace period pass, and deletes what may be deleted then.
async fn sweep(table: &Table) {
    let mut snapshot = snapshot(table).await;
    snapshot.sweep(Duration::ZERO, LATER).await.unwrap();
    snapshot.sweep(Duration::ZERO, LATER).await.unwrap();
}

/// Commits the rows `10 * epoch` and `10 * epoch + 1` at each checkpoint of job `j`.
async fn commit(table: &Table, epochs: Range<u64>) {
    let sink = table.sink();
    for epoch in epochs {
        let rows = numbers(epoch..epoch + 1);
        let ready = table.stage(&sink, &format!("j-1-1-{epoch}"), &[&rows[0], &rows[1]]).await;
        sink.commit(&id("j", 1, epoch, false), &ready).await.unwrap();
    }
}

fn numbers(epochs: Range<u64>) -> Vec<String> {
    epochs.flat_map(|epoch| [10 * epoch, 10 * epoch + 1]).map(|it| it.to_string()).collect()
}

fn source(table: &Table) -> FilesystemSource {
    FilesystemSource::new(&table.source_spec(), &table.context()).unwrap()
}

async fn ranked_splits(table: &Table) -> Vec<Split> {
    let source = source(table);
    let mut splits = source.splits(1).await.unwrap();
    splits.sort_by_cached_key(|split| source.rank(split));
    splits
}

async fn read(table: &Table, splits: &[Split]) -> Vec<String> {
    let (source, mut rows) = (source(table), Vec::new());
    for split in splits {
        rows.extend(read_split(&source, split).await.unwrap());
    }
    rows
}

async fn rows_in_order(table: &Table) -> Vec<String> {
    read(table, &ranked_splits(table).await).await
}

/// Returns the files outside the log and the staging folder, hidden ones included.
fn data_files(table: &Table) -> Vec<String> {
    table.names().into_iter().filter(|name| !name.starts_with('_')).collect()
}

#[tokio::test]
async fn rows_keep_their_order_and_replaced_files_stay_hidden_for_the_grace_period() {
    for table in tables() {
        commit(&table, 1..13).await;
        assert_eq!(compact(&table).await, Compacted { files_before: 12, files_after: 1 });
        assert_eq!(rows_in_order(&table).await, numbers(1..13));
        assert!(snapshot(&table).await.sweep(Duration::from_mins(1), 59_999).await.unwrap());
        let files = data_files(&table);
        let retired = files.iter().filter(|name| name.ends_with(".retired")).count();
        assert_eq!((files.len(), retired), (13, 12), "{files:?}");
        sweep(&table).await;
        assert_eq!(data_files(&table).len(), 1);
        assert_eq!(compact(&table).await, Compacted::default());
    }
}

#[tokio::test]
async fn files_and_rewrites_grow_with_the_logarithm_of_the_commits() {
    let table = Table::csv();
    for tens in 0..25 {
        commit(&table, 10 * tens + 1..10 * tens + 11).await;
        compact_in(&table, &table.context(), Policy::Background).await.unwrap();
    }
    sweep(&table).await;
    let snapshot = snapshot(&table).await;
    let levels: Vec<_> = snapshot.entries().iter().map(Entry::level).collect();
    assert_eq!(levels, [2, 2, 1, 1, 1, 1, 1]);
    assert_eq!(rows_in_order(&table).await, numbers(1..251));
    let files = table.files();
    assert!(files.len() <= 2 * levels.len() + 20, "{:?}", table.names());
    let log = files.iter().filter(|(name, _)| name.starts_with("_commits/0"));
    let named = log.map(|(_, content)| content.matches("part-").count()).sum::<usize>();
    assert!(named < 125, "the log forgets most replaced files, but names {named}");
}

#[tokio::test]
async fn a_log_keeps_version_1_until_it_is_maintained() {
    let table = Table::csv();
    commit(&table, 1..3).await;
    compact(&table).await;
    commit(&table, 3..4).await;
    assert!(snapshot(&table).await.is_new());
    let commits = table.files().into_iter().filter(|(name, _)| name.starts_with("_commits/0"));
    let version =
        |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap()["version"].as_u64();
    let versions: Vec<_> = commits.filter_map(|(_, text)| version(&text)).collect();
    assert_eq!(versions, [1, 1, 1, 3, 3]);
}

#[tokio::test]
async fn a_rollback_removes_rows_from_a_compacted_file() {
    for table in tables() {
        commit(&table, 1..5).await;
        table.append("other", &["7"]).await;
        compact(&table).await;
        commit(&table, 5..8).await;
        compact(&table).await;
        sweep(&table).await;
        table.sink().roll_back(&id("j", 2, 2, false)).await.unwrap();
        assert_eq!(rows_in_order(&table).await, ["10", "11", "20", "21", "7"]);
        table.sink().roll_back(&id("j", 3, 1, false)).await.unwrap();
        assert_eq!(rows_in_order(&table).await, ["10", "11", "7"]);
        sweep(&table).await;
        assert_eq!(data_files(&table).len(), 1);
    }
}

#[tokio::test]
async fn an_overwrite_replaces_just_its_base_after_a_compaction() {
    for table in tables() {
        commit(&table, 1..3).await;
        compact(&table).await;
        commit(&table, 3..4).await;
        let sink = table.overwriting();
        let base = sink.snapshot().await.unwrap().unwrap();
        sink.start(&JobId::new("o"), Generation(1), base, true).await.unwrap();
        commit(&table, 4..6).await;
        compact(&table).await;
        sweep(&table).await;
        let ready = table.stage(&sink, "o-1-1-0", &["7"]).await;
        sink.commit(&last("o", 1), &ready).await.unwrap();
        assert_eq!(rows_in_order(&table).await, ["7", "40", "41", "50", "51"]);
    }
}

#[tokio::test]
async fn an_edit_conflicts_if_its_file_has_left_the_table() {
    let table = Table::csv();
    commit(&table, 1..3).await;
    let mut stale = snapshot(&table).await;
    let first = |it: &Snapshot| Edit::remove(vec![it.entries()[0].name.into()], Reason::Truncate);
    compact(&table).await;
    assert!(!stale.publish(first(&stale), 0).await.unwrap());
    commit(&table, 3..4).await;
    assert!(stale.publish(first(&stale), 0).await.unwrap(), "an append does not conflict");
    assert_eq!(rows_in_order(&table).await, numbers(3..4));
}

#[tokio::test]
async fn a_writer_with_fewer_columns_keeps_those_of_newer_files() {
    let mut table = Table::new("a INT", &[("format", "parquet")]);
    table.append("old", &["1"]).await;
    table.schema = schema("a INT, b INT");
    table.append("new", &["2|3"]).await;
    table.schema = schema("a INT");
    assert_eq!(compact(&table).await.files_before, 2);
    table.schema = schema("a INT, b INT");
    let rows = rows_in_order(&table).await;
    let expected = rainstorm_core::testing::rows_as_text(table.batch(&["1|NULL", "2|3"]).rows());
    assert_eq!(rows, expected);
}

#[tokio::test]
async fn a_definition_with_other_names_does_not_copy_headers_as_rows() {
    let mut table = Table::new("a STRING", &[("format", "csv")]);
    table.append("one", &["1"]).await;
    table.append("two", &["2"]).await;
    table.schema = schema("b STRING");
    assert_eq!(compact(&table).await.files_before, 2);
    table.schema = schema("a STRING");
    assert_eq!(rows_in_order(&table).await, ["1", "2"]);
}

#[tokio::test]
async fn partitions_are_compacted_separately() {
    let mut table = Table::new("a INT, p INT", &[("format", "csv")]);
    table.partition_by = vec![1];
    table.append("one", &["1|1", "2|2"]).await;
    table.append("two", &["3|1", "4|2"]).await;
    let before = table.rows().await;
    assert_eq!(compact(&table).await, Compacted { files_before: 4, files_after: 2 });
    assert_eq!(table.rows().await, before);
}

#[tokio::test]
async fn the_error_for_a_missing_file_names_repair() {
    let table = Table::csv();
    commit(&table, 1..3).await;
    let name = data_files(&table).remove(0);
    std::fs::remove_file(table.directory.path().join("t").join(&name)).unwrap();
    let error = source(&table).splits(1).await.unwrap_err().to_string();
    assert!(error.contains(&name) && error.contains("ALTER TABLE … REPAIR"), "{error}");
    let error = compact_in(&table, &table.context(), Policy::Now).await.unwrap_err().to_string();
    assert!(error.contains("ALTER TABLE … REPAIR"), "{error}");
    assert_eq!(snapshot(&table).await.missing().await.unwrap(), [name]);
}

#[tokio::test]
async fn a_damaged_file_stops_only_the_compaction_of_its_partition() {
    let mut table = Table::new("a INT, p INT", &[("format", "parquet")]);
    table.partition_by = vec![1];
    table.append("one", &["1|1", "2|2"]).await;
    table.append("two", &["3|1", "4|2"]).await;
    let name = data_files(&table).remove(0);
    let path = table.directory.path().join("t").join(&name);
    std::fs::write(&path, vec![0; std::fs::read(&path).unwrap().len()]).unwrap();
    let error = compact_in(&table, &table.context(), Policy::Now).await.unwrap_err().to_string();
    assert!(error.contains(&name), "{error}");
    let snapshot = snapshot(&table).await;
    let folders: Vec<_> = snapshot.entries().iter().map(Entry::folder).collect();
    assert_eq!(folders, ["p=1", "p=2", "p=1"]);
}

#[tokio::test]
async fn the_neighbors_of_an_edited_file_are_merged() {
    let table = Table::csv();
    commit(&table, 1..6).await;
    let name = snapshot(&table).await.entries()[2].name.to_owned();
    std::fs::write(table.directory.path().join("t").join(name), "a\n7\n").unwrap();
    assert_eq!(compact(&table).await, Compacted { files_before: 4, files_after: 2 });
    assert_eq!(
        rows_in_order(&table).await,
        [numbers(1..3), vec!["7".into()], numbers(4..6)].concat()
    );
}
