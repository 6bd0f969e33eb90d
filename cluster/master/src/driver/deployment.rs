//! Deploys or adopts the tasks of an attempt, and opens the channels to their workers.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_base::log_target::EVENTS;
use rainstorm_core::graph::{JobGraph, SinkTarget, Stage};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Attempt, Generation, Result, StageId};
use rainstorm_jobs::{Adopted, Deployment, Message, WorkerId};
use rainstorm_proto::current::worker::DeployRequest;
use rainstorm_proto::worker::StateReference;
use rainstorm_proto::worker::state_reference::Location;
use rainstorm_runtime::state::{TaskList, file};
use rainstorm_runtime::task::TaskId;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::Driver;
use super::division::{Divisible, with_shares};
use super::worker_channel::{Command, WorkerChannel};
use crate::convert::deploy_request;

impl Driver {
    pub(super) fn command(&self, worker: &WorkerId, command: Command) {
        if let Some(channel) = self.channels.get(worker) {
            // A channel ends only after its sender has been dropped.
            let _ = channel.send(command);
        }
    }

    pub(super) fn deploy(&mut self, worker: WorkerId, deployment: &Deployment) {
        let reshared;
        let mut deployment = deployment;
        if let Some(view) = &mut self.view {
            reshared = Deployment { splits: with_shares(deployment), ..deployment.clone() };
            deployment = &reshared;
            view.divisible = Divisible::of(deployment);
            // Its workers would read whole changes.
            if self.runner.node.members.has_release("0.4") {
                view.divisible = Divisible::default();
            }
        }
        let attempt = (deployment.generation, deployment.attempt);
        let (job_id, peer, attempt_number) = (&self.job.id, &worker, deployment.attempt.0);
        tracing::info!(target: EVENTS, %job_id, %peer, attempt = attempt_number, "tasks deployed");
        self.job.set_graph(Arc::clone(&deployment.graph.0));
        self.job.placed(slots_of(&deployment.placement), attempt, deployment.counts);
        self.job.set_first_worker(deployment.placement.values().next());
        self.open_channel(&worker, deployment.generation, deployment.attempt);
        let members = deployment.placement.values().collect::<std::collections::BTreeSet<_>>();
        let mut peers = self.runner.workers.addresses();
        peers.retain(|worker, _| members.contains(worker));
        self.addresses.extend(peers.clone());
        let directory = self.store.state_directory();
        let request = deploy_request(
            self.job.wire_attempt(deployment.generation, deployment.attempt),
            &self.writes_as(),
            self.run.config.is_view,
            &worker,
            deployment,
            &peers,
            directory.as_ref(),
        );
        let request = request.and_then(|request| {
            if self.job.resets_watermarks_in(attempt) {
                without_watermarks(request, &deployment.graph.0, self.runner.node.clock.now_ms())
            } else {
                Ok(request)
            }
        });
        match request {
            Ok(mut request) => {
                request.known_splits = self.known_splits(deployment);
                request.semantics_version = Some(self.run.semantics.version.0);
                let has_results = has_client_task(&worker, deployment);
                self.command(&worker, Command::Deploy(Box::new(request), has_results));
            }
            Err(error) => self.job.send(Message::Worker(
                worker,
                deployment.generation,
                deployment.attempt,
                rainstorm_jobs::WorkerMessage::Failed(error.into()),
            )),
        }
    }

    pub(super) fn attach(&mut self, generation: Generation, adopted: &Adopted) {
        let Adopted { attempt, placement, counts, .. } = adopted;
        tracing::info!(target: EVENTS, job_id = %self.job.id, attempt = attempt.0, "tasks adopted");
        if let Some(view) = &mut self.view {
            view.divisible = Divisible::of_adopted(&self.run.graph, placement);
        }
        let slots = slots_of(placement);
        for worker in slots.keys() {
            self.open_channel(worker, generation, *attempt);
        }
        self.addresses = self.runner.workers.addresses();
        self.job.set_graph(Arc::clone(&self.run.graph));
        self.job.placed(slots, (generation, *attempt), *counts);
        self.job.set_first_worker(placement.values().next());
    }

    fn open_channel(&mut self, worker: &WorkerId, generation: Generation, attempt: Attempt) {
        let channel = WorkerChannel {
            job: Arc::clone(&self.job),
            worker: worker.clone(),
            generation,
            attempt,
            client: self.runner.workers.current_client(worker),
            notices: self.runner.workers.notices_client(worker),
            results: self.run.results.clone(),
            lost: CancellationToken::new(),
            clock: Arc::clone(&self.runner.node.clock),
        };
        self.losses.insert(worker.clone(), channel.lost.clone());
        let (sender, commands) = mpsc::unbounded_channel();
        self.channel_tasks.spawn(channel.run(commands));
        self.channels.insert(worker.clone(), sender);
    }
}

/// Clears the watermarks of the splits, and tells the operators with windows to forget theirs.
fn without_watermarks(
    mut request: DeployRequest,
    graph: &JobGraph,
    now: TimestampMs,
) -> Result<DeployRequest> {
    for split in request.splits.iter_mut().flat_map(|task| &mut task.splits) {
        split.watermark_ms = TimestampMs::MIN;
    }
    let list = TaskList::WatermarkReset.table(&[now])?;
    let operators = graph.stages.iter().flat_map(|stage| &stage.chain);
    let lists = operators.filter(|node| node.spec.fires_windows()).map(|node| (node.id, &list));
    let bytes = file::encode(lists)?.concat();
    request.state.push(StateReference {
        size_bytes: bytes.len() as u64,
        location: Some(Location::Inline(bytes.into())),
    });
    Ok(request)
}

fn has_client_task(worker: &WorkerId, deployment: &Deployment) -> bool {
    let is_client = |stage: &Stage| {
        stage.sink.as_ref().is_some_and(|sink| matches!(sink.target, SinkTarget::Client))
    };
    deployment
        .placement
        .iter()
        .any(|(task, place)| place == worker && is_client(deployment.graph.0.stage(task.stage)))
}

/// Returns the slots that an attempt uses on each worker: the largest number of subtasks of one
/// stage.
fn slots_of(placement: &BTreeMap<TaskId, WorkerId>) -> BTreeMap<WorkerId, usize> {
    let mut by_stage: BTreeMap<(&WorkerId, StageId), usize> = BTreeMap::new();
    for (task, worker) in placement {
        *by_stage.entry((worker, task.stage)).or_default() += 1;
    }
    let mut slots: BTreeMap<WorkerId, usize> = BTreeMap::new();
    for ((worker, _), subtasks) in by_stage {
        let most = slots.entry(worker.clone()).or_default();
        *most = (*most).max(subtasks);
    }
    slots
}
