//! Gives the errors of builds and the warnings of their jobs to the [stored statuses](crate::script::pipelines).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::Materialization;
use rainstorm_master::registry::job::Job;
use rainstorm_pipelines::build::State;
use rainstorm_pipelines::status::{ErrorState, LastError, Status, Warning};

use super::builds::{Build, url_of};
use crate::script::pipelines::Pipelines;

/// The shortest and the longest time between two looks at a job. It does not announce its waits.
const LOOK_PAUSE_MIN: Duration = Duration::from_secs(1);
const LOOK_PAUSE_MAX: Duration = Duration::from_secs(10);

/// What has been noted about one job.
#[derive(Default)]
struct Noted {
    input_warnings: usize,
    restarts_until_ms: TimestampMs,
    wait: Option<String>,
    counts: BTreeMap<&'static str, u64>,
}

impl Noted {
    /// Returns the warnings of a job since the last call.
    fn take_news(&mut self, job: &Job, now_ms: TimestampMs) -> Vec<Warning> {
        let mut messages = job.warnings_after(self.input_warnings);
        self.input_warnings += messages.len();
        messages.extend(job.take_commit_warnings());
        let wait = job.waits_for_source().or_else(|| job.waits_for_sink());
        if wait != self.wait {
            messages.extend(wait.iter().map(|wait| format!("its job was {wait}")));
            self.wait = wait;
        }
        let described = job.describe();
        for (cause, at_ms) in described.restart_causes.iter().zip(described.restart_times_ms) {
            if at_ms > self.restarts_until_ms {
                self.restarts_until_ms = at_ms;
                messages.push(format!("its job has restarted: {cause}"));
            }
        }
        let warning = |message, count| Warning { message, count, at_ms: now_ms };
        let mut news: Vec<_> = messages.into_iter().map(|message| warning(message, None)).collect();
        let progress = job.progress();
        for (message, count) in [
            ("malformed rows were skipped", progress.skipped_rows),
            ("rows without event time (NULL) were dropped", progress.untimed_rows),
            ("retractions matched no row", progress.unmatched_retractions),
            ("retractions of expired rows were dropped", progress.expired_retractions),
            ("keys had several rows, of which the last was kept", progress.crowded_keys),
        ] {
            // A restart restores the counts of its checkpoint.
            let known = self.counts.entry(message).or_default();
            if count > *known {
                *known = count;
                news.push(warning(message.to_owned(), Some(count)));
            }
        }
        news
    }
}

impl Pipelines {
    /// Changes the status of a view, if this build is its newest.
    pub(super) fn change_status(&self, build: &Build, change: impl FnOnce(&mut Status)) {
        let object = lock(&build.notes).object;
        if let Some(object) = object {
            self.statuses.change(object, change);
        }
    }

    /// Notes the error that a state of a build has or resolves.
    pub(super) fn note_state(&self, build: &Build, state: &State) {
        let (state, message, checkpoint) = match state {
            State::Suspended => return,
            State::Active | State::Complete => return self.change_status(build, Status::resolve),
            State::Failed(failure) => (ErrorState::Failed, &failure.error, failure.checkpoint),
            State::Stale(why) => (ErrorState::Stale, why, self.last_checkpoint(build)),
            State::Forbidden(why) => (ErrorState::Forbidden, why, self.last_checkpoint(build)),
        };
        self.note_error(build, state, message.clone(), checkpoint);
    }

    pub(super) fn note_error(
        &self,
        build: &Build,
        state: ErrorState,
        message: String,
        checkpoint: u64,
    ) {
        let at_ms = self.node.clock.now_ms();
        let error = LastError { state, message, at_ms, owner: build.name.clone(), checkpoint };
        self.change_status(build, |status| status.fail(error));
    }

    /// Returns the error of a view's newest build under an earlier leader, until this leader knows better.
    pub(super) async fn inherited_error(
        &self,
        object: u64,
        record: &Materialization,
    ) -> Option<LastError> {
        let status = self.statuses.get(object).await;
        let name = record.build_name(record.build);
        status.inherited_error(&name, 0)?;
        let timeline = self.timeline().await.ok();
        let checkpoint = timeline.and_then(|timeline| timeline.checkpoint(&url_of(&name)));
        let checkpoint = checkpoint.map_or(0, |checkpoint| checkpoint.number);
        let error = status.inherited_error(&name, checkpoint)?;
        // A suspended view is not examined, so these causes may be gone.
        let is_outdated =
            record.is_suspended && matches!(error.state, ErrorState::Stale | ErrorState::Forbidden);
        (!is_outdated).then(|| error.clone())
    }

    /// Notes the warnings of a build's job until it has ended.
    pub(super) fn watch_job(self: &Arc<Self>, build: &Arc<Build>, job: &Arc<Job>) {
        let (pipelines, build, job) = (Arc::clone(self), Arc::clone(build), Arc::clone(job));
        self.spawn(async move {
            let clock = &pipelines.node.clock;
            let mut changes = job.changes();
            // An adopted job has the restarts that an earlier leader has noted.
            let mut noted = Noted { restarts_until_ms: clock.now_ms(), ..Noted::default() };
            loop {
                // The counts of a checkpoint arrive after it.
                clock.sleep(LOOK_PAUSE_MIN).await;
                let has_ended = job.state().is_end();
                for warning in noted.take_news(&job, clock.now_ms()) {
                    pipelines.change_status(&build, |status| status.warn(warning));
                }
                pipelines.note_late_rows(&build);
                if has_ended {
                    return;
                }
                tokio::select! {
                    _ = changes.changed() => {}
                    () = clock.sleep(LOOK_PAUSE_MAX) => {}
                }
            }
        });
    }
}
