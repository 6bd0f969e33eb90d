//! Creates the channels between the subtasks of a job graph.

use std::collections::BTreeMap;

use rainstorm_core::StageId;
use rainstorm_core::graph::{Edge, JobGraph, Partitioning};
use rainstorm_core::memory::ProcessBudget;

use crate::task::{InputChannel, OutputChannels, Receiver, Sender, TaskId, channel};

/// The largest capacity of a channel in bytes, beyond which its sender waits.
pub const CHANNEL_BYTES: usize = 4 << 20;
const CHANNEL_BYTES_MIN: usize = 64 << 10;
/// The channels of a job take about this fraction of its memory, at most.
const MEMORY_DIVISOR: usize = 16;

/// The channel ends of one subtask.
#[derive(Debug, Default)]
pub struct TaskChannels {
    /// The input channels.
    pub inputs: Vec<InputChannel>,
    /// The output edges, in the order of [`JobGraph::outputs`].
    pub outputs: Vec<OutputChannels>,
}

/// Identifies one channel of an edge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChannelId {
    /// Index of the edge in [`JobGraph::edges`].
    pub edge: usize,
    /// The sending subtask.
    pub from: usize,
    /// The receiving subtask.
    pub to: usize,
}

/// Lists the channels of an edge, by sending subtask and then by receiving subtask.
pub fn channels_of(graph: &JobGraph, edge: usize) -> impl Iterator<Item = ChannelId> + '_ {
    let Edge { from, to, partitioning, .. } = &graph.edges[edge];
    let forward = *partitioning == Partitioning::Forward;
    let (senders, receivers) = (graph.stage(*from).parallelism, graph.stage(*to).parallelism);
    (0..senders).flat_map(move |from| {
        let all = if forward { from..from + 1 } else { 0..receivers };
        all.map(move |to| ChannelId { edge, from, to })
    })
}

/// Creates the channels of the local subtasks, those for which `is_here` holds. For a channel to or
/// from another process, `remote` receives the other end. Returns the channel ends of every local
/// subtask.
pub fn wire(
    graph: &JobGraph,
    is_here: impl Fn(TaskId) -> bool,
    mut remote: impl FnMut(ChannelId, RemoteEnd),
) -> BTreeMap<TaskId, TaskChannels> {
    let mut tasks = here(graph, &is_here);
    let capacity_bytes = channel_capacity(graph, &is_here);
    for (index, edge) in graph.edges.iter().enumerate() {
        for id in channels_of(graph, index) {
            let from = TaskId { stage: edge.from, subtask: id.from };
            let to = TaskId { stage: edge.to, subtask: id.to };
            let (sends, receives) = (is_here(from), is_here(to));
            if !sends && !receives {
                continue;
            }
            let (mut sender, mut receiver) = channel(capacity_bytes);
            receiver.edge = Some(index);
            if !receives {
                sender.leave();
            }
            match tasks.get_mut(&from) {
                Some(task) => push_sender(task, index, sender),
                None => remote(id, RemoteEnd::Comes(sender)),
            }
            match tasks.get_mut(&to) {
                Some(task) => task.inputs.push(InputChannel { port: edge.port, receiver }),
                None => remote(id, RemoteEnd::Leaves(receiver)),
            }
        }
    }
    tasks
}

/// Returns the capacity of each channel. Under backpressure all of them are full, and cannot spill,
/// so together they get only a part of the job's memory.
fn channel_capacity(graph: &JobGraph, is_here: &impl Fn(TaskId) -> bool) -> usize {
    let count = |(index, edge): (usize, &Edge)| {
        let is_local = |id: &ChannelId| {
            is_here(TaskId { stage: edge.from, subtask: id.from })
                || is_here(TaskId { stage: edge.to, subtask: id.to })
        };
        channels_of(graph, index).filter(is_local).count()
    };
    let channels: usize = graph.edges.iter().enumerate().map(count).sum();
    let limit = graph.settings.memory_budget_bytes.min(ProcessBudget::global().limit_bytes());
    (limit / MEMORY_DIVISOR / channels.max(1)).clamp(CHANNEL_BYTES_MIN, CHANNEL_BYTES)
}

/// The end of a local task's channel that the network transport serves.
#[derive(Debug)]
pub enum RemoteEnd {
    /// Messages from a remote task are sent into this end.
    Comes(Sender),
    /// Messages for a remote task are received from this end.
    Leaves(Receiver),
}

fn here(graph: &JobGraph, is_here: impl Fn(TaskId) -> bool) -> BTreeMap<TaskId, TaskChannels> {
    let subtasks = graph.stages.iter().flat_map(|stage| {
        (0..stage.parallelism).map(|subtask| TaskId { stage: stage.id, subtask })
    });
    let outputs = |stage: StageId| {
        let edges = graph.edges.iter().enumerate().filter(move |(_, edge)| edge.from == stage);
        edges.map(|(edge, _)| OutputChannels { edge, senders: Vec::new() }).collect()
    };
    let channels = |id: TaskId| TaskChannels { inputs: Vec::new(), outputs: outputs(id.stage) };
    subtasks.filter(|id| is_here(*id)).map(|id| (id, channels(id))).collect()
}

fn push_sender(task: &mut TaskChannels, edge: usize, sender: Sender) {
    if let Some(output) = task.outputs.iter_mut().find(|output| output.edge == edge) {
        output.senders.push(sender);
    }
}
