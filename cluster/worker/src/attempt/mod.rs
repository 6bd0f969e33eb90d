//! The local tasks of one attempt of a job.
//!
//! - [`registry`] decides which attempt of a job is current.
//! - [`deploy`] builds its tasks and channels, and [`Attempt`] starts and stops them.
//! - [`reporter`] turns their events into reports, using [`checkpoint`] to store their snapshots.
//! - [`channels`] serves its channels to and from other workers.
//! - [`pace`] decides when their progress is reported.
//! - [`alignment`] exchanges the watermarks of its sources with other workers.

mod alignment;
mod channels;
mod checkpoint;
pub(crate) mod deploy;
mod pace;
mod registry;
mod reporter;
mod span;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::panic::AssertUnwindSafe;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use object_store::path::Path;
use rainstorm_base::sync::lock;
use rainstorm_core::connector::share::DividedTick;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::{Epoch, Error};
use rainstorm_jobs::Trigger;
use rainstorm_proto::monitor::TaskMeasures;
use rainstorm_proto::worker as proto;
use rainstorm_runtime::task::{
    self, ChannelId, LocalSources, Sender, Task, TaskCommand, TaskEvent, TaskId, TaskMetrics,
};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;
use tracing::Instrument as _;

use self::deploy::{Deployment, Outgoing, StateDownload, assign_state};
pub(crate) use self::registry::Shared;
use crate::identity::{self, AttemptId};
use crate::progress;
use crate::results::Item;
use crate::snapshots::state_files::RestoredState;

/// How long tasks may take to stop on their own.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// An input of the reporter.
pub(crate) enum ReporterEvent {
    /// An event of a task.
    Task(TaskId, TaskEvent),
    /// Something other than a task has failed.
    Error(Error),
    /// Another worker is unreachable.
    PeerUnreachable(Arc<str>, Error),
    /// The master has triggered a checkpoint.
    Trigger(Trigger),
    /// A new leader has adopted the attempt, and has received no reports yet.
    Adopted,
}

/// The local tasks of an attempt, from their deployment until they have stopped.
pub(crate) struct Attempt {
    id: AttemptId,
    /// The term of the newest master that has commanded it.
    leader_epoch: AtomicU64,
    /// The newest checkpoint that was triggered.
    last_epoch: AtomicU64,
    graph: Arc<JobGraph>,
    state_directory: Path,
    commands: BTreeMap<TaskId, mpsc::UnboundedSender<TaskCommand>>,
    metrics: BTreeMap<TaskId, Arc<TaskMetrics>>,
    memory: Arc<MemoryBudget>,
    sources: Arc<LocalSources>,
    parts: Mutex<Unclaimed>,
    /// The queue of the reporter. It holds a few events per task and checkpoint.
    reporter_events: mpsc::UnboundedSender<ReporterEvent>,
    /// Cancelled when the attempt must stop.
    stop: CancellationToken,
    tasks: TaskTracker,
    shared: Arc<Shared>,
}

/// The resources that are each taken once.
struct Unclaimed {
    tasks: Vec<(Task, StateDownload)>,
    outgoing: Vec<Outgoing>,
    incoming: HashMap<ChannelId, Sender>,
    results: Option<mpsc::Receiver<Item>>,
    client: Option<Client>,
    queue: Option<mpsc::UnboundedReceiver<ReporterEvent>>,
    started: bool,
    aborts: Vec<AbortHandle>,
}

/// The result queue, which gets its end marker once all tasks of the client sink have finished.
pub(crate) struct Client {
    pub(crate) sender: mpsc::Sender<Item>,
    pub(crate) tasks: BTreeSet<TaskId>,
}

impl Attempt {
    pub(crate) fn new(deployment: Deployment, shared: Arc<Shared>) -> Self {
        let (reporter_events, queue) = mpsc::unbounded_channel();
        let (results, client) = deployment
            .results
            .map(|queue| (queue.receiver, Client { sender: queue.sender, tasks: queue.tasks }))
            .unzip();
        let parts = Unclaimed {
            tasks: deployment.tasks,
            outgoing: deployment.outgoing,
            incoming: deployment.incoming,
            results,
            client,
            queue: Some(queue),
            started: false,
            aborts: Vec::new(),
        };
        Self {
            id: deployment.id,
            leader_epoch: deployment.leader_epoch.into(),
            last_epoch: AtomicU64::default(),
            graph: deployment.graph,
            state_directory: deployment.state_directory,
            commands: deployment.commands,
            metrics: deployment.metrics,
            memory: deployment.memory,
            sources: deployment.sources,
            parts: Mutex::new(parts),
            reporter_events,
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            shared,
        }
    }

