//! Submitted jobs that the next leader cannot resume.

use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_cluster::embedded::{Cluster, Config};
use rainstorm_cluster::fs::RemoteStore;
use rainstorm_engine::time::{Clock as _, SystemClock};
use rainstorm_proto::client::{CancelJobRequest, ExecuteRequest, Job};

use crate::testbed::{Testbed, numbers, script, with};

const HEAD: &str = "jobs/copy/steps/1/head";

/// Submits a job that would run for hours, and waits for a checkpoint.
async fn running() -> Testbed {
    let testbed = Testbed::start().await;
    let text = numbers(10_000_000, 1000);
    let request = ExecuteRequest { detached: true, job_name: "copy".into(), ..script(&text) };
    testbed.run(with(request, &[("execution.checkpointing.interval", "50 ms")])).await;
    until(&testbed, |job| job.epoch > 1).await;
    testbed
}

async fn until(testbed: &Testbed, is_reached: impl Fn(&Job) -> bool) -> Job {
    loop {
        match testbed.job("copy").await {
            Some(job) if is_reached(&job) => return job,
            Some(job) => assert_ne!(job.state, "failed", "{job:?}"),
            None => {}
        }
        SystemClock.sleep(Duration::from_millis(5)).await;
    }
}

async fn restarted(Testbed { cluster, data }: Testbed) -> Testbed {
    cluster.stop().await;
    let config = Config { slots: Some(2), ..Config::new(data.path().join("data")) };
    Testbed { cluster: Cluster::start(config).await.expect("cluster"), data }
}

fn files(testbed: &Testbed) -> Arc<dyn ObjectStore> {
    Arc::new(RemoteStore::of_masters(vec![testbed.cluster.address()], None).expect("store"))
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
    let record = read(&testbed, "jobs/copy/run").await;
    write(&testbed, "jobs/copy/run", r#"{"format": 99, "other": true}"#.into()).await;
    let testbed = restarted(testbed).await;
    let suspended = until(&testbed, |job| job.state == "suspended").await;
    assert!(suspended.error.contains("it has format 99"), "{suspended:?}");
    write(&testbed, "jobs/copy/run", record).await;
    let resumed = until(&testbed, |job| job.state == "running" && job.rows_in > 0).await;
    assert!(resumed.epoch > 1, "{resumed:?}");
    testbed.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_does_not_fit_its_checkpoint_stays_suspended_until_it_is_cancelled() {
    let testbed = running().await;
    let submitted = read(&testbed, "jobs/copy/submitted").await;
    testbed.cluster.client().cancel_job(cancel()).await.expect("cancelled");
    while files(&testbed).head(&Path::from("jobs/copy/stopped")).await.is_err() {
        SystemClock.sleep(Duration::from_millis(5)).await;
    }
    // Undo the cancellation, with a checkpoint that no query fits.
    write(&testbed, "jobs/copy/submitted", submitted.clone()).await;
    let epoch = until(&testbed, |job| job.state == "cancelled").await.epoch;
    assert!(read(&testbed, HEAD).await.contains(&format!("\"epoch\": {epoch}")));
    let manifests = Path::from("jobs/copy/steps/1/manifests");
    for manifest in
        files(&testbed).list_with_delimiter(Some(&manifests)).await.expect("list").objects
    {
        let path = manifest.location.to_string();
        let text = read(&testbed, &path).await.replace("\"key_groups\": 256", "\"key_groups\": 7");
        write(&testbed, &path, text).await;
    }
    let mut testbed = testbed;
    for _ in 0..2 {
        testbed = restarted(testbed).await;
        let suspended = until(&testbed, |job| job.state == "suspended").await;
        assert!(suspended.error.contains("divided by 7"), "{suspended:?}");
        assert_eq!(read(&testbed, "jobs/copy/submitted").await, submitted);
    }
    testbed.cluster.client().cancel_job(cancel()).await.expect("cancelled");
    let testbed = restarted(testbed).await;
    assert_eq!(testbed.job("copy").await.expect("listed").state, "cancelled");
    assert_eq!(read(&testbed, "jobs/copy/stopped").await, submitted);
    testbed.cluster.stop().await;
}

fn cancel() -> CancelJobRequest {
    CancelJobRequest { job_id: "copy".into() }
}
