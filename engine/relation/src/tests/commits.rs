//! Tests of flushes in the commit log, beside the commits of others.

use std::collections::BTreeSet;

use rainstorm_core::connector::SinkWriter as _;
use rainstorm_table::commit::flush::Flush;
use rainstorm_table::write::writer::Prepared;

use super::*;
use super::{id, last};
use crate::Difference;

const KEYED: Layout =
    Layout { has_key: true, is_partitioned: false, is_csv: false, is_tiny: false };
const HOUR_MS: i64 = 3_600_000;

/// Returns the files that a glob of another program finds.
async fn globbed(relation: &Relation) -> usize {
    let is_data = |name: &&String| name.rsplit('.').next() == Some("parquet");
    relation.names().await.iter().filter(is_data).count()
}

#[tokio::test]
async fn two_leaders_flush_the_same_changes_once() {
    let mut relation = Relation::new(Layout::default());
    relation.change(&["1|a|1"]).await;
    let former = relation.snapshot().await;
    relation.change(&["2|a|2"]).await;
    let (table, current) = (relation.table(), relation.snapshot().await);
    let (one, other) = tokio::join!(table.store(&current), table.store(&current));
    one.and(other).and(table.store(&former).await).unwrap();
    assert_eq!(relation.snapshot().await.files.at, Timestamp(2));
    assert_eq!(relation.rows().await, ["1|a|1", "2|a|2"]);
    assert_eq!(globbed(&relation).await, 1);
}

#[tokio::test]
async fn a_flush_that_loses_to_another_commit_leaves_no_visible_file() {
    let mut relation = Relation::new(Layout::default());
    relation.change(&["1|a|1"]).await;
    let stale = relation.snapshot().await;
    relation.commit(&last("job", 1), &["2|a|2"], false).await;
    relation.table().store(&stale).await.unwrap();
    assert_eq!(relation.snapshot().await.files.at, Timestamp(0));

    // The same, for a commit that comes after the files have been staged.
    let (sink, root) = (relation.sink(false), TableRoot::resolve(URL, &relation.context.storage));
    let names =
        rainstorm_table::write::writer::Names { staging: "_changes".into(), writer: "w".into() };
    let mut writer = sink.table_writer(root.unwrap(), names).await.unwrap();
    writer.write(batch(&relation.definition.schema, &["1|a|1"])).await.unwrap();
    let ready = writer.prepare(Epoch(0), None).await.unwrap();
    let Prepared::File(file) = Prepared::parse(&ready[0]).unwrap() else { panic!("no file") };
    let (flush, mut log) =
        (Flush { files: vec![(file, None)], ..Flush::default() }, sink.log().await.unwrap());
    assert!(!sink.commit_flush(&mut log, &flush, &ready, |_| false).await.unwrap());
    assert_eq!(globbed(&relation).await, 1);
    relation.clock.advance_to(HOUR_MS);
    relation.table().sweep().await.unwrap();
    assert!(relation.names().await.iter().all(|name| !name.contains("w-0")));
}

#[tokio::test]
async fn flushed_files_are_compacted_beside_a_job_and_the_log_keeps_its_state() {
    for layout in [Layout::default(), KEYED] {
        let mut relation = Relation::new(layout);
        relation.retain("job", &[1]).await;
        relation.commit(&id("job", 1, 2, false), &["0|job|0"], false).await;
        let foreign = relation.snapshot().await.files.foreign;
        for k in 1..=25 {
            relation.change(&[format!("{k}|a|1")]).await;
            relation.flush().await;
            relation.table().compact().await.unwrap();
        }
        let files = relation.snapshot().await.files;
        assert!(files.list.len() < 10, "{files:?}");
        assert_eq!((files.at, files.foreign), (Timestamp(25), foreign));
        relation.sink(false).roll_back(&id("job", 2, 1, false)).await.unwrap();
        assert_eq!(relation.rows().await.len(), 25);
    }
}

#[tokio::test]
async fn the_files_before_foreign_commits_are_found_and_readable_for_the_grace_period() {
    let mut relation = Relation::new(Layout::default());
    relation.change(&["1|a|1"]).await;
    relation.flush().await;
    relation.commit(&last("one", 1), &["2|a|2"], false).await;
    let foreign = relation.snapshot().await.files.foreign;
    relation.commit(&last("two", 1), &["3|a|3"], true).await;
    assert_eq!(globbed(&relation).await, 1);
    let table = relation.table();
    table.compact().await.unwrap();
    table.sweep().await.unwrap();
    for (foreign, expected) in [(0, &["1|a|1"][..]), (foreign, &["1|a|1", "2|a|2"][..])] {
        let files = table.files_before(foreign).await.unwrap().unwrap();
        assert_eq!(files.at, Timestamp(1));
        let before = Snapshot::of_files(&relation.definition, files);
        assert_eq!(relation.read(&before, COLUMNS).await, expected);
    }
    assert!(table.files_before(1).await.unwrap().is_none());

    relation.clock.advance_to(HOUR_MS);
    table.sweep().await.unwrap();
    let names = relation.names().await;
    assert_eq!(names.iter().filter(|name| name.contains(".parquet")).count(), 1, "{names:?}");
}

