//! Tests that compact tables by key and compare them with a map.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use proptest::prelude::*;
use rainstorm_core::connector::maintenance::RetainedCheckpoints;
use rainstorm_core::connector::{Divisible, Sink, Source, Split, SplitState};
use rainstorm_core::graph::{ChangelogMode, SinkSpec, SinkTarget, SourceSpec};
use rainstorm_core::testing::{rows_as_text, schema};
use rainstorm_core::{Epoch, Error, JobId, OperatorId};
use rainstorm_table::commit::snapshot::Snapshot;
use rainstorm_table::compaction::keyed::input::Inputs;
use rainstorm_table::compaction::keyed::merge::{Keys, checked};
use rainstorm_table::compaction::keyed::sort::last_changes;
use rainstorm_table::compaction::keyed::{KeyedRequest, KeyedTable};
use rainstorm_table::compaction::{Policy, Request, run};
use rainstorm_table::retained_checkpoints::WriterCheckpoints;
use rainstorm_table::table_root::TableRoot;

use crate::FilesystemSource;
use crate::source::testing::read_split;
use crate::testing::{Table, id};

const COLUMNS: &str = "op STRING, k INT, v STRING";
const NOW: KeyedRequest = KeyedRequest { file_bytes: 1 << 20, grace: Duration::ZERO, is_now: true };

/// A key, and its new value or `None` for a deletion.
type Change = (i32, Option<u8>);

fn upserts(format: &str) -> Table {
    let table = Table::new(COLUMNS, &[("format", format), ("changelog.mode", "upsert")]);
    Table { primary_key: vec![1], ..table }
}

fn keyed(table: &Table) -> Option<KeyedTable> {
    let target = SinkTarget::Connector {
        connector: "filesystem".to_owned(),
        options: table.options.iter().cloned().collect(),
        overwrite: false,
        partition_by: table.partition_by.clone(),
        primary_key: table.primary_key.clone(),
    };
    let spec = SinkSpec {
        id: OperatorId(1),
        table: "t".to_owned(),
        target,
        schema: Arc::clone(&table.schema),
        changelog: ChangelogMode::AppendOnly,
        upsert_key: None,
    };
    KeyedTable::of(&spec, &table.context(), crate::source::file_source)
}

async fn snapshot(table: &Table) -> Snapshot {
    let root = TableRoot::resolve("file:///t", &table.context().storage).unwrap();
    Snapshot::read(&root, keyed(table).unwrap().options.format).await.unwrap()
}

async fn compact(table: &Table, request: KeyedRequest) -> (usize, usize) {
    keyed(table).unwrap().compact(&mut snapshot(table).await, request).await.unwrap()
}

async fn commit(table: &Table, epoch: u64, lines: &[impl AsRef<str>]) {
    let (sink, lines) = (table.sink(), lines.iter().map(AsRef::as_ref).collect::<Vec<_>>());
    let ready = table.stage(&sink, &format!("j-1-1-{epoch}"), &lines).await;
    sink.commit(&id("j", 1, epoch, false), &ready).await.unwrap();
}

/// Returns the lines of all files in the order in which readers apply them.
async fn lines(table: &Table) -> Vec<String> {
    let (keyed, snapshot) = (keyed(table).unwrap(), snapshot(table).await);
    let names: Vec<_> = snapshot.entries().iter().map(|it| it.name.to_owned()).collect();
    let inputs = Inputs::open(&keyed, snapshot.root(), &names).await.unwrap().unwrap();
    let stored: Vec<_> = (0..keyed.stored.fields().len()).collect();
    let mut lines = Vec::new();
    for index in 0..names.len() {
        let mut batches = inputs.read(index).await.unwrap();
        while let Some(rows) = batches.try_next().await.unwrap() {
            lines.extend(rows_as_text(&rows.project(&stored).unwrap()));
        }
    }
    lines
}

fn line((key, value): Change) -> String {
    value.map_or_else(|| format!("-D|{key}|NULL"), |value| format!("+I|{key}|v{value}"))
}

