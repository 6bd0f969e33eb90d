//! Builds the local tasks and channels of an attempt.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use object_store::path::Path;
use rainstorm_core::connector::{Split, SplitState};
use rainstorm_core::graph::{JobGraph, SinkTarget, Stage};
use rainstorm_core::hash::key_groups_of;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::{Error, JobId, OperatorId, Result, StageId};
use rainstorm_jobs::codec::decode_graph;
use rainstorm_proto::current::worker::DeployRequest;
use rainstorm_proto::worker as proto;
use rainstorm_runtime::state::StateSpool;
use rainstorm_runtime::state::file::Selection;
use rainstorm_runtime::task::{
    ChannelId, LocalSources, Receiver, RemoteEnd, Sender, Task, TaskChannels, TaskCommand, TaskId,
    TaskMetrics, share_splits, wire_groups,
};
use tokio::sync::mpsc;

use crate::config::WorkerConfig;
use crate::exchange::Peer;
use crate::identity::{self, AttemptId};
use crate::results::{ResultQueue, ResultSink};
use crate::snapshots::state_files::{self, RestoredState};

/// An attempt's tasks and channels, not started yet.
pub(crate) struct Deployment {
    pub(crate) id: AttemptId,
    pub(crate) leader_epoch: u64,
    pub(crate) graph: Arc<JobGraph>,
    pub(crate) tasks: Vec<(Task, StateDownload)>,
    pub(crate) commands: BTreeMap<TaskId, mpsc::UnboundedSender<TaskCommand>>,
    pub(crate) metrics: BTreeMap<TaskId, Arc<TaskMetrics>>,
    pub(crate) memory: Arc<MemoryBudget>,
    pub(crate) sources: Arc<LocalSources>,
    /// Channels to other workers.
    pub(crate) outgoing: Vec<Outgoing>,
    /// Channels from other workers, which connect to them later.
    pub(crate) incoming: HashMap<ChannelId, Sender>,
    /// The result queue, if a task of the client sink runs here.
    pub(crate) results: Option<ResultQueue>,
    pub(crate) state_directory: Path,
}

/// A channel to another worker.
pub(crate) struct Outgoing {
    pub(crate) channel: ChannelId,
    pub(crate) receiver: Receiver,
    pub(crate) peer: Peer,
}

/// Builds the tasks that a request places on this worker.
///
/// # Errors
/// `Invalid` if the request is inconsistent.
pub(crate) fn build(
    id: AttemptId,
    request: DeployRequest,
    config: &WorkerConfig,
) -> Result<Deployment> {
    let graph = request.graph.as_ref().ok_or_else(|| invalid("no graph"))?;
    let is_view = graph.settings.as_ref().is_some_and(|settings| settings.is_view);
    let graph = Arc::new(decode_graph(graph, &config.functions)?);
    let placement = Placement::new(&graph, &request, &config.id)?;
    if !request.uses_links && !placement.is_alone() {
        return Err(invalid("the leader still knows a node of release 0.2; restart the leader"));
    }
    let sources = local_sources(&graph, &placement, request.known_splits)?.for_view(is_view);
    let sources = Arc::new(sources.with_semantics(request.semantics_version.map(SemanticsVersion)));
    let memory = Arc::new(MemoryBudget::in_process(graph.settings.memory_budget_bytes));
    let state = download(&graph, &placement, request.state, config, Arc::clone(&memory));
    let splits = splits_by_task(&request.splits);
    let mut splits = share_splits(&graph, splits, &config.connectors, &memory)?;

    let (channels, outgoing, incoming) = wire(&graph, &placement);
    let state_directory = state_directory(&request.state_directory)?;
    let (mut commands, mut metrics) = (BTreeMap::new(), BTreeMap::new());
    let mut results = Results::default();
    let mut tasks = Vec::with_capacity(channels.len());
    for (task, channels) in channels {
        let (sender, receiver) = mpsc::unbounded_channel();
        let counters = Arc::new(TaskMetrics::default());
        commands.insert(task, sender);
        metrics.insert(task, Arc::clone(&counters));
        tasks.push(Task {
            job: JobId::new(&request.writes_as),
            generation: id.generation,
            attempt: id.attempt,
            id: task,
            graph: Arc::clone(&graph),
            inputs: channels.inputs,
            outputs: channels.outputs,
            splits: splits.remove(&task).unwrap_or_default(),
            state: BTreeMap::new(),
            commands: receiver,
            connectors: config.connectors_of(state_directory.clone()),
            client: results.sink(&graph, task),
            memory: Arc::clone(&memory),
            metrics: counters,
        });
    }
    Ok(Deployment {
        id,
        leader_epoch: request.attempt.map_or(0, |attempt| attempt.leader_epoch),
        graph,
        tasks: tasks.into_iter().zip(std::iter::repeat(state)).collect(),
        commands,
        metrics,
        memory,
        sources,
        outgoing,
        incoming,
        results: results.queue,
        state_directory,
    })
}

/// Creates the channels of the local tasks, and the ends that lead to and come from other workers.
fn wire(
    graph: &JobGraph,
    placement: &Placement,
) -> (BTreeMap<TaskId, TaskChannels>, Vec<Outgoing>, HashMap<ChannelId, Sender>) {
    let (mut outgoing, mut incoming) = (Vec::new(), HashMap::new());
    let channels = wire_groups(
        graph,
        |task| placement.is_here(task),
        |task| &placement.peers[&task].worker,
        |channel, end| match end {
            RemoteEnd::Comes(sender) => {
                incoming.insert(channel, sender);
            }
            RemoteEnd::Leaves(receiver) => {
                let peer = placement.receiver_of(graph, channel);
                outgoing.push(Outgoing { channel, receiver, peer });
            }
        },
    );
    (channels, outgoing, incoming)
}

