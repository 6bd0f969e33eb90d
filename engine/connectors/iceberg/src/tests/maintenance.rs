use rainstorm_core::connector::{JobPositions, PositionStore};

use super::*;
use crate::maintenance::cleanup::reachable;
use crate::spec::metadata::{MAIN, Reference, ReferenceKind};
use crate::spec::update::Update;

/// Commits upserts to 50 keys, with maintenance.
async fn churn(job: &mut Job, commits: i64) {
    for _ in 0..commits {
        let step = job.checkpoint as i64;
        let changes: Vec<_> = (0..4).map(|key| ((step * 7 + key * 11) % 50, Some(step))).collect();
        job.commit(&changes).await.unwrap();
        job.maintain().await;
    }
}

/// Returns the data files and manifests that no snapshot needs.
async fn unused(lake: &Lake) -> Vec<String> {
    let table = lake.load().await;
    let needed = reachable(&table, table.metadata.snapshots.iter().collect()).await.unwrap();
    let mut files = lake.files().await;
    assert!(needed.iter().all(|url| files.remove(url).is_some()));
    files.into_keys().filter(|url| !url.contains("/metadata/v")).collect()
}

#[tokio::test]
async fn the_files_of_a_fixed_set_of_keys_level_off() {
    for version in ["2", "3"] {
        let lake = Lake::keyed().keeping("5").with("format-version", version);
        let mut job = lake.job("job");
        let mut sizes = Vec::new();
        for commits in [25, 50] {
            churn(&mut job, commits).await;
            let files = lake.files().await;
            sizes.push((files.len(), files.values().sum::<u64>()));
        }
        assert!(sizes[1].0 * 4 <= sizes[0].0 * 5 && sizes[1].1 * 4 <= sizes[0].1 * 5, "{sizes:?}");
        assert_eq!(unused(&lake).await, [""; 0]);
    }
}

#[tokio::test]
async fn only_own_files_that_can_no_longer_be_committed_are_deleted() {
    let lake = Lake::new();
    let (mut job, mut other) = (lake.job("job"), lake.job("other"));
    job.stage(&[(0, Some(0))]).await;
    let abandoned = unused(&lake).await;
    job.restart();
    let foreign = other.stage(&[(3, Some(3))]).await;
    job.commit(&[(1, Some(1))]).await.unwrap();
    let next = job.stage(&[(2, Some(2))]).await;
    job.maintain().await;
    assert!(!lake.files().await.contains_key(&abandoned[0]));
    job.publish(&next).await.unwrap();
    other.publish(&foreign).await.unwrap();
    assert_eq!(lake.rows().await.unwrap(), ["1|1", "2|2", "3|3"]);
}

#[tokio::test]
async fn expiry_spares_tags_and_recorded_followers() {
    let lake = Lake::keyed().keeping("2");
    let mut job = lake.job("job");
    churn(&mut job, 1).await;
    let (table, tagged) = (lake.load().await, lake.rows().await.unwrap());
    let reference = Reference { kind: ReferenceKind::Tag, ..table.metadata.refs[MAIN].clone() };
    let tag = vec![Update::SetSnapshotRef { ref_name: "first", reference }];
    lake.handle().commit(&table, tag).await.unwrap().unwrap();
    churn(&mut job, 2).await;

    let mut replica = Replica::default();
    replica.catch_up(&lake).await.unwrap();
    let stream =
        source::create(&lake.with("streaming", "true").table.source_spec(NAME), &lake.context);
    let position = stream.unwrap().enumerator().unwrap().position_in_log(replica.split.as_slice());
    let (script, offsets) = ("view".to_owned(), position.into_iter().collect());
    let positions = PositionStore::open(&lake.context).unwrap();
    positions
        .write(&JobPositions { job: script.clone(), script, is_named: true, offsets })
        .await
        .unwrap();
    churn(&mut job, 12).await;
    replica.catch_up(&lake).await.unwrap();
    assert_eq!(replica.rows, lake.rows().await.unwrap());

    positions.remove(|_| true).await.unwrap();
    churn(&mut job, 4).await;
    assert_fails(replica.catch_up(&lake).await, "REFRESH MATERIALIZED VIEW");
    assert_eq!(lake.with("tag", "first").rows().await.unwrap(), tagged);
}

#[tokio::test]
async fn a_table_of_another_engine_is_maintained_only_on_request() {
    let lake = Lake::new().keeping("1");
    let mut job = lake.job("job");
    job.sink.check_target().await.unwrap();
    let disown =
        vec![Update::RemoveProperties { removals: vec!["rainstorm.maintenance".to_owned()] }];
    lake.handle().commit(&lake.load().await, disown).await.unwrap().unwrap();
    churn(&mut job, 8).await;
    assert_eq!(lake.load().await.metadata.snapshots.len(), 8);
    let mut replica = Replica::default();
    replica.catch_up(&lake).await.unwrap();

    lake.with("sink.maintenance", "true").job("job").maintain().await;
    let snapshots = &lake.load().await.metadata.snapshots;
    assert_eq!((snapshots.len(), snapshots[0].count("total-data-files")), (1, Some(1)));
    assert_eq!(replica.catch_up(&lake).await.unwrap(), 0);
    assert_eq!(replica.rows, lake.rows().await.unwrap());
}
