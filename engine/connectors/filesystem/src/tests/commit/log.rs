//! Tests of tables with long commit logs.

use std::time::SystemTime;

use rainstorm_core::connector::Sink;

use crate::FilesystemSink;
use crate::testing::{Table, id, last};

/// Commits one row per checkpoint.
async fn commit(table: &Table, sink: &FilesystemSink, job: &str, epochs: std::ops::Range<u64>) {
    for epoch in epochs {
        let attempt = format!("{job}-1-1-{epoch}");
        let ready = table.stage(sink, &attempt, &[&epoch.to_string()]).await;
        sink.commit(&id(job, 1, epoch, false), &ready).await.unwrap();
    }
}

/// Backdates all files of the log beyond the grace period.
fn age(table: &Table) {
    for name in commits(table) {
        let path = table.directory.path().join("t").join(name);
        let file = std::fs::File::options().append(true).open(path).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }
}

fn commits(table: &Table) -> Vec<String> {
    table.names().into_iter().filter(|name| name.starts_with("_commits/")).collect()
}

async fn count(table: &Table) -> usize {
    table.rows().await.len()
}

#[tokio::test]
async fn a_long_log_stays_small_and_keeps_all_rows() {
    let table = Table::csv();
    let sink = table.sink();
    commit(&table, &sink, "j", 1..230).await;
    assert_eq!(count(&table).await, 229);
    assert!(commits(&table).len() > 230, "what was replaced stays for those who read it");
    age(&table);
    commit(&table, &sink, "j", 230..240).await;
    let left = commits(&table);
    // The packs of a hundred and of ten, plus the recent commits.
    assert!(left.len() <= 20, "{left:?}");
    assert_eq!(count(&table).await, 239);
    // A new sink without cached state repeats the commit.
    let ready = table.stage(&table.sink(), "j-1-1-150", &["150"]).await;
    table.sink().commit(&id("j", 1, 150, false), &ready).await.unwrap();
    assert_eq!(count(&table).await, 239);
}

#[tokio::test]
async fn who_slept_while_commits_were_packed_finds_its_place() {
    let table = Table::csv();
    let (sleeper, other) = (table.sink(), table.sink());
    commit(&table, &sleeper, "a", 1..3).await;
    commit(&table, &other, "b", 1..30).await;
    age(&table);
    commit(&table, &other, "b", 30..40).await;
    assert!(!commits(&table).contains(&"_commits/00000000000000000003".to_owned()));
    commit(&table, &sleeper, "a", 3..6).await;
    assert_eq!(count(&table).await, 5 + 39);
    commit(&table, &other, "b", 40..42).await;
    assert_eq!(count(&table).await, 5 + 41);
}

#[tokio::test]
async fn what_was_replaced_or_rolled_back_does_not_return_with_a_pack() {
    let table = Table::csv();
    let sink = table.sink();
    commit(&table, &sink, "j", 1..15).await;
    sink.roll_back(&id("j", 2, 5, false)).await.unwrap();
    assert_eq!(count(&table).await, 5);
    commit(&table, &sink, "k", 1..10).await;
    age(&table);
    commit(&table, &sink, "k", 10..20).await;
    assert_eq!(count(&table).await, 5 + 19);
    for generation in 1..25 {
        let overwriting = table.overwriting();
        let ready = table.stage(&overwriting, &format!("o-{generation}-1-0"), &["7", "8"]).await;
        let this = rainstorm_core::connector::CommitId {
            generation: rainstorm_core::Generation(generation),
            ..last("o", generation)
        };
        overwriting.commit(&this, &ready).await.unwrap();
        assert_eq!(table.rows().await, ["7", "8"]);
    }
    age(&table);
    commit(&table, &sink, "k", 20..31).await;
    assert_eq!(count(&table).await, 2 + 11);
    let files = table.names().into_iter().filter(|name| name.starts_with("part-")).count();
    assert_eq!(files, 1 + 11, "{:?}", table.names());
}

#[tokio::test]
async fn a_table_that_was_removed_restarts_empty_for_all_who_write_it() {
    let table = Table::csv();
    let (one, other) = (table.sink(), table.sink());
    commit(&table, &one, "a", 1..5).await;
    std::fs::remove_dir_all(table.directory.path().join("t")).unwrap();
    commit(&table, &other, "b", 1..3).await;
    commit(&table, &one, "a", 5..7).await;
    assert_eq!(count(&table).await, 4);
    // A reader that monitors the table resumes from the last commit number.
    assert_eq!(commits(&table).last().unwrap(), "_commits/00000000000000000004");
}

/// Overwrites the table with one row, and returns the job's committables.
async fn overwrite(
    table: &Table,
    job: &str,
    row: &str,
) -> Vec<rainstorm_core::connector::Committable> {
    let ready = table.stage(&table.overwriting(), &format!("{job}-1-1-0"), &[row]).await;
    table.overwriting().commit(&last(job, 1), &ready).await.unwrap();
    ready
}

#[tokio::test]
async fn commits_before_the_last_overwrite_are_not_read() {
    let table = Table::csv();
    commit(&table, &table.sink(), "j", 1..12).await;
    let old = commits(&table);
    overwrite(&table, "a", "7").await;
    for name in old {
        std::fs::write(table.directory.path().join("t").join(name), "damaged").unwrap();
    }
    overwrite(&table, "b", "8").await;
    assert_eq!(table.rows().await, ["8"]);
}

#[tokio::test]
async fn what_comes_late_stays_out_across_overwrites() {
    let table = Table::csv();
    commit(&table, &table.sink(), "j", 1..3).await;
    table.sink().roll_back(&id("j", 2, 1, false)).await.unwrap();
    let first = overwrite(&table, "a", "7").await;
    overwrite(&table, "b", "8").await;
    table.overwriting().commit(&last("a", 1), &first).await.unwrap();
    commit(&table, &table.sink(), "j", 3..4).await;
    assert_eq!(table.rows().await, ["8"]);
}