#[tokio::test]
async fn the_difference_of_an_append_needs_no_earlier_file() {
    for layout in [Layout::default(), KEYED] {
        let relation = Relation::new(layout);
        relation.commit(&last("one", 1), &["1|a|1"], false).await;
        let before = relation.snapshot().await;
        let root = TableRoot::resolve(URL, &relation.context.storage).unwrap();
        let old = root.files().await.unwrap().remove(0).location;
        root.delete(vec![old]).await.unwrap();
        relation.commit(&last("two", 1), &["2|a|2"], false).await;
        let difference = relation.table().difference(&before, &relation.snapshot().await).await;
        let (Difference::Changes(parts) | Difference::Upserts(parts)) = difference.unwrap();
        assert_eq!(read_parts(&parts, COLUMNS, &relation.context).await, ["2|a|2"]);
    }
}

#[tokio::test]
async fn a_job_cannot_return_to_a_checkpoint_before_an_update() {
    for layout in [Layout::default(), KEYED] {
        let mut relation = Relation::new(layout);
        let (sink, job) = (relation.sink(false), JobId::new("job"));
        let maintenance = sink.upkeep().unwrap();
        relation.retain("job", &[1, 2]).await;
        relation.commit(&id("job", 1, 1, false), &["1|a|1"], false).await;
        relation.commit(&id("job", 1, 2, false), &["2|a|2", "3|a|3"], false).await;
        relation.change(&["4|a|4"]).await;
        relation.flush().await;
        maintenance.check_restore(&job, Epoch(1)).await.unwrap();

        relation.change(&["-2|a|2"]).await;
        relation.flush().await;
        let error = maintenance.check_restore(&job, Epoch(1)).await.unwrap_err().to_string();
        assert!(error.contains("an UPDATE or DELETE has changed the table since"), "{error}");
        assert!(sink.roll_back(&id("job", 2, 1, false)).await.is_err());
        maintenance.check_restore(&job, Epoch(2)).await.unwrap();

        relation.retain("job", &[3, 4]).await;
        relation.commit(&id("job", 1, 3, false), &["5|a|5"], false).await;
        relation.commit(&id("job", 1, 4, false), &["6|a|6"], false).await;
        relation.execute(Maintenance::Compact).await;
        maintenance.check_restore(&job, Epoch(3)).await.unwrap();
        sink.roll_back(&id("job", 2, 3, false)).await.unwrap();
        assert_eq!(sorted(relation.rows().await), ["1|a|1", "3|a|3", "4|a|4", "5|a|5"]);
    }
}

#[tokio::test]
async fn only_old_files_of_changes_that_are_not_kept_are_swept() {
    let relation = Relation::new(Layout { is_tiny: true, ..Layout::default() });
    let parts = [relation.parts(&["1|a|1"]).await, relation.parts(&["2|a|2"]).await].concat();
    let Part::File(file) = &parts[0] else { panic!("no file") };
    let kept = BTreeSet::from([file.url.clone()]);
    relation.table().sweep_changes(&kept).await.unwrap();
    assert_eq!(relation.names().await.len(), 2);
    // The store's own clock dates the files.
    relation.clock.advance_to(1 << 48);
    relation.table().sweep_changes(&kept).await.unwrap();
    assert_eq!(relation.names().await.len(), 1);
    assert_eq!(read_parts(&parts[..1], "k INT", &relation.context).await, ["1"]);
}

#[tokio::test]
async fn a_load_is_compacted_only_if_its_keys_do_not_ascend() {
    for is_sorted in [true, false] {
        let mut relation = Relation::new(KEYED);
        let limits = Limits { buffer_bytes: 64 << 10, ..TINY };
        relation.context.storage = relation.context.storage.clone().with_extension(limits);
        let mut rows: Vec<_> = (0..12_000).map(|k| format!("{k}|a|{}", k % 7)).collect();
        if !is_sorted {
            rows.swap(5, 11_000);
        }
        relation.change(&rows).await;
        relation.flush().await;
        assert_eq!(relation.rows().await, rows);
        relation.table().compact().await.unwrap();
        assert_eq!(relation.snapshot().await.files.is_compacted_by_key(), !is_sorted);

        relation.change(&["-3|a|3", "3|a|9"]).await;
        relation.flush().await;
        relation.execute(Maintenance::Compact).await;
        let compacted = relation.rows().await;
        assert!(relation.snapshot().await.files.is_compacted_by_key());
        assert_eq!((compacted.len(), compacted[3].as_str()), (12_000, "3|a|9"));
    }
}
