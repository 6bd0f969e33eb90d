//! The master's part of the outbox protocol: it owns the sinks for the job, and has workers publish
//! one checkpoint completely before the next.

mod committers;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use rainstorm_base::backoff::Backoff;
use rainstorm_base::time::ClockRef;
use rainstorm_core::connector::outbox::{
    Checkpoint, HEARTBEAT_INTERVAL, Outbox, Ownership, Publication, Staging,
};
use rainstorm_core::connector::{self, CommitId, Committable, ConnectorContext, SinkRef};
use rainstorm_core::graph::{JobGraph, SinkSpec};
use rainstorm_core::{Attempt, Epoch, Error, ErrorKind, Generation, JobId, OperatorId, Result};
use rainstorm_jobs::codec::encode_sink;
use rainstorm_jobs::{CheckpointRef, CheckpointStore, Failure, Head, Manifest, WorkerId};
use rainstorm_proto::worker::PublishRequest;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::JobRunner;
use super::cleanup::Cleanup;
use super::committer::tables;
use crate::nodes::workers::Workers;
use crate::registry::job::Job;

/// The first pause after a transient error. It doubles up to [`PAUSE_MAX`].
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// A step that has been failing for this long is shown to the user. A fenced session recovers
/// sooner.
const WARNING_DELAY: Duration = Duration::from_secs(2);
/// A publication that takes this long makes the writers observe their bound.
const MARK_DELAY: Duration = Duration::from_secs(1);
/// How long a job that is being stopped waits for each remaining transaction, and for the release.
const STOP_GRACE: Duration = Duration::from_secs(5);
/// How often the master checks that the worker that it waits for is alive.
const LIVENESS_INTERVAL: Duration = Duration::from_millis(200);

impl JobRunner {
    /// Returns the context for the sinks of the job with this checkpoint store.
    pub(super) fn connectors_of(&self, store: &CheckpointStore) -> ConnectorContext {
        let storage = self.connectors.storage.clone();
        let storage = storage.with_state_directory(&self.node.files, store.state_directory());
        ConnectorContext { storage, ..self.connectors.clone() }
    }
}

/// The sinks of a job that have an outbox or a committer.
pub(super) struct Outboxes {
    job: Arc<Job>,
    workers: Workers,
    clock: ClockRef,
    store: CheckpointStore,
    context: ConnectorContext,
    sinks: Vec<(SinkSpec, Outbox)>,
    /// The job's other sinks.
    direct_sinks: Vec<(SinkSpec, SinkRef)>,
    /// Cancelled when the job is being stopped, after which it does not wait for a target.
    stopping: CancellationToken,
    /// The job's unique name and the task that writes its heartbeats, once it owns the sinks.
    owner: OnceLock<(JobId, AbortOnDropHandle<()>)>,
    /// Why the job no longer owns a sink.
    loss: Arc<OnceLock<Error>>,
    /// Shifts the choice of workers. It grows when a worker fails to publish.
    shift: AtomicUsize,
    /// Whether a publication has failed permanently.
    is_stuck: AtomicBool,
    cleanup: Cleanup,
    /// The last request to each committer that may not have committed its output yet.
    postponed: Mutex<BTreeMap<OperatorId, PublishRequest>>,
}

impl Outboxes {
    pub(super) fn new(
        runner: &JobRunner,
        job: &Arc<Job>,
        graph: &JobGraph,
        store: &CheckpointStore,
        stopping: &CancellationToken,
    ) -> Self {
        let context = runner.connectors_of(store);
        // The committer and the tasks report a sink that cannot be created.
        let (mut sinks, mut direct_sinks) = (Vec::new(), Vec::new());
        for spec in tables(graph) {
            let Ok(sink) = connector::sink(spec, &context) else { continue };
            match sink.outbox() {
                Some(outbox) => sinks.push((spec.clone(), outbox.clone())),
                None => direct_sinks.push((spec.clone(), sink)),
            }
        }
        Self {
            job: Arc::clone(job),
            workers: runner.workers.clone(),
            clock: Arc::clone(&runner.node.clock),
            store: store.clone(),
            context,
            sinks,
            direct_sinks,
            stopping: stopping.clone(),
            owner: OnceLock::new(),
            loss: Arc::default(),
            shift: AtomicUsize::new(0),
            is_stuck: AtomicBool::new(false),
            cleanup: Cleanup::default(),
            postponed: Mutex::default(),
        }
    }

    /// Returns the context in which the job's outboxes are found.
    pub(super) fn context(&self) -> &ConnectorContext {
        &self.context
    }

    /// Returns the name of a table that has an outbox.
    pub(super) fn any_table(&self) -> Option<&str> {
        self.sinks.first().map(|(spec, _)| spec.table.as_str())
    }

    /// Returns whether the job has a sink without an outbox.
    pub(super) fn has_direct_sinks(&self) -> bool {
        !self.direct_sinks.is_empty()
    }

    /// Returns whether the job has committed rows that cannot be published until the user acts.
    pub(super) fn is_stuck(&self) -> bool {
        self.is_stuck.load(Ordering::Relaxed)
    }

