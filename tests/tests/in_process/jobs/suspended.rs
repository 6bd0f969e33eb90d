//! Submitted jobs that the next leader cannot resume.

use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_cluster::fs::RemoteStore;
use rainstorm_core::time::{Clock as _, SystemClock};
use rainstorm_proto::client::{CancelJobRequest, ExecuteRequest, Job, ListJobsRequest};

use super::testbed::{Testbed, numbers, script, with};

const RECORD: &str = "jobs/copy/_record";
const STOPPED: &str = r#""desired_state": "stopped""#;

async fn cancel(testbed: &Testbed) {
    let request = CancelJobRequest { job_id: "copy".into() };
    testbed.client().cancel_job(request).await.expect("cancelled");
}

/// Submits a job that would run for hours, and waits for a checkpoint.
async fn running() -> Testbed {
    let testbed = Testbed::with(|config| config.takes_up = true).await;
    let text = numbers(10_000_000, 1000);
    let request = ExecuteRequest { detached: true, job_name: "copy".into(), ..script(&text) };
    let request = with(request, &[("execution.checkpointing.interval", "50 ms")]);
    let mut events = testbed.client().execute(request).await.expect("submitted").into_inner();
    while events.message().await.expect("event").is_some() {}
    until(&testbed, |job| job.epoch > 1).await;
    testbed
}

async fn until(testbed: &Testbed, is_reached: impl Fn(&Job) -> bool) -> Job {
    loop {
        let listed = testbed.client().list_jobs(ListJobsRequest::default()).await;
        match listed.ok().and_then(|listed| listed.into_inner().jobs.into_iter().next()) {
            Some(job) if is_reached(&job) => return job,
            Some(job) => assert_ne!(job.state, "failed", "{job:?}"),
            None => {}
        }
        SystemClock.sleep(Duration::from_millis(5)).await;
    }
}

fn files(testbed: &Testbed) -> Arc<dyn ObjectStore> {
    Arc::new(RemoteStore::of_masters(vec![testbed.address()], None).expect("store"))
}

async fn read(testbed: &Testbed, path: &str) -> String {
    let bytes = files(testbed).get(&Path::from(path)).await.expect("file").bytes().await;
    String::from_utf8(bytes.expect("bytes").to_vec()).expect("text")
}

async fn write(testbed: &Testbed, path: &str, text: String) {
    files(testbed).put(&Path::from(path), text.into()).await.expect("written");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_with_a_record_of_a_later_release_is_suspended_and_resumes_once_it_is_repaired() {
    let testbed = running().await;
    let record = read(&testbed, RECORD).await;
    write(&testbed, RECORD, r#"{"format": 99, "other": true}"#.into()).await;
    let testbed = testbed.restart().await;
    let suspended = until(&testbed, |job| job.state == "suspended").await;
    assert!(suspended.error.contains("99"), "{suspended:?}");
    write(&testbed, RECORD, record).await;
    let resumed = until(&testbed, |job| job.state == "running" && job.rows_in > 0).await;
    assert!(resumed.epoch > 1, "{resumed:?}");
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_does_not_fit_its_checkpoint_stays_suspended_until_it_is_cancelled() {
    let testbed = running().await;
    let submitted = read(&testbed, RECORD).await;
    cancel(&testbed).await;
    while !read(&testbed, RECORD).await.contains(STOPPED) {
        SystemClock.sleep(Duration::from_millis(5)).await;
    }
    // Undo the cancellation, with a checkpoint that no query fits.
    write(&testbed, RECORD, submitted).await;
    let manifests = Path::from("jobs/copy/steps/1/manifests");
    for manifest in
        files(&testbed).list_with_delimiter(Some(&manifests)).await.expect("list").objects
    {
        let path = manifest.location.to_string();
        let text = read(&testbed, &path).await.replace("\"key_groups\": 1600", "\"key_groups\": 7");
        write(&testbed, &path, text).await;
    }
    let mut testbed = testbed;
    for _ in 0..2 {
        testbed = testbed.restart().await;
        let suspended = until(&testbed, |job| job.state == "suspended").await;
        assert!(suspended.error.contains("has 7 key groups"), "{suspended:?}");
        assert!(read(&testbed, RECORD).await.contains("INSERT INTO"));
    }
    cancel(&testbed).await;
    let testbed = testbed.restart().await;
    assert_eq!(until(&testbed, |_| true).await.state, "cancelled");
    let record = read(&testbed, RECORD).await;
    assert!(record.contains(STOPPED) && record.contains("INSERT INTO"), "{record}");
    testbed.stop().await;
}