/// Parses the directory of a job's state files.
pub(crate) fn state_directory(path: &str) -> Result<Path> {
    Path::parse(path).map_err(|error| invalid(&format!("state directory: {error}")))
}

fn local_sources(
    graph: &JobGraph,
    placement: &Placement,
    known: Vec<proto::KnownSplits>,
) -> Result<LocalSources> {
    let known = known.into_iter().map(|it| (StageId(it.stage), it.ids.into_iter().collect()));
    LocalSources::new(graph, &placement.tasks_here().collect(), known.collect())
}

fn invalid(reason: &str) -> Error {
    Error::Invalid(format!("deployment: {reason}"))
}

/// Which worker runs which subtask.
struct Placement {
    here: Arc<str>,
    peers: BTreeMap<TaskId, Peer>,
}

impl Placement {
    fn new(graph: &JobGraph, request: &DeployRequest, here: &str) -> Result<Self> {
        let workers: HashMap<&str, Peer> = request
            .workers
            .iter()
            .map(|peer| {
                let (worker, address) = (peer.worker_id.as_str(), peer.address.as_str());
                (worker, Peer { worker: worker.into(), address: address.into() })
            })
            .collect();
        let mut peers = BTreeMap::new();
        for placed in &request.tasks {
            let task = placed.task.as_ref().ok_or_else(|| invalid("a placement names no task"))?;
            let worker = workers
                .get(placed.worker_id.as_str())
                .ok_or_else(|| invalid(&format!("worker {} has no address", placed.worker_id)))?;
            peers.insert(identity::task_from_wire(*task), worker.clone());
        }
        for stage in &graph.stages {
            for subtask in 0..stage.parallelism {
                if !peers.contains_key(&TaskId { stage: stage.id, subtask }) {
                    return Err(invalid(&format!(
                        "stage {} subtask {subtask} is not placed",
                        stage.id
                    )));
                }
            }
        }
        Ok(Self { here: here.into(), peers })
    }

    fn is_here(&self, task: TaskId) -> bool {
        self.peers.get(&task).is_some_and(|peer| peer.worker == self.here)
    }

    fn is_alone(&self) -> bool {
        self.peers.values().all(|peer| peer.worker == self.here)
    }

    fn receiver_of(&self, graph: &JobGraph, channel: ChannelId) -> Peer {
        let task = TaskId { stage: graph.edges[channel.edge].to, subtask: channel.to };
        // `new` has checked that every subtask is placed.
        self.peers[&task].clone()
    }

    fn tasks_here(&self) -> impl Iterator<Item = TaskId> + '_ {
        self.peers.keys().copied().filter(|task| self.is_here(*task))
    }
}

fn splits_by_task(splits: &[proto::TaskSplits]) -> BTreeMap<TaskId, Vec<SplitState>> {
    let split = |split: &proto::SplitState| SplitState {
        split: Split { id: split.id.clone(), position: split.position.clone() },
        watermark: split.watermark_ms,
        finished: split.finished,
    };
    splits
        .iter()
        .filter_map(|task| Some((task.task.as_ref()?, &task.splits)))
        .map(|(task, splits)| (identity::task_from_wire(*task), splits.iter().map(split).collect()))
        .collect()
}

/// The state that the local tasks restore. They share one download, which begins when they start,
/// so that it is not subject to the deadline of a command.
pub(crate) type StateDownload = Shared<BoxFuture<'static, Result<Arc<RestoredState>>>>;

fn download(
    graph: &JobGraph,
    placement: &Placement,
    references: Vec<proto::StateReference>,
    config: &WorkerConfig,
    memory: Arc<MemoryBudget>,
) -> StateDownload {
    let mut selection = Selection::default();
    for task in placement.tasks_here() {
        let Some(stage) = graph.stages.get(task.stage.index()) else { continue };
        let groups = key_groups_of(task.subtask, stage.parallelism, graph.settings.key_groups);
        for id in owners_of_state(stage) {
            selection.add(id, groups.clone());
        }
    }
    let store = Arc::clone(&config.state);
    async move {
        state_files::restore(&*store, &references, &selection, Some(&memory)).await.map(Arc::new)
    }
    .boxed()
    .shared()
}

fn owners_of_state(stage: &Stage) -> impl Iterator<Item = OperatorId> {
    stage.source.iter().map(|source| source.id).chain(stage.chain.iter().map(|node| node.id))
}

/// Gives a task the state tables of its operators. They may contain rows of other subtasks, which
/// the operators skip. Returns the state that is on disk.
pub(crate) fn assign_state(task: &mut Task, state: &RestoredState) -> Option<Arc<StateSpool>> {
    let stage = task.graph.stage(task.id.stage);
    for (operator, table) in &state.tables {
        if owners_of_state(stage).any(|id| id == *operator) {
            task.state.entry(*operator).or_default().push(table.clone());
        }
    }
    state.spool.clone()
}

/// The result queue, created when the first task needs it.
#[derive(Default)]
struct Results {
    queue: Option<ResultQueue>,
}

impl Results {
    fn sink(
        &mut self,
        graph: &JobGraph,
        task: TaskId,
    ) -> Option<Box<dyn rainstorm_runtime::task::ClientSink>> {
        let sink = graph.stage(task.stage).sink.as_ref()?;
        if !matches!(sink.target, SinkTarget::Client) {
            return None;
        }
        let queue = self.queue.get_or_insert_with(ResultQueue::new);
        queue.tasks.insert(task);
        let schema = Arc::clone(&sink.schema);
        Some(Box::new(ResultSink::new(schema, sink.changelog, queue.sender.clone())))
    }
}
