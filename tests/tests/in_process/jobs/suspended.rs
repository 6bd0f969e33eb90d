//! Submitted jobs that the next leader cannot resume.

use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_cluster::fs::RemoteStore;
use rainstorm_cluster::node::{Config, Node};
use rainstorm_engine::time::{Clock as _, SystemClock};
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::client::{CancelJobRequest, ExecuteRequest, Job, ListJobsRequest};
use tempfile::TempDir;
use tonic::transport::Channel;

use super::testbed::{numbers, script, with};

const RECORD: &str = "jobs/copy/_record";
const STOPPED: &str = r#""desired_state": "stopped""#;

/// A node that resumes submitted jobs, which an embedded cluster does not.
struct Testbed {
    node: Node,
    client: ClientClient<Channel>,
    data: TempDir,
}

impl Testbed {
    async fn start(data: TempDir) -> Self {
        let config = Config::new(data.path().join("data"), "127.0.0.1:0".parse().expect("address"));
        let node = Node::start(Config { slots: Some(2), takes_up: true, ..config }).await;
        let node = node.expect("node");
        let endpoint = Channel::from_shared(format!("http://{}", node.address())).expect("address");
        Self { client: ClientClient::new(endpoint.connect_lazy()), node, data }
    }

    async fn job(&self) -> Option<Job> {
        let listed = self.client.clone().list_jobs(ListJobsRequest::default()).await;
        listed.ok()?.into_inner().jobs.into_iter().next()
    }

    async fn cancel(&self) {
        let request = CancelJobRequest { job_id: "copy".into() };
        self.client.clone().cancel_job(request).await.expect("cancelled");
    }
}

/// Submits a job that would run for hours, and waits for a checkpoint.
async fn running() -> Testbed {
    let testbed = Testbed::start(tempfile::tempdir().expect("directory")).await;
    let text = numbers(10_000_000, 1000);
    let request = ExecuteRequest { detached: true, job_name: "copy".into(), ..script(&text) };
    let request = with(request, &[("execution.checkpointing.interval", "50 ms")]);
    let mut events = testbed.client.clone().execute(request).await.expect("submitted").into_inner();
    while events.message().await.expect("event").is_some() {}
    until(&testbed, |job| job.epoch > 1).await;
    testbed
}

async fn until(testbed: &Testbed, is_reached: impl Fn(&Job) -> bool) -> Job {
    loop {
        match testbed.job().await {
            Some(job) if is_reached(&job) => return job,
            Some(job) => assert_ne!(job.state, "failed", "{job:?}"),
            None => {}
        }
        SystemClock.sleep(Duration::from_millis(5)).await;
    }
}

async fn restarted(Testbed { node, data, .. }: Testbed) -> Testbed {
    node.stop().await;
    Testbed::start(data).await
}

fn files(testbed: &Testbed) -> Arc<dyn ObjectStore> {
    Arc::new(RemoteStore::of_masters(vec![testbed.node.address().to_owned()], None).expect("store"))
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
    let testbed = restarted(testbed).await;
    let suspended = until(&testbed, |job| job.state == "suspended").await;
    assert!(suspended.error.contains("99"), "{suspended:?}");
    write(&testbed, RECORD, record).await;
    let resumed = until(&testbed, |job| job.state == "running" && job.rows_in > 0).await;
    assert!(resumed.epoch > 1, "{resumed:?}");
    testbed.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_does_not_fit_its_checkpoint_stays_suspended_until_it_is_cancelled() {
    let testbed = running().await;
    let submitted = read(&testbed, RECORD).await;
    testbed.cancel().await;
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
        let text = read(&testbed, &path).await.replace("\"key_groups\": 256", "\"key_groups\": 7");
        write(&testbed, &path, text).await;
    }
    let mut testbed = testbed;
    for _ in 0..2 {
        testbed = restarted(testbed).await;
        let suspended = until(&testbed, |job| job.state == "suspended").await;
        assert!(suspended.error.contains("has 7 key groups"), "{suspended:?}");
        assert!(read(&testbed, RECORD).await.contains("INSERT INTO"));
    }
    testbed.cancel().await;
    let testbed = restarted(testbed).await;
    assert_eq!(until(&testbed, |_| true).await.state, "cancelled");
    let record = read(&testbed, RECORD).await;
    assert!(record.contains(STOPPED) && record.contains("INSERT INTO"), "{record}");
    testbed.node.stop().await;
}
