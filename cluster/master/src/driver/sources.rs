//! The master's part in sources that have an enumerator: it waits for their servers, collects
//! their warnings, tells workers which splits are known, and announces committed checkpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use rainstorm_core::StageId;
use rainstorm_core::connector::{self, CommitId, ConnectorContext};
use rainstorm_core::graph::{JobGraph, SourceSpec, Stage};
use rainstorm_core::{Error, ErrorKind, Result};
use rainstorm_jobs::{Deployment, JobState, OperatorKey, Prepared, SourceState};
use rainstorm_proto::worker::KnownSplits;

use super::Driver;
use super::preparation::Preparation;
use super::worker_channel::Command;

/// The delay before a request is repeated, and before a slow one is shown to users.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long the start of a job waits for the warnings about its servers.
const WARNINGS_TIMEOUT: Duration = Duration::from_secs(3);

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

impl Preparation {
    /// Repeats a request to a source after transient errors, until the job is stopped. Meanwhile,
    /// the job's status has the text `waiting` and the last error.
    pub(super) async fn retry<T, F: Future<Output = Result<T>>>(
        &self,
        waiting: String,
        request: impl Fn() -> F,
    ) -> Result<T> {
        let (job, clock, stopping) = (&self.job, &self.runner.node.clock, &self.stopping);
        let answer = async {
            loop {
                let reason = match request().await {
                    Err(error) if error.kind() == ErrorKind::Retry => format!("{waiting}: {error}"),
                    answer => return answer,
                };
                if job.sources.set_wait(Some(reason.clone())).is_none_or(|it| it == waiting) {
                    tracing::warn!(job_id = %job.id, "{reason}");
                }
                clock.sleep(RETRY_INTERVAL).await;
            }
        };
        let stopped = async {
            if stopping.run_until_cancelled(clock.sleep(RETRY_INTERVAL)).await.is_some() {
                job.sources.set_wait(job.sources.wait().or_else(|| Some(waiting.clone())));
            }
            stopping.cancelled().await;
        };
        let answer = tokio::select! {
            answer = answer => answer,
            () = stopped => Err(Error::Cancelled),
        };
        job.sources.set_wait(None);
        answer
    }

    /// Records the warnings about the servers of the job's sources, except those that are slow.
    pub(super) async fn ask_for_warnings(&self) {
        let specs = self.graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        let mut requests = Vec::new();
        for spec in specs.filter(|spec| spec.query.is_none()) {
            let source = connector::source(spec, &self.runner.connectors).ok();
            let Some(enumerator) = source.and_then(|it| it.enumerator()) else { continue };
            requests.push(async move {
                tokio::select! {
                    biased;
                    warnings = enumerator.server_warnings() => warnings,
                    () = self.stopping.cancelled() => Vec::new(),
                    () = self.runner.node.clock.sleep(WARNINGS_TIMEOUT) => Vec::new(),
                }
            });
        }
        let warnings = join_all(requests).await;
        self.job.record_server_warnings(warnings.concat());
    }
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
