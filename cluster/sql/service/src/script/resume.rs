//! Resumes the scripts that were submitted to earlier leaders.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use rainstorm_base::backoff::Backoff;
use rainstorm_core::{Error, ErrorKind, Result};
use rainstorm_proto::client::execute_event::Event;
use tokio::sync::mpsc;

use super::{Resumed, Scripts};

/// How long a leader waits for the nodes that hold a script's checkpoint. One that has just started
/// knows no nodes.
const FILES_TIMEOUT: Duration = Duration::from_mins(10);
/// The initial delay between retries.
const PAUSE: Duration = Duration::from_millis(500);
/// The longest delay between attempts to start a suspended script.
const PAUSE_MAX: Duration = Duration::from_mins(1);

/// Resumes every submitted script. It keeps trying until the term ends.
///
/// The leases of the former leader are unknown, so no replaced file is deleted until each script has had an attempt.
pub(crate) async fn resume_submitted(scripts: Arc<Scripts>) {
    let lease = scripts.runner.timeline().lease_all_files(None);
    let mut backoff = Backoff::new(PAUSE, PAUSE_MAX);
    let names = loop {
        match scripts.node.job_records().names().await {
            Ok(names) => break names,
            Err(error) => tracing::warn!(%error, "submitted scripts cannot be listed yet"),
        }
        scripts.node.clock.sleep(backoff.next_delay()).await;
    };
    let resume = |name| resume_or_suspend(&scripts, name, Arc::clone(&lease));
    let resumed = join_all(names.iter().map(String::as_str).map(resume));
    drop(lease);
    resumed.await;
}

/// Starts a script. If it cannot be read, planned or admitted, it is suspended and tried again.
async fn resume_or_suspend(scripts: &Arc<Scripts>, name: &str, lease: Arc<()>) {
    let mut lease = Some(lease);
    let (mut backoff, mut last_error) = (Backoff::new(PAUSE, PAUSE_MAX), String::new());
    let start = || async {
        match scripts.pipelines.adopt_view_job(name).await {
            Ok(true) => Ok(()),
            Ok(false) => resume(scripts, name).await,
            // Resuming waits for the record, which may then turn out to be a view's.
            Err(_) => {
                resume(scripts, name).await?;
                scripts.pipelines.adopt_view_job(name).await.map(drop)
            }
        }
    };
    while let Err(error) = start().await {
        drop(lease.take());
        let error = error.to_string();
        if error != last_error {
            tracing::error!(job_id = name, error, "a submitted script is suspended");
        }
        scripts.jobs.suspend(name, &error);
        scripts.node.clock.sleep(backoff.next_delay()).await;
        last_error = error;
        // The script may have been cancelled, removed or replaced.
        if scripts.jobs.suspended_of(name).is_empty() {
            return;
        }
    }
}

/// Starts the active submission of a name from its latest checkpoints.
pub(super) async fn resume(scripts: &Arc<Scripts>, name: &str) -> Result<()> {
    let clock = &scripts.node.clock;
    let deadline = clock.instant() + FILES_TIMEOUT;
    let found = loop {
        match scripts.node.job_records().resume_request(name, &scripts.node.writer).await {
            Err(error) if error.kind() == ErrorKind::Retry && clock.instant() < deadline => {
                tracing::info!(job_id = name, %error, "a submitted script waits for its files");
                clock.sleep(PAUSE).await;
            }
            found => break found?,
        }
    };
    let Some((id, request)) = found else { return Ok(()) };
    // The events end once the script has started. The list of jobs shows its further progress.
    let (events, mut unread) = mpsc::channel(1);
    let resumed = Resumed { name: name.to_owned(), submission: id };
    rainstorm_base::spawn(Arc::clone(scripts).execute(request, Some(resumed), events));
    while let Some(event) = unread.recv().await {
        if let Ok(event) = event
            && let Some(Event::Failed(failed)) = event.event
        {
            let causes = std::iter::once(failed.message).chain(failed.causes);
            return Err(Error::Invalid(causes.collect::<Vec<_>>().join(": ")));
        }
    }
    tracing::info!(job_id = name, "a submitted script has resumed");
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use object_store::ObjectStore;
    use rainstorm_jobs::record::{DesiredState, JobRecords, Submission};
    use rainstorm_jobs::testing::LossyStore;
    use rainstorm_proto::client::ExecuteRequest;

    use super::*;
    use crate::testing::master;

    #[tokio::test]
    async fn a_script_is_resumed_after_a_listing_has_failed() {
        let store = Arc::new(LossyStore::default());
        let files: Arc<dyn ObjectStore> = Arc::clone(&store) as _;
        let text =
            "CREATE TABLE b (n INT) WITH ('connector' = 'blackhole'); INSERT INTO b VALUES (1);";
        let (text, job_name) = (text.to_owned(), "copy".to_owned());
        let request =
            ExecuteRequest { text, job_name, detached: true, ..ExecuteRequest::default() };
        let submission = Submission {
            id: "id".into(),
            desired_state: DesiredState::Running,
            request,
            abandoned_checkpoints: [].into(),
        };
        let records = JobRecords::new(&files);
        records.update("copy", |it| it.submission = Some(submission.clone())).await.unwrap();
        let master = master(&files).await;
        store.fails_listing.store(true, Ordering::Relaxed);
        resume_submitted(Arc::clone(&master.scripts)).await;
        assert!(!store.fails_listing.load(Ordering::Relaxed));
        while master.coordinator.jobs.running_inserts("copy").is_empty() {
            tokio::task::yield_now().await;
        }
    }
}
