//! Tests of retention, the statements, and restores after them.

use std::sync::Arc;

use datafusion::common::ScalarValue;
use rainstorm_core::connector::maintenance::{Maintenance, Outcome, RetainedCheckpoints};
use rainstorm_core::connector::{ConnectorContext, Sink};
use rainstorm_core::time::SimulatedClock;
use rainstorm_core::{Epoch, JobId};

use crate::FilesystemSink;
use crate::testing::{Table, id};

const DAY_MS: i64 = 86_400_000;

fn partitioned() -> Table {
    Table { partition_by: vec![1], ..Table::new("a INT, p INT", &[("format", "csv")]) }
}

fn drop_partition(value: i32) -> Maintenance {
    let spec = vec![("p".to_owned(), ScalarValue::Int32(Some(value)))];
    Maintenance::DropPartitions { partitions: vec![spec], if_exists: false }
}

async fn commit(table: &Table, sink: &FilesystemSink, epoch: u64, rows: &[&str]) {
    let staged = table.stage(sink, &format!("j-1-{epoch}-0"), rows).await;
    sink.commit(&id("j", 1, epoch, false), &staged).await.unwrap();
}

async fn retain(sink: &FilesystemSink, checkpoints: &[u64]) {
    let checkpoints = checkpoints.iter().copied().map(Epoch).collect();
    sink.upkeep()
        .unwrap()
        .record(&RetainedCheckpoints { job: JobId::new("j"), checkpoints })
        .await
        .unwrap();
}

async fn can_restore(sink: &FilesystemSink, epoch: u64) -> bool {
    sink.upkeep().unwrap().check_restore(&JobId::new("j"), Epoch(epoch)).await.is_ok()
}

#[tokio::test]
async fn rows_expire_by_their_original_commit_although_they_are_compacted() {
    let table = Table::new("a INT", &[("format", "csv"), ("retention", "7 d")]);
    let clock = Arc::new(SimulatedClock::new(0));
    let context =
        ConnectorContext { clock: Arc::<SimulatedClock>::clone(&clock), ..table.context() };
    let sink = table.sink_in(&context, 1, false);
    commit(&table, &sink, 1, &["1"]).await;
    commit(&table, &sink, 2, &["2"]).await;
    clock.advance_to(3 * DAY_MS);
    commit(&table, &sink, 3, &["3"]).await;
    sink.maintain(&Maintenance::Compact).await.unwrap();
    for (now_ms, left) in [(7 * DAY_MS - 1, 3), (7 * DAY_MS, 1), (10 * DAY_MS, 0)] {
        clock.advance_to(now_ms);
        sink.upkeep().unwrap().run().await.unwrap();
        assert_eq!(table.rows().await.len(), left);
    }
}

#[tokio::test]
async fn only_checkpoints_that_lost_rows_cannot_be_restored() {
    let table = partitioned();
    let sink = table.sink();
    commit(&table, &sink, 1, &["1|1"]).await;
    commit(&table, &sink, 2, &["2|2"]).await;
    retain(&sink, &[1, 2, 3]).await;
    sink.maintain(&drop_partition(2)).await.unwrap();
    for (epoch, expected) in [(1, true), (2, false), (3, false), (4, true)] {
        assert_eq!(can_restore(&sink, epoch).await, expected, "{epoch}");
    }

    retain(&sink, &[4, 5, 6]).await;
    sink.maintain(&Maintenance::Compact).await.unwrap();
    assert!(!table.names().iter().any(|name| name.contains("_losses")));
}

#[tokio::test]
async fn a_commit_that_is_repeated_after_truncate_adds_nothing() {
    let table = Table::csv();
    let staged = table.stage(&table.sink(), "j-1-1-0", &["1"]).await;
    table.sink().commit(&id("j", 1, 1, false), &staged).await.unwrap();
    table.sink().maintain(&Maintenance::Truncate).await.unwrap();
    table.sink().commit(&id("j", 1, 1, false), &staged).await.unwrap();
    assert!(table.rows().await.is_empty());
}

#[tokio::test]
async fn repair_accepts_losses_and_adopts_only_the_files_of_other_programs() {
    let table = partitioned();
    table.append("j", &["1|1", "2|2"]).await;
    let directory = table.directory.path().join("t");
    std::fs::remove_dir_all(directory.join("p=1")).unwrap();
    for name in ["part-0.csv", "part-k-1-1-0-0-0.csv", "notes.txt"] {
        std::fs::write(directory.join("p=2").join(name), "3\n").unwrap();
    }
    let Outcome::Done(done) = table.sink().maintain(&Maintenance::Repair).await.unwrap() else {
        panic!("REPAIR returns a message");
    };
    assert!(done.contains("removed 1 missing file, adopted 1 file; ignored 2"), "{done}");
    assert_eq!(table.rows().await.len(), 2);

    table.sink().maintain(&drop_partition(2)).await.unwrap();
    table.sink().maintain(&Maintenance::Repair).await.unwrap();
    assert!(table.rows().await.is_empty());
}
