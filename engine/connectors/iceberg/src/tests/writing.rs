use object_store::ObjectStoreExt as _;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::spec::metadata::{MAIN, Reference};
use crate::spec::update::Update;

#[tokio::test]
async fn upserts_equal_their_model_through_restarts_repeats_and_foreign_compactions() {
    for (seed, (version, partitioning)) in (0..).zip([
        ("2", "void(id)"),
        ("3", "bucket(3, id)"),
        ("2", "truncate(4, n)"),
        ("3", "void(n)"),
    ]) {
        let lake = Lake::keyed()
            .keeping("6")
            .with("format-version", version)
            .with("partitioning", partitioning);
        let mut random = StdRng::seed_from_u64(seed);
        let mut job = lake.job("job");
        let mut model = BTreeMap::new();
        let mut replica = Replica::default();
        for step in 0..30 {
            let mut change = |_| {
                (random.random_range(0..60), Some(random.random_range(-3..9)).filter(|n| *n >= 0))
            };
            let changes: Vec<Change> = (0..=step % 25).map(&mut change).collect();
            if random.random_bool(0.2) {
                job.stage(&[(99, Some(1))]).await;
                job.restart();
            }
            model.extend(changes.iter().copied());
            let commit =
                TableCommit { is_due: random.random_bool(0.7), ..job.stage(&changes).await };
            if !job.publish(&commit).await.unwrap() {
                continue;
            }
            match random.random_range(0..3) {
                0 => job.maintain().await,
                1 => lake.job("other").maintain().await,
                _ => drop(lake.job("job").publish(&commit).await.unwrap()),
            }
            let mut expected: Vec<_> =
                model.iter().filter_map(|(id, n)| Some(format!("{id}|{}", (*n)?))).collect();
            expected.sort();
            assert_eq!(lake.rows().await.unwrap(), expected, "seed {seed}, step {step}");
            replica.catch_up(&lake).await.unwrap();
            assert_eq!(replica.rows, expected, "seed {seed}, step {step}");
        }
    }
}

#[tokio::test]
async fn rows_wait_for_the_commit_interval_and_an_idle_sink_commits_nothing() {
    let lake = Lake::new();
    let mut job = lake.job("job");
    let mut checkpoint = async |changes: &[Change]| {
        job.restart();
        let commit = TableCommit { is_due: false, ..job.stage(changes).await };
        job.publish(&commit).await.unwrap();
        lake.clock.advance_to(lake.context.clock.now_ms() + 25_000);
        (lake.load().await.metadata.snapshots.len(), lake.rows().await.unwrap().len())
    };
    for _ in 0..3 {
        assert_eq!(checkpoint(&[(1, Some(1))]).await, (1, 1));
    }
    for _ in 0..5 {
        assert_eq!(checkpoint(&[]).await, (2, 3));
    }
}

#[tokio::test]
async fn a_commit_is_not_repeated_after_its_snapshot_has_expired() {
    let lake = Lake::new().keeping("1");
    let (mut job, mut other) = (lake.job("job"), lake.job("other"));
    let commit = job.stage(&[(1, Some(1))]).await;
    job.publish(&commit).await.unwrap();
    other.commit(&[(2, Some(2))]).await.unwrap();
    other.maintain().await;
    assert_eq!(lake.load().await.metadata.snapshots.len(), 1);
    lake.job("job").publish(&commit).await.unwrap();
    assert_eq!(lake.rows().await.unwrap(), ["1|1", "2|2"]);
}

#[tokio::test]
async fn a_paused_writer_cannot_commit_with_the_number_of_a_deleted_version() {
    let lake = Lake::new().with("write.metadata.previous-versions-max", "1");
    let mut job = lake.job("job");
    job.commit(&[(0, Some(0))]).await.unwrap();
    let stale = lake.load().await;
    for id in 1..5 {
        job.commit(&[(id, Some(0))]).await.unwrap();
        assert!(lake.handle().commit(&stale, Vec::new()).await.unwrap().is_none());
    }
    assert_eq!(lake.rows().await.unwrap().len(), 5);
}

