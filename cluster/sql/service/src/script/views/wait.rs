//! The waits between the steps of a reconciler.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::{ClockRef, Instant};
use rainstorm_master::registry::job::Job;
use rainstorm_timeline::{Timeline, Timestamp};
use tokio::sync::watch;

use super::builds::Build;

/// What the next step waits for, apart from a change of the build's definitions in the catalog.
pub(super) enum Wait {
    Catalog,
    Until(Instant),
    /// The next checkpoint or state of the job, or the loss of an input.
    Progress(watch::Receiver<()>),
    /// As `Progress`, and the job is asked for a checkpoint after this time.
    Checkpoint(watch::Receiver<()>, Duration),
    /// The end of the job, or the loss of an input.
    End(Arc<Job>),
    /// This time, a change of an input after the timestamp, or the loss of an input.
    Retry(Instant, Option<Timestamp>),
}

impl Wait {
    pub(super) async fn run(self, clock: &ClockRef, build: &Build, timeline: &Timeline) {
        let url = &build.url;
        let has_inputs = !matches!(self, Self::Catalog | Self::Until(_));
        let after = if let Self::Retry(_, after) = &self { *after } else { None };
        let inputs = async {
            if !has_inputs {
                return pending().await;
            }
            tokio::select! {
                () = timeline.broken(url) => {}
                () = timeline.input_changed(url, after.unwrap_or_default()), if after.is_some() => {}
            }
        };
        let event = async {
            match self {
                Self::Catalog => pending().await,
                Self::Until(time) | Self::Retry(time, _) if time <= clock.instant() => {}
                Self::Until(time) | Self::Retry(time, _) => clock.sleep_until(time).await,
                Self::Progress(mut changes) => _ = changes.changed().await,
                Self::Checkpoint(mut changes, pause) => tokio::select! {
                    _ = changes.changed() => {}
                    () = clock.sleep(pause) => request_checkpoint(build, timeline),
                },
                Self::End(job) => _ = job.ended().await,
            }
        };
        tokio::select! {
            () = build.wake.notified() => {}
            () = inputs => {}
            () = event => {}
        }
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
