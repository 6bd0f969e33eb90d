//! Has workers commit to the tables that have a [`TableCommitter`], and maintain them.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_core::connector::outbox::TableCommitter;
use rainstorm_core::connector::{CommitId, Committable};
use rainstorm_core::graph::SinkSpec;
use rainstorm_core::{Error, ErrorKind, JobId, OperatorId, Result};
use rainstorm_jobs::codec::encode_sink;
use rainstorm_jobs::{CheckpointRef, Failure};
use rainstorm_proto::worker::PublishRequest;

use super::{Outboxes, checkpoint_of, transient};

/// How long a job that has ended waits for the commit of its last checkpoints.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(20);

impl Outboxes {
    fn committers(&self) -> impl Iterator<Item = (&SinkSpec, &dyn TableCommitter)> {
        self.direct_sinks.iter().filter_map(|(spec, sink)| Some((spec, sink.committer()?)))
    }

    /// Returns the name of a table to which workers publish, with or without an outbox.
    pub(in crate::driver) fn any_published_table(&self) -> Option<&str> {
        self.any_table().or_else(|| self.committers().next().map(|(spec, _)| spec.table.as_str()))
    }

    /// Refuses a rollback.
    pub(super) async fn check_committers(
        &self,
        run: &JobId,
        restored: CheckpointRef,
    ) -> Result<()> {
        for (spec, committer) in self.committers() {
            let check = || committer.check_restore(run, checkpoint_of(restored));
            self.unless_stopped(self.patiently(spec, check)).await?;
        }
        Ok(())
    }

    /// Hands a committed checkpoint to the tables, however long that takes. Returns the requests that
    /// have changed a table.
    pub(in crate::driver) async fn commit_tables(
        &self,
        generation: u64,
        id: &CommitId,
        committables: &BTreeMap<OperatorId, Vec<Committable>>,
        is_due: bool,
    ) -> Result<Vec<PublishRequest>> {
        let mut changed = Vec::new();
        for (spec, _) in self.committers() {
            let empty = PublishRequest {
                sink: Some(encode_sink(spec)?),
                state_directory: self.store.state_directory().to_string(),
                run: id.job.to_string(),
                generation,
                checkpoint_generation: id.generation.0,
                epoch: id.epoch.0,
                is_last: id.last,
                is_due: is_due || id.last,
                ..PublishRequest::default()
            };
            let staged = committables.get(&spec.id).into_iter().flatten();
            let committables = staged.map(|committable| committable.0.clone()).collect();
            let request = PublishRequest { committables, ..empty.clone() };
            lock(&self.postponed).remove(&spec.id);
            let result = self.patiently(spec, || self.ask_worker(&request)).await;
            let is_stuck = result.as_ref().is_err_and(|error| error.kind() == ErrorKind::Invalid);
            self.is_stuck.store(is_stuck, Ordering::Relaxed);
            if result? {
                changed.push(empty);
            } else if !request.is_due {
                lock(&self.postponed).insert(spec.id, empty);
            }
        }
        Ok(changed)
    }

    /// Runs a round of maintenance after each of these commits, unless the job is being stopped.
    pub(in crate::driver) async fn maintain_tables(&self, commits: Vec<PublishRequest>) {
        for commit in commits {
            let request = PublishRequest { maintains: true, ..commit };
            match self.unless_stopped(self.ask_worker(&request)).await {
                Ok(_) | Err(Error::Cancelled) => {}
                Err(error) => self.job.warn_of_commit(format!(
                    "maintenance failed, and is repeated after the next commit: {}",
                    Failure::from(error).text()
                )),
            }
        }
    }

    /// Commits the checkpoints that wait for a commit interval, when the job has ended.
    pub(super) async fn commit_postponed(&self) {
        let postponed = std::mem::take(&mut *lock(&self.postponed));
        for request in postponed.into_values() {
            let request = PublishRequest { is_due: true, ..request };
            let result = tokio::select! {
                result = self.ask_worker(&request) => result,
                () = self.clock.sleep(FLUSH_TIMEOUT) => Err(transient("the commit timed out".into())),
            };
            if let Err(error) = result {
                self.job.warn_of_commit(format!(
                    "the rows of the last checkpoints may reach their table only when the job is \
                     restored: {}",
                    Failure::from(error).text()
                ));
            }
        }
    }
}