fn changes() -> impl Strategy<Value = Vec<Change>> {
    proptest::collection::vec((-20..20, proptest::option::weighted(0.7, any::<u8>())), 1..30)
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn sorting_keeps_the_last_change_with_any_memory(
        batches in proptest::collection::vec(changes(), 0..80),
        memory_bytes in prop_oneof![Just(0), 0_usize..40_000],
    ) {
        let table = upserts("json");
        let rows = batches.iter().map(|changes| {
            let lines: Vec<_> = changes.iter().copied().map(line).collect();
            Ok(table.batch(&lines.iter().map(String::as_str).collect::<Vec<_>>()).rows().clone())
        });
        let keys = Keys::new(&table.schema, &[1]).unwrap();
        let found: Vec<_> = block_on(async {
            let changes = Box::pin(futures::stream::iter(rows.collect::<Vec<_>>()));
            let sorted = last_changes(changes, &keys, memory_bytes).await.unwrap();
            sorted.try_collect().await.unwrap()
        });
        let map: BTreeMap<_, _> = batches.concat().into_iter().collect();
        let expected: Vec<_> = map.into_iter().map(line).collect();
        prop_assert_eq!(found.iter().flat_map(rows_as_text).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_compacted_table_has_the_rows_of_a_map_in_key_order(
        commits in proptest::collection::vec((changes(), any::<bool>()), 1..6),
        format in prop_oneof![Just("csv"), Just("json"), Just("parquet")],
        file_bytes in prop_oneof![Just(1_u64), Just(1 << 20)],
    ) {
        let (table, request) = (upserts(format), KeyedRequest { file_bytes, ..NOW });
        let found = block_on(async {
            for ((changes, is_compacted), epoch) in commits.iter().zip(1..) {
                commit(&table, epoch, &changes.iter().copied().map(line).collect::<Vec<_>>()).await;
                if *is_compacted {
                    compact(&table, request).await;
                }
            }
            compact(&table, request).await;
            lines(&table).await
        });
        let map: BTreeMap<_, _> = commits.into_iter().flat_map(|(changes, _)| changes).collect();
        let live = map.into_iter().filter(|(_, value)| value.is_some());
        prop_assert_eq!(found, live.map(line).collect::<Vec<_>>());
    }
}

#[tokio::test]
async fn deletions_stay_for_the_grace_period() {
    let table = upserts("parquet");
    commit(&table, 1, &["+I|1|a", "+I|2|b"]).await;
    commit(&table, 2, &["-D|1|a"]).await;
    assert_eq!(
        compact(&table, KeyedRequest { grace: Duration::from_mins(1), ..NOW }).await,
        (2, 2)
    );
    assert_eq!(lines(&table).await, ["-D|1|NULL", "+I|2|b"]);
    assert_eq!(compact(&table, NOW).await, (0, 0));
    assert_eq!(lines(&table).await, ["+I|2|b"]);
}

#[tokio::test]
async fn a_savepoint_divides_the_compactions() {
    let table = upserts("json");
    let retained =
        RetainedCheckpoints { job: JobId::new("j"), checkpoints: [2, 4].map(Epoch).into() };
    WriterCheckpoints::record(snapshot(&table).await.root(), OperatorId(1), &retained)
        .await
        .unwrap();
    for (line, epoch) in ["+I|1|a", "+I|1|b", "+I|1|c", "-D|1|c"].into_iter().zip(1..) {
        commit(&table, epoch, &[line]).await;
    }
    assert_eq!(compact(&table, NOW).await, (4, 2));
    assert_eq!(lines(&table).await, ["+I|1|b", "-D|1|c"]);
    table.sink().roll_back(&id("j", 2, 2, false)).await.unwrap();
    assert_eq!(lines(&table).await, ["+I|1|b"]);
}

#[tokio::test]
async fn small_deltas_do_not_rewrite_a_large_base() {
    let (table, background) = (upserts("json"), KeyedRequest { is_now: false, ..NOW });
    let rows = |keys: std::ops::Range<i32>| keys.map(|it| line((it, Some(0)))).collect::<Vec<_>>();
    commit(&table, 1, &rows(0..100)).await;
    assert_eq!(compact(&table, background).await, (0, 0));
    assert_eq!(compact(&table, NOW).await, (1, 1));
    for epoch in 2..12 {
        commit(&table, epoch, &rows(0..1)).await;
    }
    assert_eq!(compact(&table, background).await, (0, 0));
    commit(&table, 12, &rows(0..40)).await;
    assert_eq!(compact(&table, background).await, (12, 1));
}

#[tokio::test]
async fn a_definition_with_fewer_columns_does_not_compact() {
    for format in ["csv", "json", "parquet"] {
        let table = upserts(format);
        commit(&table, 1, &["+I|1|a"]).await;
        let narrow = Table { schema: schema("op STRING, k INT"), ..table };
        assert_eq!(compact(&narrow, NOW).await, (0, 0), "{format}");
    }
}

#[tokio::test]
async fn files_are_compacted_only_by_the_key_that_they_were_written_with() {
    let wide = Table { primary_key: vec![1, 2], ..upserts("json") };
    commit(&wide, 1, &["+I|1|a", "+I|1|b"]).await;
    let narrow = Table { primary_key: vec![1], ..wide };
    let error =
        keyed(&narrow).unwrap().compact(&mut snapshot(&narrow).await, NOW).await.unwrap_err();
    assert!(error.to_string().contains("it was written with PRIMARY KEY (k, v)"), "{error}");
    commit(&narrow, 2, &["+I|2|a", "+U|2|b"]).await;
    assert_eq!(compact(&narrow, NOW).await, (1, 1));
    assert_eq!(lines(&narrow).await, ["+I|1|a", "+I|1|b", "+U|2|b"]);
}

#[tokio::test]
async fn files_that_were_written_without_a_key_are_not_compacted() {
    let plain = Table { primary_key: Vec::new(), ..upserts("parquet") };
    commit(&plain, 1, &["+I|1|a", "+I|1|b"]).await;
    assert_eq!(compact(&Table { primary_key: vec![1], ..plain }, NOW).await, (0, 0));
}

#[tokio::test]
async fn text_is_compacted_with_more_columns_but_not_with_other_types() {
    let strings = Table { schema: schema("op STRING, k STRING, v STRING"), ..upserts("csv") };
    commit(&strings, 1, &["+I|01|a", "+I|1|b"]).await;
    let integers = Table { schema: schema(COLUMNS), ..strings };
    assert_eq!(compact(&integers, NOW).await, (0, 0));
    let wider = Table { schema: schema("op STRING, k STRING, v STRING, w INT"), ..integers };
    assert_eq!(compact(&wider, NOW).await, (1, 1));
}

#[tokio::test]
async fn the_whole_key_may_be_in_the_folder() {
    let table = Table { partition_by: vec![1], ..upserts("parquet") };
    commit(&table, 1, &["+I|1|a", "+I|2|b", "+U|1|c"]).await;
    commit(&table, 2, &["-D|2|b"]).await;
    assert_eq!(compact(&table, NOW).await, (3, 3));
    assert_eq!(lines(&table).await, ["+U|c"]);
}

#[tokio::test]
async fn a_base_that_is_not_sorted_is_refused() {
    let table = upserts("json");
    let keys = Keys::new(&table.schema, &[1]).unwrap();
    let batches = ["+I|2|a", "+I|2|b"].map(|line| Ok(table.batch(&[line]).rows().clone()));
    let unsorted = || Error::Invalid("unsorted".to_owned());
    let rows = checked(Box::pin(futures::stream::iter(batches)), &keys, unsorted);
    assert_eq!(rows.try_collect::<Vec<_>>().await.unwrap_err().to_string(), "unsorted");
}

#[test]
fn floating_point_keys_are_not_compacted() {
    assert!(keyed(&Table { schema: schema("op STRING, k DOUBLE"), ..upserts("json") }).is_none());
}

/// Returns a source that follows a table and reads `columns`, and the splits of its first poll.
async fn follower(table: &Table, columns: &str) -> (FilesystemSource, Vec<Split>) {
    let table_schema = schema(&format!("{COLUMNS}, rank BIGINT, file STRING, line BIGINT"));
    let mut spec = SourceSpec { table_schema, schema: schema(columns), ..table.source_spec() };
    spec.options.insert("source.monitor-interval".to_owned(), "1 s".to_owned());
    let source = FilesystemSource::new(&spec, &table.context()).unwrap();
    let mut shards = source.splits(1).await.unwrap().into_iter().map(SplitState::unread).collect();
    let found = source.watch(&mut shards).unwrap().unwrap().look().await.unwrap();
    (source, found)
}

async fn delete_retired(table: &Table) {
    snapshot(table).await.sweep(Duration::ZERO, 1 << 42).await.unwrap();
}

#[tokio::test]
async fn a_follower_reads_the_base_once_in_place_of_its_compacted_files() {
    let table = upserts("json");
    commit(&table, 1, &["+I|1|a", "+I|2|b"]).await;
    commit(&table, 2, &["-D|1|a", "+U|2|c"]).await;
    let (source, splits) = follower(&table, COLUMNS).await;
    compact(&table, KeyedRequest { grace: Duration::from_mins(1), ..NOW }).await;
    delete_retired(&table).await;
    source.check_restore(&splits).await.unwrap();
    assert_eq!(read_split(&source, &splits[1]).await.unwrap(), ["-D|1|NULL", "+U|2|c"]);
    assert!(read_split(&source, &splits[0]).await.unwrap().is_empty());
    compact(&table, NOW).await;
    let error = source.check_restore(&splits).await.unwrap_err().to_string();
    assert!(error.contains("deletions that the job has not read"), "{error}");
}

#[tokio::test]
async fn changes_keep_their_order_when_their_file_is_concatenated() {
    let table = upserts("json");
    commit(&table, 1, &["+I|1|a"]).await;
    commit(&table, 2, &["+U|1|b"]).await;
    let (source, splits) = follower(&table, "v STRING, rank BIGINT, file STRING").await;
    let before = read_split(&source, &splits[1]).await.unwrap();
    let (options, clock) = (&keyed(&table).unwrap().options, &table.context().clock);
    let (schema, policy) = (&table.schema, Policy::Now);
    let request = Request { options, schema, file_bytes: 1 << 20, span: None, policy, clock };
    assert_eq!(run(&mut snapshot(&table).await, &request).await.unwrap().files_before, 2);
    delete_retired(&table).await;
    assert_eq!(read_split(&source, &splits[1]).await.unwrap(), before);
}
