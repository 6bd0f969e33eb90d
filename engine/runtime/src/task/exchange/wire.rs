//! Creates the channels between the subtasks of a job graph.

use std::collections::BTreeMap;
use std::rc::Rc;

use rainstorm_core::StageId;
use rainstorm_core::graph::{Edge, JobGraph, Partitioning};
use rainstorm_core::memory::ProcessBudget;

use super::channel::Channel;
use crate::task::{InputChannel, OutputChannels, Receiver, Sender, TaskId};

/// The largest capacity of a channel between two subtasks in bytes, beyond which its sender waits.
pub const CHANNEL_BYTES: usize = 4 << 20;
/// A channel of several subtasks may be this many times as large.
const SHARED_CAPACITY_FACTOR: usize = 4;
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
    remote: impl FnMut(ChannelId, RemoteEnd),
) -> BTreeMap<TaskId, TaskChannels> {
    wire_groups(graph, is_here, |task| task, remote)
}

/// Like [`wire`], but the subtasks of a group, such as those of a worker, share their channels. A
/// channel is named after its first subtasks.
#[doc(hidden)]
pub fn wire_groups<G: Ord>(
    graph: &JobGraph,
    is_here: impl Fn(TaskId) -> bool,
    group_of: impl Fn(TaskId) -> G,
    mut remote: impl FnMut(ChannelId, RemoteEnd),
) -> BTreeMap<TaskId, TaskChannels> {
    let mut tasks = here(graph, &is_here);
    let mut channels = Vec::new();
    for (index, edge) in graph.edges.iter().enumerate() {
        let is_forward = edge.partitioning == Partitioning::Forward;
        let [senders, receivers] = [edge.from, edge.to].map(|stage| {
            let all = (0..graph.stage(stage).parallelism).map(|subtask| TaskId { stage, subtask });
            if is_forward { groups(all, |task| task) } else { groups(all, &group_of) }
        });
        for (number, from) in senders.iter().enumerate() {
            let all = if is_forward { &receivers[number..=number] } else { &receivers[..] };
            let local = all.iter().filter(|to| is_here(from[0]) || is_here(to[0]));
            channels.extend(local.map(|to| (index, Rc::clone(from), Rc::clone(to))));
        }
    }
    // Under backpressure all channels are full, and cannot spill.
    let limit = graph.settings.memory_budget_bytes.min(ProcessBudget::global().limit_bytes());
    let share = limit / MEMORY_DIVISOR / channels.len().max(1);
    for (edge, from, to) in channels {
        let id = ChannelId { edge, from: from[0].subtask, to: to[0].subtask };
        let largest = CHANNEL_BYTES * (from.len() * to.len()).min(SHARED_CAPACITY_FACTOR);
        let capacity_bytes = share.clamp(CHANNEL_BYTES_MIN, largest);
        let (sends, receives) = (is_here(from[0]), is_here(to[0]));
        let subtasks: Vec<_> = to.iter().map(|task| task.subtask).collect();
        let senders = if sends { from.len() } else { 1 };
        let channel = Channel::new(senders, &subtasks, !receives, capacity_bytes);
        for (index, task) in from[..senders].iter().enumerate() {
            match tasks.get_mut(task) {
                Some(task) => push_sender(task, edge, channel.sender(index)),
                None => remote(id, RemoteEnd::Comes(channel.sender(index))),
            }
        }
        for (index, task) in to.iter().take(if receives { to.len() } else { 1 }).enumerate() {
            let (port, receiver) = (graph.edges[edge].port, channel.receiver(index, Some(edge)));
            match tasks.get_mut(task) {
                Some(task) => task.inputs.push(InputChannel { port, receiver }),
                None => remote(id, RemoteEnd::Leaves(receiver)),
            }
        }
    }
    tasks
}

/// Groups subtasks, in the order of the first of each group.
fn groups<G: Ord>(
    tasks: impl Iterator<Item = TaskId>,
    group_of: impl Fn(TaskId) -> G,
) -> Vec<Rc<[TaskId]>> {
    let mut groups = BTreeMap::<G, Vec<TaskId>>::new();
    tasks.for_each(|task| groups.entry(group_of(task)).or_default().push(task));
    let mut groups: Vec<Rc<[TaskId]>> = groups.into_values().map(Rc::from).collect();
    groups.sort();
    groups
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
