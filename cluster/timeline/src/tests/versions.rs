//! The versions of the format: how version 3 is continued, and what version 4 adds.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use rainstorm_relation::{ChangeFile, Part};

use super::leaders::Leader;
use super::store::FaultyStore;
use crate::encoding::{decode, encode};
use crate::simulation::model::Rows;
use crate::state::record::{Entry, Record, VERSION_4};
use crate::{MirrorWrite, Timestamp};

const HOUR: Duration = Duration::from_hours(1);

fn record_path(number: u64) -> Path {
    format!("catalog/_timeline/records/{number:020}").into()
}

async fn record(store: &Arc<FaultyStore>, number: u64) -> Vec<u8> {
    store.get(&record_path(number)).await.unwrap().bytes().await.unwrap().into()
}

/// Stores a record as release 0.3 did: as one JSON object, with its rows in base64.
async fn rewrite_in_version_3(store: &Arc<FaultyStore>, number: u64) {
    let current: Record = decode(&record(store, number).await).unwrap();
    let body = serde_json::to_vec(&Record { version: 3, ..current }).unwrap();
    store.put(&record_path(number), body.into()).await.unwrap();
}

#[tokio::test]
async fn a_log_of_version_3_continues_in_version_4() {
    let store = Arc::default();
    let leader = Leader::open(&store, 1).await;
    leader.insert(1).await.unwrap();
    drop(leader);
    for number in [0, 1] {
        rewrite_in_version_3(&store, number).await;
    }

    let leader = Leader::open(&store, 2).await;
    leader.insert(2).await.unwrap();
    for number in [2, 3] {
        assert!(record(&store, number).await.starts_with(br#"{"version":4,"#));
    }
    drop(leader);

    let leader = Leader::open(&store, 3).await;
    assert_eq!(leader.read(&["t"], Timestamp::default()).await, [Rows::of(&[1, 2])]);
}

#[test]
fn binary_rows_keep_their_places_and_weights() {
    let file = ChangeFile { url: "f".to_owned(), rows: 1, bytes: 1, has_retractions: false };
    let (insertions, changes) = (Rows::of(&[10, 2]), Rows::of(&[3]).minus(&Rows::of(&[10])));
    let write = |parts: &[Vec<Part>]| {
        let (parts, notes) = (parts.concat(), vec!["two\nlines".to_owned()]);
        vec![("t".to_owned(), Entry::Write { parts, is_update: false, notes })]
    };
    let record = Record {
        version: VERSION_4,
        earlier: vec![(Timestamp(1), write(&[changes.parts(), insertions.parts()]))],
        entries: write(&[insertions.parts(), vec![Part::File(file)], changes.parts()]),
        ..Record::default()
    };
    let body = encode(&record).unwrap();
    let decoded: Record = decode(&body).unwrap();
    assert_eq!(serde_json::json!(decoded), serde_json::json!(record));
    for length in 0..body.len() {
        assert!(decode::<Record>(&body[..length]).is_err(), "with {length} bytes");
    }
}

#[tokio::test]
async fn writes_that_share_a_record_keep_their_timestamps_in_a_history() {
    let store = Arc::default();
    let leader = Leader::open(&store, 1).await;
    leader.timeline.set_history(&leader.table, HOUR).await.unwrap();
    let mut times = try_join_all((0..20).map(|value| leader.insert(value))).await.unwrap();
    assert!(store.contents().await.len() < 10, "the writes share records");
    times.sort();
    let summary = leader.timeline.shared().state.summary();
    leader.timeline.log.summarize(&summary, encode(&summary).unwrap()).await.unwrap();
    drop(leader);

    let leader = Leader::open(&store, 2).await;
    leader.read(&["t"], Timestamp::default()).await;
    for (earlier, at) in times.into_iter().enumerate() {
        let (rows, _) = leader.timeline.rows_at(&leader.table, at).await.unwrap();
        assert_eq!(leader.rows_of(&rows).await.values().count(), earlier + 1);
    }
}

#[tokio::test]
async fn the_transactions_of_a_source_share_one_record() {
    let store = Arc::default();
    let leader = Leader::open(&store, 1).await;
    let write = |rows: Rows, state: Option<&str>| {
        let (relation, state) = (Arc::clone(&leader.table), state.map(Arc::from));
        vec![MirrorWrite { relation, parts: rows.parts(), state, ends: false }]
    };
    leader.timeline.write_mirror(write(Rows::default(), Some("first"))).await.unwrap();
    leader.timeline.set_history(&leader.table, HOUR).await.unwrap();
    let (row, records) = (Rows::of(&[7]), store.contents().await.len());
    let steps = vec![write(row.clone(), None), write(Rows::default().minus(&row), Some("last"))];
    let last = leader.timeline.write_mirror_steps(steps).await.unwrap();
    assert_eq!(store.contents().await.len(), records + 1);
    drop(leader);

    let leader = Leader::open(&store, 2).await;
    assert_eq!(leader.read(&["t"], last).await, [Rows::default()]);
    let (rows, _) = leader.timeline.rows_at(&leader.table, last.previous()).await.unwrap();
    assert_eq!(leader.rows_of(&rows).await, row);
}
