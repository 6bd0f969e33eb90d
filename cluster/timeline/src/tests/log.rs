//! The log: fences, lost replies, summaries and damage.

use std::sync::Arc;

use bytes::Bytes;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::time::{ClockRef, SystemClock};
use tokio::task::yield_now;

use super::store::{Fault, FaultyStore};
use crate::encoding::encode;
use crate::log::{Log, Refusal};
use crate::simulation::model::definition;
use crate::state::record::{Entry, Record, VERSION_4};
use crate::state::summary::Summary;

/// A leader whose records each define a table.
struct Writer {
    log: Log,
    summary: Summary,
}

fn record_path(number: u64) -> Path {
    format!("catalog/_timeline/records/{number:020}").into()
}

impl Writer {
    async fn open(store: &Arc<FaultyStore>, term: u64) -> rainstorm_core::Result<Self> {
        let clock: ClockRef = Arc::new(SystemClock);
        let log = Log::new(&store.as_dyn(), &clock);
        Ok(Self { summary: log.open(term).await?.0, log })
    }

    async fn append(&mut self, name: &str) -> Result<(), Refusal> {
        let Summary { term, at, next_record, .. } = self.summary;
        let entry = Entry::Define { definition: definition(name), foreign: 0, rows: 0 };
        let (at, entries) = (Timestamp(at.0 + 1), vec![(name.to_owned(), entry)]);
        let record = Record { version: VERSION_4, term, at, entries, ..Record::default() };
        self.log.append(next_record, encode(&record).unwrap()).await?;
        self.summary.apply(record);
        Ok(())
    }

    /// Another leader may store its summary first.
    async fn summarize(&self) -> bool {
        self.log.summarize(&self.summary, encode(&self.summary).unwrap()).await.is_ok()
    }

    fn names(&self) -> Vec<&str> {
        self.summary.relations.keys().map(String::as_str).collect()
    }
}

#[tokio::test]
async fn a_paused_leader_stays_fenced_across_summaries_and_elections() {
    let store = Arc::default();
    let mut paused = Writer::open(&store, 1).await.unwrap();
    paused.append("a").await.unwrap();
    for (term, name) in [(2, "b"), (3, "c")] {
        let mut later = Writer::open(&store, term).await.unwrap();
        later.append(name).await.unwrap();
        assert!(later.summarize().await);
    }
    assert!(paused.log.is_fenced(paused.summary.next_record, 1).await.unwrap());
    assert!(matches!(paused.append("late").await, Err(Refusal::Fenced)));
    assert!(paused.summarize().await);
    assert_eq!(store.contents().await.len(), 4, "three fences and the summary");
    assert_eq!(Writer::open(&store, 4).await.unwrap().names(), ["a", "b", "c"]);
}

#[tokio::test]
async fn a_leader_of_an_earlier_term_cannot_open_the_log() {
    let store = Arc::default();
    let mut leader = Writer::open(&store, 2).await.unwrap();
    let error = Writer::open(&store, 1).await.err().unwrap();
    assert_eq!(error.to_string(), "the master is no longer the leader");
    leader.append("a").await.unwrap();
}

#[tokio::test]
async fn a_record_is_stored_once_whichever_message_is_lost() {
    let store: Arc<FaultyStore> = Arc::default();
    let mut leader = Writer::open(&store, 1).await.unwrap();
    for (name, faults) in [
        ("a", &[Fault::Lost][..]),
        ("b", &[Fault::ReplyLost]),
        ("c", &[Fault::ReplyLost, Fault::Full]),
        ("d", &[Fault::QuorumLost]),
    ] {
        store.inject(faults);
        leader.append(name).await.unwrap();
    }
    assert_eq!(store.contents().await.len(), 5);
    assert_eq!(Writer::open(&store, 2).await.unwrap().names(), ["a", "b", "c", "d"]);
}

#[tokio::test]
async fn a_record_that_full_disks_refuse_leaves_its_number_to_the_next() {
    let store: Arc<FaultyStore> = Arc::default();
    let mut leader = Writer::open(&store, 1).await.unwrap();
    store.inject(&[Fault::Full]);
    assert!(matches!(leader.append("refused").await, Err(Refusal::Full(_))));
    leader.append("a").await.unwrap();
    assert_eq!(Writer::open(&store, 2).await.unwrap().names(), ["a"]);
}

/// Opens the log after a delay, and writes until it is fenced. Returns what was acknowledged.
async fn lead(store: &Arc<FaultyStore>, term: u64, delay: u64) -> Vec<String> {
    for _ in 0..delay {
        yield_now().await;
    }
    let mut acknowledged = Vec::new();
    let Ok(mut leader) = Writer::open(store, term).await else { return acknowledged };
    for number in 0..8 {
        let name = format!("t{term}_{number}");
        if leader.append(&name).await.is_err() {
            break;
        }
        acknowledged.push(name);
        if number % 2 == 1 {
            leader.summarize().await;
        }
    }
    acknowledged
}

#[tokio::test]
async fn leaders_that_open_at_the_same_time_lose_no_record() {
    for delays in 0..15 * 15 {
        let store = Arc::default();
        let leaders = [(1, 0), (2, delays / 15), (3, delays % 15)];
        let leaders = leaders.map(|(term, delay)| lead(&store, term, delay));
        let acknowledged = futures::future::join_all(leaders).await;
        assert_eq!(acknowledged[2].len(), 8, "the last leader is not fenced, with {delays}");
        let last = Writer::open(&store, 4).await.unwrap();
        assert_eq!(last.names(), acknowledged.concat(), "with {delays}");
    }
}

/// Changes one file of a log, and returns why it cannot be opened then. No file may change.
async fn refusal(path: Path, body: Option<&'static str>) -> String {
    let store: Arc<FaultyStore> = Arc::default();
    let mut leader = Writer::open(&store, 1).await.unwrap();
    leader.append("a").await.unwrap();
    assert!(leader.summarize().await);
    leader.append("b").await.unwrap();
    leader.append("c").await.unwrap();
    Writer::open(&store, 2).await.unwrap().append("d").await.unwrap();
    match body {
        Some(body) => drop(store.put(&path, Bytes::from(body).into()).await.unwrap()),
        None => store.delete(&path).await.unwrap(),
    }
    let before = store.contents().await;
    let error = Writer::open(&store, 3).await.err().unwrap().to_string();
    assert_eq!(store.contents().await, before);
    error.strip_prefix("cannot read the timeline (sdfs:///catalog/_timeline): ").unwrap().to_owned()
}

#[tokio::test]
async fn a_damaged_or_newer_file_is_refused_and_kept() {
    for path in [record_path(2), record_path(5), "catalog/_timeline/summary".into()] {
        let newer = refusal(path.clone(), Some(r#"{"version": 5, "other": []}"#)).await;
        assert!(newer.starts_with("it has version 5 of the format 'timeline'"), "{newer}");
        let damaged = refusal(path, Some(r#"{"version": 1, "te"#)).await;
        assert!(damaged.starts_with("it is malformed"), "{damaged}");
    }
}

#[tokio::test]
async fn a_missing_record_is_noticed_also_before_a_fence() {
    for number in [2, 3, 4] {
        let expected = format!("record {number} is missing; restore a backup");
        assert_eq!(refusal(record_path(number), None).await, expected);
    }
    let without_summary = refusal("catalog/_timeline/summary".into(), None).await;
    assert_eq!(without_summary, "record 1 is missing; restore a backup");
}
