//! The master's part in sources that have an enumerator: it lists their first splits, tells workers
//! which splits are known, and announces committed checkpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rainstorm_base::time::Clock;
use rainstorm_engine::StageId;
use rainstorm_engine::connector::{self, CommitId, ConnectorContext, Split, SplitEnumerator};
use rainstorm_engine::graph::{JobGraph, SourceSpec, Stage};
use rainstorm_engine::{Error, ErrorKind, Result};
use rainstorm_jobs::{Deployment, JobState, OperatorKey, Prepared, SourceState};
use rainstorm_proto::worker::KnownSplits;
use tokio_util::sync::CancellationToken;

use super::Driver;
use super::worker_channel::Command;
use crate::registry::job::Job;

/// The delay before splits are listed again, and before a slow listing is shown to users.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The splits that a job without a checkpoint starts with, for each source that has an enumerator.
pub(crate) type InitialSplits = BTreeMap<OperatorKey, SourceState>;

/// Returns the stages whose source has an enumerator.
pub(super) fn enumerated_stages(
    graph: &JobGraph,
    connectors: &ConnectorContext,
) -> BTreeSet<StageId> {
    // An invalid source is reported when its splits are listed or its tasks start.
    let has_enumerator = |spec: &SourceSpec| {
        spec.query.is_none()
            && connector::source(spec, connectors).is_ok_and(|it| it.enumerator().is_some())
    };
    let stages = graph.stages.iter().filter(|it| it.source.as_ref().is_some_and(has_enumerator));
    stages.map(|stage| stage.id).collect()
}

/// Lists the initial splits of a table. It retries transient errors until `stopping` is cancelled,
/// and shows them in the job's status.
pub(super) async fn wait_for_splits(
    enumerator: &dyn SplitEnumerator,
    table: &str,
    job: &Job,
    clock: &dyn Clock,
    stopping: &CancellationToken,
) -> Result<Vec<Split>> {
    let waiting = format!("waiting for the splits of table '{table}'");
    let list = async {
        loop {
            match enumerator.initial_splits().await {
                Err(error) if error.kind() == ErrorKind::Retry => {
                    let reason = format!("{waiting}: {error}");
                    if job.sources.set_wait(Some(reason.clone())).is_none_or(|it| it == waiting) {
                        tracing::warn!(job_id = %job.id, "{reason}");
                    }
                    clock.sleep(RETRY_INTERVAL).await;
                }
                listed => return listed,
            }
        }
    };
    let stopped = async {
        if stopping.run_until_cancelled(clock.sleep(RETRY_INTERVAL)).await.is_some() {
            job.sources.set_wait(job.sources.wait().or_else(|| Some(waiting.clone())));
        }
        stopping.cancelled().await;
    };
    let listed = tokio::select! {
        listed = list => listed,
        () = stopped => Err(Error::Cancelled),
    };
    job.sources.set_wait(None);
    listed
}

impl Driver {
    /// Keeps the initial splits for the record of each attempt. Listing them again after a failover
    /// would skip the rows that have arrived since, if the table starts at its latest rows.
    pub(super) fn keep_initial_splits(&mut self, prepared: &Prepared) {
        let of_stage = |id: &StageId| {
            let Stage { source, .. } = self.run.graph.stage(*id);
            let (source, splits) = (source.as_ref()?, prepared.splits.get(id)?.clone());
            Some((OperatorKey(source.id), SourceState { table: source.table.clone(), splits }))
        };
        let stages = enumerated_stages(&self.run.graph, &self.runner.connectors);
        self.initial_splits = stages.iter().filter_map(of_stage).collect();
    }

    /// Lists the splits of all subtasks, so that none discovers a split that another one reads.
    pub(super) fn known_splits(&self, deployment: &Deployment) -> Vec<KnownSplits> {
        let of_stage = |stage: StageId| {
            let splits = deployment.splits.iter().filter(|(task, _)| task.stage == stage);
            let ids = splits.flat_map(|(_, splits)| splits).map(|state| state.split.id.clone());
            KnownSplits { stage: stage.0, ids: ids.collect() }
        };
        let stages = enumerated_stages(&deployment.graph.0, &self.runner.connectors);
        stages.into_iter().map(of_stage).collect()
    }

    /// Tells the running tasks that their checkpoint is committed. The notice precedes any command
    /// that stops them afterwards.
    pub(super) fn announce_commit(&self, id: &CommitId) {
        if self.has_enumerators && self.run.config.durable && self.job.state() == JobState::Running
        {
            for worker in self.job.slots().keys() {
                self.command(worker, Command::Committed { epoch: id.epoch, is_last: id.last });
            }
        }
    }
}