#[tokio::test]
async fn upserts_stop_at_a_foreign_change_until_it_is_rolled_back_or_the_rows_are_replaced() {
    let lake = Lake::keyed();
    let mut job = lake.job("job");
    job.commit(&[(1, Some(1))]).await.unwrap();
    let reference = Reference::clone(&lake.load().await.metadata.refs[MAIN]);
    lake.job("other").commit(&[(1, Some(7))]).await.unwrap();
    let commit = job.stage(&[(2, Some(2))]).await;
    assert_fails(job.publish(&commit).await, "another writer has changed its rows");
    let mut replica = Replica::default();
    replica.catch_up(&lake).await.unwrap();

    let rollback = vec![Update::SetSnapshotRef { ref_name: MAIN, reference }];
    lake.handle().commit(&lake.load().await, rollback).await.unwrap().unwrap();
    job.publish(&commit).await.unwrap();
    replica.catch_up(&lake).await.unwrap();
    assert_eq!(replica.rows, ["1|1", "2|2"]);

    let mut successor = lake.with("sink.replace-rows", "true").job("successor");
    successor.commit(&[(3, Some(3))]).await.unwrap();
    successor.restart();
    successor.commit(&[(4, Some(4))]).await.unwrap();
    assert_eq!(lake.rows().await.unwrap(), ["3|3", "4|4"]);
}

#[tokio::test]
async fn a_rollback_and_a_later_table_of_the_same_name_are_refused() {
    let lake = Lake::new();
    let mut job = lake.job("job");
    let first = job.stage(&[(1, Some(1))]).await;
    job.publish(&first).await.unwrap();
    let check = async |job: &Job| {
        job.sink.committer().unwrap().check_restore(&job.run, first.checkpoint).await
    };
    check(&job).await.unwrap();
    job.commit(&[(2, Some(2))]).await.unwrap();
    assert_fails(check(&job).await, "cannot be rolled back");

    lake.load().await.files.delete(lake.files().await.into_keys().collect()).await.unwrap();
    assert_fails(job.commit(&[(3, Some(3))]).await, "not the table with which the job began");
}

#[tokio::test]
async fn columns_are_added_and_widened_and_other_differences_are_refused() {
    let lake = Lake::new();
    lake.declaring(schema("id INT NOT NULL")).job("first").sink.check_target().await.unwrap();
    lake.job("second").commit(&[(1 << 40, Some(1))]).await.unwrap();
    assert_eq!(lake.rows().await.unwrap(), ["1099511627776|1"]);
    for (columns, words) in [
        ("id STRING", "column 'id' is BIGINT, but the sink writes STRING"),
        ("n BIGINT", "lacks the required column 'id'"),
        ("id BIGINT, at TIMESTAMP9", "'format-version' = '3'"),
    ] {
        assert_fails(lake.declaring(schema(columns)).job("third").sink.check_target().await, words);
    }
}

#[tokio::test]
async fn an_unknown_feature_is_refused_before_anything_is_written() {
    for (known, unknown, words) in [
        ("\"format-version\":2", "\"format-version\":4", "format version 4"),
        ("\"format-version\":2", "\"format-version\":1", "upgrade it"),
        ("bucket[2]", "zorder", "the transform zorder"),
        ("\"long\"", "\"variant\"", "the type variant"),
        ("rainstorm.maintenance", "encryption.key-id", "encrypted"),
        ("sdfs:///lake/db/t", "sdfs:///original", "moved or copied"),
    ] {
        let lake = Lake::new().with("partitioning", "bucket(2, id)");
        let job = lake.job("job");
        job.sink.check_target().await.unwrap();
        let json =
            serde_json::to_string(&lake.load().await.metadata).unwrap().replace(known, unknown);
        lake.store.put(&"lake/db/t/metadata/v1.metadata.json".into(), json.into()).await.unwrap();
        let before = lake.files().await;
        assert_fails(job.sink.check_target().await, words);
        assert_eq!(lake.files().await, before);
    }
}
