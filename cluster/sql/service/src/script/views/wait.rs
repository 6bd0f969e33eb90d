//! The waits between the steps of a reconciler.

use std::future::pending;

use rainstorm_base::time::ClockRef;
use rainstorm_master::registry::job::Job;
use rainstorm_pipelines::build::Wait;
use rainstorm_timeline::{Timeline, Timestamp};
use tokio::sync::watch;

use super::builds::Build;

/// Waits until the next step of a build is due. `job` comes with its changes since it was inspected.
pub(super) async fn wait_for(
    wait: Wait,
    job: Option<(&Job, &mut watch::Receiver<()>)>,
    clock: &ClockRef,
    build: &Build,
    timeline: &Timeline,
) {
    let url = &build.url;
    let after = if let Wait::Retry(_, after) = wait { after.map(Timestamp) } else { None };
    let inputs = async {
        if matches!(wait, Wait::Catalog | Wait::Until(_)) {
            return pending().await;
        }
        tokio::select! {
            () = timeline.broken(url) => {}
            () = timeline.input_changed(url, after.unwrap_or_default()), if after.is_some() => {}
        }
    };
    let event = async {
        match (wait, job) {
            (Wait::Until(time) | Wait::Retry(time, _), _) if time <= clock.instant() => {}
            (Wait::Until(time) | Wait::Retry(time, _), _) => clock.sleep_until(time).await,
            (Wait::Catalog, _) | (_, None) => pending().await,
            (Wait::Progress, Some((_, changes))) => _ = changes.changed().await,
            (Wait::Checkpoint(pause), Some((_, changes))) => tokio::select! {
                _ = changes.changed() => {}
                () = clock.sleep(pause) => request_checkpoint(build, timeline),
            },
            (Wait::End, Some((job, _))) => _ = job.ended().await,
        }
    };
    tokio::select! {
        () = build.wake.notified() => {}
        () = inputs => {}
        () = event => {}
    }
}

fn request_checkpoint(build: &Build, timeline: &Timeline) {
    let Some(job) = build.job() else { return };
    job.request_checkpoint();
    // A job with managed inputs needs a tick instead, and gets its first one by itself.
    if job.freshness().checkpoint > 0 {
        timeline.request_checkpoint(&build.url);
    }
}
