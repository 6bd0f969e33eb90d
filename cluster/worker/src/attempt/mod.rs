//! What of one attempt is on this worker.

mod checkpoint;
pub(crate) mod deploy;
mod registry;
mod reporter;
mod span;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::panic::AssertUnwindSafe;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use object_store::path::Path;
use rainstorm_engine::Error;
use rainstorm_engine::graph::JobGraph;
use rainstorm_engine::memory::MemoryBudget;
use rainstorm_engine::state::StateTables;
use rainstorm_engine::task::{
    self, ChannelId, Sender, Task, TaskCommand, TaskEvent, TaskId, TaskMetrics,
};
use rainstorm_jobs::Trigger;
use rainstorm_proto::monitor::TaskMeasures;
use rainstorm_proto::worker as proto;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;
use tracing::Instrument as _;

use self::deploy::{Deployment, Download, Outgoing, give_state};
pub(crate) use self::registry::Shared;
use crate::exchange::{Encoder, is_cut, send_channel};
use crate::identity::{self, AttemptId};
use crate::progress;
use crate::results::Item;

/// How long tasks may take to stop on their own.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// What the reporter is told.
pub(crate) enum News {
    /// A task says something.
    Task(TaskId, TaskEvent),
    /// Something other than a task has failed.
    Broken(Error),
    /// There is no way to a worker.
    Cut(Arc<str>, Error),
    /// A checkpoint is wanted.
    Trigger(Trigger),
    /// Another master leads, which has heard nothing so far.
    Adopted,
}

/// One attempt's tasks here, from their deployment until they have stopped.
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
    parts: Mutex<Parts>,
    /// Who reports what the tasks say. Its queue holds a few events per task and checkpoint.
    news: mpsc::UnboundedSender<News>,
    /// Set when the master wants the attempt gone.
    stop: CancellationToken,
    tasks: TaskTracker,
    shared: Arc<Shared>,
}

/// What is handed out once.
struct Parts {
    tasks: Vec<(Task, Download)>,
    outgoing: Vec<Outgoing>,
    incoming: HashMap<ChannelId, Sender>,
    results: Option<mpsc::Receiver<Item>>,
    client: Option<Client>,
    queue: Option<mpsc::UnboundedReceiver<News>>,
    started: bool,
    aborts: Vec<AbortHandle>,
}

/// Where the end of the client's rows is said, once all its tasks have ended.
pub(crate) struct Client {
    pub(crate) sender: mpsc::Sender<Item>,
    pub(crate) tasks: BTreeSet<TaskId>,
}