    pub(crate) fn id(&self) -> &AttemptId {
        &self.id
    }

    pub(crate) fn to_wire(&self) -> proto::Attempt {
        self.id.to_wire(self.leader_epoch.load(SeqCst))
    }

    /// Refuses a command if a leader of a later term has commanded the attempt.
    pub(crate) fn check_leader(&self, leader_epoch: u64) -> Result<(), Status> {
        let newest = self.leader_epoch.fetch_max(leader_epoch, SeqCst);
        if newest > leader_epoch {
            let text = format!("{} was adopted by the master of term {newest}", self.id);
            return Err(Status::failed_precondition(text));
        }
        Ok(())
    }

    /// Reports the local tasks to a new leader.
    pub(crate) fn adopt(&self) -> proto::AdoptReply {
        // Without a reporter, the attempt has ended.
        let _ = self.reporter_events.send(ReporterEvent::Adopted);
        let tasks = self.commands.keys().copied().map(identity::task_to_wire).collect();
        proto::AdoptReply { tasks, last_epoch: self.last_epoch.load(SeqCst) }
    }

    pub(crate) fn graph(&self) -> &Arc<JobGraph> {
        &self.graph
    }

    pub(crate) fn metrics(&self) -> &BTreeMap<TaskId, Arc<TaskMetrics>> {
        &self.metrics
    }

    /// Returns the metrics of each task.
    pub(crate) fn measures(&self) -> Vec<TaskMeasures> {
        let of_task = |(task, metrics): (&TaskId, &Arc<TaskMetrics>)| {
            let stage = self.graph.stage(task.stage);
            progress::measures(&self.shared.config.id, stage, task.subtask, metrics)
        };
        self.metrics.iter().map(of_task).collect()
    }

    /// Returns whether all sources of the job read only at ticks.
    pub(crate) fn is_ticked(&self) -> bool {
        let mut sources = self.graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        sources.all(|source| self.sources.is_ticked(source))
    }

    pub(crate) fn memory(&self) -> &MemoryBudget {
        &self.memory
    }

    pub(crate) fn state_directory(&self) -> &Path {
        &self.state_directory
    }

    pub(crate) fn stopping(&self) -> &CancellationToken {
        &self.stop
    }

    /// Takes the receiver of the client's rows. Fails on a second call.
    pub(crate) fn take_results(&self) -> Result<mpsc::Receiver<Item>, Status> {
        lock(&self.parts).results.take().ok_or_else(|| {
            Status::failed_precondition(format!(
                "{} has no result rows here, or they are already being read",
                self.id
            ))
        })
    }

    /// Takes the sender that feeds a channel from another worker into its task. Fails on a second
    /// call.
    pub(crate) fn take_incoming(&self, channel: ChannelId) -> Result<Sender, Status> {
        lock(&self.parts).incoming.remove(&channel).ok_or_else(|| {
            Status::failed_precondition(format!("{} does not expect {channel:?}", self.id))
        })
    }

    /// Starts the reporter. This happens before the tasks start, so that an attempt whose
    /// deployment arrived late is rejected by the master and stopped. Idempotent.
    pub(crate) fn report(self: &Arc<Self>) {
        let (queue, client) = {
            let mut parts = lock(&self.parts);
            let Some(queue) = parts.queue.take() else { return };
            (queue, parts.client.take())
        };
        let reporter = reporter::Reporter::new(Arc::clone(self), Arc::clone(&self.shared), client);
        rainstorm_base::spawn(reporter.run(queue));
    }

    /// Starts the tasks. Idempotent.
    pub(crate) fn start(self: &Arc<Self>) {
        let (tasks, outgoing) = {
            let mut parts = lock(&self.parts);
            if std::mem::replace(&mut parts.started, true) {
                return;
            }
            (std::mem::take(&mut parts.tasks), std::mem::take(&mut parts.outgoing))
        };
        let aborts = tasks.into_iter().map(|(task, state)| self.spawn_task(task, state)).collect();
        lock(&self.parts).aborts = aborts;
        self.tasks.close();
        rainstorm_base::spawn(alignment::exchange_watermarks(Arc::clone(self)));
        for channel in outgoing {
            rainstorm_base::spawn(Arc::clone(self).send_outgoing(channel));
        }
    }

    fn spawn_task(&self, task: Task, state: StateDownload) -> AbortHandle {
        let (id, reporter_events) = (task.id, self.reporter_events.clone());
        let span = span::of_task(&self.id, self.graph.stage(id.stage), id.subtask);
        let state = self.stop.clone().run_until_cancelled_owned(state);
        let state = state.map(|state| state.unwrap_or(Err(Error::Cancelled)));
        let run = run_task(task, state, Arc::clone(&self.sources), reporter_events);
        let run = self.tasks.track_future(run.instrument(span));
        self.shared.compute.spawn(run).abort_handle()
    }