    /// Waits for the targets of the sinks that have no outbox, in the same way as for the others.
    pub(super) async fn await_direct_targets(&self) -> Result<()> {
        let checks = (self.direct_sinks.iter())
            .map(|(spec, sink)| self.patiently(spec, || sink.check_target()));
        self.unless_stopped(try_join_all(checks)).await.map(drop)
    }

    /// Refuses a second job and a rollback.
    pub(super) async fn check(
        &self,
        run: Option<&JobId>,
        restored: Option<CheckpointRef>,
    ) -> Result<()> {
        if let Some((run, restored)) = run.zip(restored) {
            self.check_committers(run, restored).await?;
        }
        let checks = self.sinks.iter().map(|(spec, outbox)| {
            self.patiently(spec, move || Ownership(outbox).check(run, restored.map(checkpoint_of)))
        });
        self.unless_stopped(try_join_all(checks)).await.map(drop)
    }

    /// Takes the sinks over for the generation of `head`. `last` is the newest checkpoint of the
    /// previous generation, if an older one is restored.
    pub(super) async fn claim(
        &self,
        head: &Head,
        restored: Option<CheckpointRef>,
        last: Option<&Manifest>,
    ) -> Result<()> {
        let (run, generation) = (head.writes_as(&self.job.id), Generation(head.generation));
        let staged = last.map_or_default(Manifest::committables);
        for (spec, outbox) in &self.sinks {
            let writers = Publication::by_writer(staged.get(&spec.id).map_or(&[], Vec::as_slice))?;
            let writers: Vec<_> = writers.into_keys().collect();
            let restored = restored.map(checkpoint_of);
            let claim = || Ownership(outbox).claim(&run, generation, restored, &writers);
            self.unless_stopped(self.patiently(spec, claim)).await?;
        }
        self.keep(head);
        Ok(())
    }

    /// Starts writing heartbeats. If another job takes a sink over, the next commit fails.
    pub(super) fn keep(&self, head: &Head) {
        let run = head.writes_as(&self.job.id);
        let heartbeats = self.sinks.iter().map(|(_, outbox)| {
            write_heartbeats(outbox.clone(), run.clone(), self.clock.clone(), self.loss.clone())
        });
        let heartbeats = join_all(heartbeats);
        let task = rainstorm_base::spawn(async move { drop(heartbeats.await) });
        let _ = self.owner.set((run, AbortOnDropHandle::new(task)));
    }

    /// Lets the next job use the sinks at once. If that fails, it waits for the lease.
    pub(super) async fn release(&self) {
        let is_unreachable = self.job.waits_for_sink().is_some();
        self.job.wait_for_sink(None);
        self.commit_postponed().await;
        let Some((run, heartbeats)) = self.owner.get() else { return };
        heartbeats.abort();
        if self.sinks.is_empty() || is_unreachable {
            return;
        }
        tokio::select! {
            _ = join_all(self.sinks.iter().map(|(_, outbox)| Ownership(outbox).release(run))) => {}
            () = self.clock.sleep(STOP_GRACE) => {}
        }
    }

    /// Publishes a committed checkpoint, however long that takes, and deletes its chunks. `generation` is
    /// the job's, and `last` is the job's last committed checkpoint.
    ///
    /// # Errors
    /// `Cancelled` if the job was stopped while a target was unavailable.
    pub(super) async fn publish(
        &self,
        generation: u64,
        last: Option<CheckpointRef>,
        id: &CommitId,
        committables: &BTreeMap<OperatorId, Vec<Committable>>,
    ) -> Result<()> {
        if let Some(loss) = self.loss.get() {
            return Err(loss.clone());
        }
        let checkpoint = Checkpoint { generation: id.generation, epoch: id.epoch };
        // A savepoint of another job has nothing to publish.
        let Some(own) = last.filter(|last| checkpoint_of(*last) == checkpoint) else {
            return Ok(());
        };
        let began = self.clock.instant();
        let is_cleanup_due = self.cleanup.is_due(began) || id.last;
        let sinks = self.sinks.iter().map(|(spec, outbox)| async move {
            let staged = committables.get(&spec.id).map_or(&[][..], Vec::as_slice);
            let request = PublishRequest {
                sink: Some(encode_sink(spec)?),
                state_directory: self.store.state_directory().to_string(),
                run: id.job.to_string(),
                generation,
                checkpoint_generation: own.generation,
                epoch: own.epoch,
                is_last: id.last,
                ..PublishRequest::default()
            };
            let staging = Staging::of(outbox)?;
            tokio::select! {
                published = self.publish_sink(spec, &request, staged) => published?,
                () = self.mark_when_delayed(&staging, staged) => {}
            }
            // The sweep also removes the mark of a delay.
            if !is_cleanup_due && self.clock.instant().since(began) < MARK_DELAY {
                return Ok(());
            }
            self.patiently(spec, || staging.sweep(checkpoint, Attempt(own.attempt))).await
        });
        let result = try_join_all(sinks).await.map(drop);
        let is_stuck = result.as_ref().is_err_and(|error| error.kind() == ErrorKind::Invalid);
        self.is_stuck.store(is_stuck, Ordering::Relaxed);
        result
    }

