//! Job records: their format, concurrent changes, and the migration from separate files.

use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};

use super::*;

/// A request with the text `SELECT 1` and the job name `copy`, as 0.1.0 stored it.
const SUBMITTED: &[u8] =
    br#"{"format": 1, "id": "a", "request": "CghTRUxFQ1QgMTIEY29weQ==", "given_up": {"1": 4}}"#;
const RUN: &[u8] = br#"{"format": 1, "settings": {"k": "v"}, "finished": {"1": 2}}"#;
const KNOWN: &[u8] = b"\x0a\x04copy\x12\x04copy\x1a\x07running";

/// The same job as one record.
const RECORD: &[u8] = br#"{
    "format": 1,
    "submission": {
        "id": "a",
        "desired_state": "running",
        "request": {"text": "SELECT 1", "job_name": "copy"},
        "abandoned_checkpoints": {"1": 4}
    },
    "last_run": {"settings": {"k": "v"}, "finished": {"1": 2}},
    "jobs": {"copy": {"id": "copy", "name": "copy", "state": "running"}}
}"#;

async fn records(files: &[(&str, &'static [u8])]) -> JobRecords {
    let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    for (name, bytes) in files {
        store.put(&Path::from(format!("jobs/copy/{name}")), (*bytes).into()).await.unwrap();
    }
    JobRecords::new(&store)
}

async fn files(records: &JobRecords) -> Vec<String> {
    records.files.list(None).map_ok(|file| file.location.to_string()).try_collect().await.unwrap()
}

fn job(id: &str, state: &str) -> Job {
    Job { id: id.into(), name: "copy".into(), state: state.into(), ..Job::default() }
}

#[tokio::test]
async fn old_files_are_read_as_a_record_and_replaced_at_the_first_change() {
    let mut expected = records(&[("_record", RECORD)]).await.read("copy").await.unwrap();
    let old = [("submitted", SUBMITTED), ("run", RUN), ("known/copy", KNOWN), ("steps/1/x", RUN)];
    let records = records(&old).await;
    assert_eq!(records.read("copy").await.unwrap(), expected);
    assert_eq!(records.past_jobs().await.unwrap()[0].state, "restarting");

    records.save_status(&job("copy", "finished")).await.unwrap();
    expected.jobs.insert("copy".into(), job("copy", "finished"));
    assert_eq!(records.read("copy").await.unwrap(), expected);
    assert_eq!(files(&records).await, ["jobs/copy/_record", "jobs/copy/steps/1/x"]);
}

#[tokio::test]
async fn an_old_stopped_script_keeps_its_sql_and_is_not_resumed() {
    let records = records(&[("stopped", SUBMITTED), ("known/copy", KNOWN)]).await;
    assert_eq!(records.read("copy").await.unwrap().submission.unwrap().request.text, "SELECT 1");
    assert_eq!(records.resume_request("copy", "m").await.unwrap(), None);
    assert_eq!(records.past_jobs().await.unwrap()[0].state, "failed");
}

#[tokio::test]
async fn files_left_by_an_interrupted_migration_do_not_revive_a_script() {
    let records = records(&[("_record", RECORD), ("submitted", SUBMITTED)]).await;
    records.stop("copy", None).await.unwrap();
    assert_eq!(records.resume_request("copy", "m").await.unwrap(), None);
    assert_eq!(records.remove("copy").await.unwrap(), 2);
    assert!(records.names().await.unwrap().is_empty());
}

#[tokio::test]
async fn stopping_a_submission_leaves_its_successor_running() {
    let records = records(&[("_record", RECORD)]).await;
    records.stop("copy", Some("earlier")).await.unwrap();
    assert!(records.resume_request("copy", "m").await.unwrap().is_some());
    records.stop("copy", Some("a")).await.unwrap();
    assert!(records.resume_request("copy", "m").await.unwrap().is_none());
}

#[tokio::test]
async fn a_change_is_repeated_if_another_writer_gets_in_between() {
    for existing in [&[][..], &[("_record", RECORD)]] {
        let records = records(existing).await;
        let interfere = std::sync::Once::new();
        let change = |record: &mut JobRecord| {
            interfere.call_once(|| {
                let other = job("other", "running");
                futures::FutureExt::now_or_never(records.save_status(&other)).unwrap().unwrap();
            });
            record.jobs.insert("own".into(), job("own", "running"));
        };
        records.update("copy", change).await.unwrap();
        let jobs = records.read("copy").await.unwrap().jobs;
        assert!(jobs.contains_key("own") && jobs.contains_key("other"), "{jobs:?}");
    }
}

#[tokio::test]
async fn a_record_of_a_later_release_is_refused_and_never_overwritten() {
    let records = records(&[("_record", br#"{"format": 99}"#)]).await;
    let refused = records.save_status(&job("copy", "failed")).await.unwrap_err();
    assert!(refused.to_string().contains("99"), "{refused}");
    assert!(records.read("copy").await.is_err());
    assert!(records.names().await.unwrap().contains("copy"));
}