    /// Reports a failure that did not occur in a task.
    pub(crate) fn broken(&self, error: Error) {
        // Without a reporter, the attempt has ended.
        let _ = self.reporter_events.send(ReporterEvent::Error(error));
    }

    /// Has the local sources emit a barrier, unless they already have. A view's barrier has a tick.
    pub(crate) fn trigger(
        &self,
        trigger: Trigger,
        tick: Option<Timestamp>,
        time_ms: Option<i64>,
        divided: Option<DividedTick>,
    ) {
        if self.last_epoch.fetch_max(trigger.epoch.0, SeqCst) >= trigger.epoch.0 {
            return;
        }
        if let Err(error) = self.sources.check_next(trigger.committed, divided.as_ref()) {
            return self.broken(error);
        }
        self.sources.divided_checkpoint_triggered(trigger.epoch, tick, time_ms, divided);
        // The reporter comes first: it counts finished tasks as having passed the barrier.
        let _ = self.reporter_events.send(ReporterEvent::Trigger(trigger));
        for commands in self.commands.values() {
            // A task that has finished needs no barrier.
            let _ = commands.send(TaskCommand::Checkpoint(trigger.epoch));
        }
    }

    /// Tells the sources that a checkpoint is committed. After the last one they are closed, so
    /// that their positions are delivered before the job ends.
    pub(crate) async fn checkpoint_committed(&self, epoch: Epoch, is_last: bool) {
        self.sources.checkpoint_committed(epoch);
        if is_last {
            self.sources.close(&*self.shared.config.connectors.clock).await;
        }
    }

    /// Has the sources of these stages finish at their current position.
    pub(crate) fn end_sources(&self, stages: &[u32]) {
        for (task, commands) in &self.commands {
            if stages.contains(&task.stage.0) {
                // A task that has ended needs no command.
                let _ = commands.send(TaskCommand::End);
            }
        }
    }

    /// Tells the tasks to stop, and leaves streams to other workers open.
    pub(crate) fn cancel_tasks(&self) {
        for commands in self.commands.values() {
            // A task that has ended needs no command.
            let _ = commands.send(TaskCommand::Cancel);
        }
    }

    /// Stops everything and returns when the tasks have stopped.
    pub(crate) async fn stop(&self) {
        let bytes = self.memory.peak_bytes();
        tracing::info!(job_id = %self.id.job, bytes, "peak accounted memory");
        self.stop.cancel();
        self.cancel_tasks();
        // Tasks that never started are dropped with their channels.
        let aborts = {
            let mut parts = lock(&self.parts);
            parts.tasks.clear();
            parts.outgoing.clear();
            parts.incoming.clear();
            parts.client = None;
            parts.queue = None;
            std::mem::take(&mut parts.aborts)
        };
        self.tasks.close();
        let clock = &self.shared.config.connectors.clock;
        tokio::select! {
            () = self.tasks.wait() => {}
            () = clock.sleep(STOP_TIMEOUT) => {
                tracing::warn!(job_id = %self.id.job, "tasks did not stop in time; aborting them");
                aborts.iter().for_each(AbortHandle::abort);
                self.tasks.wait().await;
            }
        }
        self.sources.close(&**clock).await;
    }
}

/// Runs a task and forwards its events. A panic fails only this task.
async fn run_task(
    mut task: Task,
    state: impl Future<Output = Result<Arc<RestoredState>, Error>>,
    sources: Arc<LocalSources>,
    reporter_events: mpsc::UnboundedSender<ReporterEvent>,
) {
    let id = task.id;
    tracing::debug!("task starts");
    let (sender, mut events) = mpsc::unbounded_channel();
    let forward = async {
        while let Some(event) = events.recv().await {
            if let TaskEvent::Failed(error) = &event {
                tracing::info!(%error, "task failed");
            }
            // Without a reporter, the attempt has ended.
            let _ = reporter_events.send(ReporterEvent::Task(id, event));
        }
    };
    let run = async move {
        match state.await.map(|state| assign_state(&mut task, &state)) {
            Ok(spool) => task::run_from(task, spool, &sources, sender).await,
            Err(error) => drop(sender.send(TaskEvent::Failed(error))),
        }
    };
    let (ran, ()) = tokio::join!(AssertUnwindSafe(run).catch_unwind(), forward);
    if let Err(panic) = ran {
        let error = Error::of_panic("a task", &*panic);
        let _ = reporter_events.send(ReporterEvent::Task(id, TaskEvent::Failed(error)));
    }
}