    /// Marks a publication that takes long. Never returns.
    async fn mark_when_delayed(&self, staging: &Staging, staged: &[Committable]) {
        loop {
            self.clock.sleep(MARK_DELAY).await;
            if staging.mark_delayed(staged).await.is_ok() {
                return std::future::pending().await;
            }
        }
    }

    async fn publish_sink(
        &self,
        spec: &SinkSpec,
        request: &PublishRequest,
        staged: &[Committable],
    ) -> Result<()> {
        let writers = Publication::by_writer(staged)?.into_iter().map(|(writer, staged)| {
            let committables = staged.into_iter().map(|committable| committable.0).collect();
            let request = PublishRequest { writer: writer as u32, committables, ..request.clone() };
            async move {
                while !self.patiently(spec, || self.ask_worker(&request)).await? {}
                Ok(())
            }
        });
        // No writer is interrupted, because its open transaction would hold up the readers.
        join_all(writers).await.into_iter().collect()
    }

    /// Has a worker run one transaction, and returns whether the writer's output is complete.
    async fn ask_worker(&self, request: &PublishRequest) -> Result<bool> {
        let shift = self.shift.load(Ordering::Relaxed);
        let workers = self.workers.publishers(&self.job.slots());
        let index = (request.writer as usize + shift).checked_rem(workers.len());
        let worker = &workers[index.ok_or_else(|| transient("no worker is available".into()))?];
        let result = tokio::select! {
            result = self.call(worker, request.clone()) => result,
            () = self.loss_of(worker) => Err(transient(format!("worker {worker} is unreachable"))),
        };
        if result.is_err() {
            // Writers that fail together shift the choice once.
            self.shift.fetch_max(shift + 1, Ordering::Relaxed);
        }
        result
    }

    async fn call(&self, worker: &WorkerId, request: PublishRequest) -> Result<bool> {
        let mut client = self.workers.outbox_client(worker).map_err(transient)?;
        let reply = client.publish(request).await.map_err(|status| {
            transient(format!("cannot publish on worker {worker}: {}", status.message()))
        })?;
        let reply = reply.into_inner();
        reply.warnings.into_iter().for_each(|warning| self.job.warn_of_commit(warning));
        if reply.error.is_empty() {
            return Ok(reply.is_complete);
        }
        Err(Error::External { message: reply.error, is_transient: reply.is_transient })
    }

    /// Returns when a worker no longer responds to the failure detector.
    async fn loss_of(&self, worker: &WorkerId) {
        while self.workers.publishers(&BTreeMap::new()).contains(worker) {
            self.clock.sleep(LIVENESS_INTERVAL).await;
        }
    }

    /// Repeats a step while it fails transiently, and shows the cause meanwhile.
    /// A job that is being stopped only continues while the target responds.
    async fn patiently<T, F: Future<Output = Result<T>>>(
        &self,
        spec: &SinkSpec,
        step: impl Fn() -> F,
    ) -> Result<T> {
        let (began, mut is_shown) = (self.clock.instant(), false);
        let mut backoff = Backoff::new(PAUSE, PAUSE_MAX);
        loop {
            let grace = async {
                self.stopping.cancelled().await;
                self.clock.sleep(if is_shown { Duration::ZERO } else { STOP_GRACE }).await;
            };
            let result = tokio::select! {
                result = step() => result,
                () = grace => return Err(Error::Cancelled),
            };
            let error = match result {
                Err(error) if error.kind() == ErrorKind::Retry => error,
                result => {
                    if is_shown {
                        self.job.wait_for_sink(None);
                    }
                    return result;
                }
            };
            let cause = Failure::from(error).text();
            tracing::debug!(job_id = %self.job.id, cause, "a step of an outbox is repeated");
            if self.clock.instant().since(began) >= WARNING_DELAY {
                is_shown = true;
                self.job
                    .wait_for_sink(Some(format!("waiting for table '{}': {cause}", spec.table)));
            }
            self.clock.sleep(backoff.next_delay()).await;
        }
    }

    /// Runs a step that a job that is being stopped has no use for.
    async fn unless_stopped<T>(&self, step: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            result = step => result,
            () = self.stopping.cancelled() => Err(Error::Cancelled),
        }
    }
}

async fn write_heartbeats(outbox: Outbox, run: JobId, clock: ClockRef, loss: Arc<OnceLock<Error>>) {
    loop {
        clock.sleep(HEARTBEAT_INTERVAL).await;
        // Errors of the target show when there is something to publish.
        if let Err(error @ Error::Invalid(_)) = Ownership(&outbox).renew(&run).await {
            let _ = loss.set(error);
            return;
        }
    }
}

fn checkpoint_of(checkpoint: CheckpointRef) -> Checkpoint {
    Checkpoint { generation: Generation(checkpoint.generation), epoch: Epoch(checkpoint.epoch) }
}

fn transient(message: String) -> Error {
    Error::External { message, is_transient: true }
}