impl Attempt {
    pub(crate) fn new(deployment: Deployment, shared: Arc<Shared>) -> Self {
        let (news, queue) = mpsc::unbounded_channel();
        let (results, client) = deployment
            .results
            .map(|queue| (queue.receiver, Client { sender: queue.sender, tasks: queue.tasks }))
            .unzip();
        let parts = Parts {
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
            parts: Mutex::new(parts),
            news,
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

    /// Refuses the command of a master after which another one has led.
    pub(crate) fn obey(&self, leader_epoch: u64) -> Result<(), Status> {
        let newest = self.leader_epoch.fetch_max(leader_epoch, SeqCst);
        if newest > leader_epoch {
            let text = format!("{} was adopted by the master of term {newest}", self.id);
            return Err(Status::failed_precondition(text));
        }
        Ok(())
    }

    /// Tells a new leader what is here.
    pub(crate) fn adopt(&self) -> proto::AdoptReply {
        // Without a reporter the attempt is over.
        let _ = self.news.send(News::Adopted);
        let tasks = self.commands.keys().copied().map(identity::task_to_wire).collect();
        proto::AdoptReply { tasks, last_epoch: self.last_epoch.load(SeqCst) }
    }

    pub(crate) fn graph(&self) -> &Arc<JobGraph> {
        &self.graph
    }

    pub(crate) fn metrics(&self) -> &BTreeMap<TaskId, Arc<TaskMetrics>> {
        &self.metrics
    }

    /// Returns what each task has done so far.
    pub(crate) fn measures(&self) -> Vec<TaskMeasures> {
        let of_task = |(task, metrics): (&TaskId, &Arc<TaskMetrics>)| {
            let stage = self.graph.stage(task.stage);
            progress::measures(&self.shared.config.id, stage, task.subtask, metrics)
        };
        self.metrics.iter().map(of_task).collect()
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

    fn parts(&self) -> MutexGuard<'_, Parts> {
        // Nothing panics while the lock is held.
        self.parts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the reader's end of the client's rows, once.
    pub(crate) fn take_results(&self) -> Result<mpsc::Receiver<Item>, Status> {
        self.parts().results.take().ok_or_else(|| {
            Status::failed_precondition(format!("{} has no rows, or they are being read", self.id))
        })
    }

    /// Returns the task's end of a channel from another worker, once.
    pub(crate) fn take_incoming(&self, channel: ChannelId) -> Result<Sender, Status> {
        self.parts().incoming.remove(&channel).ok_or_else(|| {
            Status::failed_precondition(format!("{} does not wait for {channel:?}", self.id))
        })
    }

    /// Begins to report, also before the tasks run: where the attempt is over already, since its
    /// deployment came late, the master says so and it is stopped. Doing so again does nothing.
    pub(crate) fn report(self: &Arc<Self>) {
        let (queue, client) = {
            let mut parts = self.parts();
            let Some(queue) = parts.queue.take() else { return };
            (queue, parts.client.take())
        };
        let reporter = reporter::Reporter::new(Arc::clone(self), Arc::clone(&self.shared), client);
        tokio::spawn(reporter.run(queue));
    }

    /// Lets the tasks run. Doing so again does nothing.
    pub(crate) fn start(self: &Arc<Self>) {
        let (tasks, outgoing) = {
            let mut parts = self.parts();
            if std::mem::replace(&mut parts.started, true) {
                return;
            }
            (std::mem::take(&mut parts.tasks), std::mem::take(&mut parts.outgoing))
        };
        let aborts = tasks.into_iter().map(|(task, state)| self.spawn_task(task, state)).collect();
        self.parts().aborts = aborts;
        self.tasks.close();
        for channel in outgoing {
            tokio::spawn(Arc::clone(self).pump(channel));
        }
    }

    fn spawn_task(&self, task: Task, state: Download) -> AbortHandle {
        let (id, news) = (task.id, self.news.clone());
        let span = span::of_task(&self.id, self.graph.stage(id.stage), id.subtask);
        let state = self.stop.clone().run_until_cancelled_owned(state);
        let state = state.map(|state| state.unwrap_or(Err(Error::Cancelled)));
        let run = self.tasks.track_future(run_task(task, state, news).instrument(span));
        self.shared.compute.spawn(run).abort_handle()
    }

    /// Sends a channel's messages to its receiver's worker until the attempt is stopped.
    async fn pump(self: Arc<Self>, outgoing: Outgoing) {
        let Outgoing { channel, receiver, peer } = outgoing;
        let edge = &self.graph.edges[channel.edge];
        let header = proto::ExchangeHeader {
            attempt: Some(self.to_wire()),
            edge: channel.edge as u32,
            from: channel.from as u32,
            to: channel.to as u32,
            worker_id: self.shared.config.id.clone(),
        };
        let send = async {
            let encoder = Encoder::new(&edge.schema, edge.changelog)?;
            let client = self.shared.peers.client(&peer)?;
            send_channel(client, &peer, header, encoder, receiver).await
        };
        tokio::select! {
            () = self.stop.cancelled() => {}
            sent = send => match sent {
                Ok(()) => {}
                Err(error) if is_cut(&error) => drop(self.news.send(News::Cut(peer.worker, error))),
                Err(error) => self.broken(error),
            }
        }
    }

    /// Notes that something other than a task has failed.
    pub(crate) fn broken(&self, error: Error) {
        // Without a reporter the attempt is over.
        let _ = self.news.send(News::Broken(error));
    }

    /// Lets the sources here send a barrier, unless they have.
    pub(crate) fn trigger(&self, trigger: Trigger) {
        if self.last_epoch.fetch_max(trigger.epoch.0, SeqCst) >= trigger.epoch.0 {
            return;
        }
        // First the reporter, which counts tasks that have finished as having passed it.
        let _ = self.news.send(News::Trigger(trigger));
        for commands in self.commands.values() {
            // A task that has finished needs no barrier.
            let _ = commands.send(TaskCommand::Checkpoint(trigger.epoch));
        }
    }

    /// Lets the sources of these stages end where they are.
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
        tracing::info!(job_id = %self.id.job, bytes, "the most memory that was accounted for");
        self.stop.cancel();
        self.cancel_tasks();
        // What was never started goes with its channels.
        let aborts = {
            let mut parts = self.parts();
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
            () = self.tasks.wait() => return,
            () = clock.sleep(STOP_TIMEOUT) => {}
        }
        tracing::warn!(job_id = %self.id.job, "tasks did not stop when told to, dropping them");
        aborts.iter().for_each(AbortHandle::abort);
        self.tasks.wait().await;
    }
}

/// Runs a task and passes on what it says. A panic is its failure and nobody else's.
async fn run_task(
    mut task: Task,
    state: impl Future<Output = Result<Arc<StateTables>, Error>>,
    news: mpsc::UnboundedSender<News>,
) {
    let id = task.id;
    tracing::debug!("task starts");
    let (sender, mut events) = mpsc::unbounded_channel();
    let forward = async {
        while let Some(event) = events.recv().await {
            if let TaskEvent::Failed(error) = &event {
                tracing::info!(%error, "task failed");
            }
            // Without a reporter the attempt is over.
            let _ = news.send(News::Task(id, event));
        }
    };
    let run = async move {
        match state.await.map(|tables| give_state(&mut task, &tables)) {
            Ok(()) => task::run(task, sender).await,
            Err(error) => drop(sender.send(TaskEvent::Failed(error))),
        }
    };
    let (ran, ()) = tokio::join!(AssertUnwindSafe(run).catch_unwind(), forward);
    if let Err(panic) = ran {
        let error = Error::of_panic("a task", &*panic);
        let _ = news.send(News::Task(id, TaskEvent::Failed(error)));
    }
}
