//! The task runtime, which runs one subtask of a stage.
//!
//! A task reads from its source or input channels, pushes batches through its operator chain and
//! writes the output to its sink or output channels. It never blocks a thread: if an output is
//! full, it yields. Tasks run on their own Tokio runtime, separate from the one that serves the
//! network.
//!
//! - `input`, `source`: the source, with its splits and watermarks
//! - `exchange`: channels, barrier alignment and partitioning
//! - `chain`: the operators
//! - `output`: the sink, the client or the outgoing edges
//! - [`run()`]: the event loop; [`run_local`] runs a whole job in one process
//! - `metrics`: counters and timers

mod chain;
mod dead_letters;
mod exchange;
mod input;
mod local;
mod metrics;
mod output;
mod run;
mod source;
mod wake;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::{Committable, ConnectorContext, SplitState};
use rainstorm_core::graph::JobGraph;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::time::Watermark;
use rainstorm_core::{Attempt, Epoch, Error, Generation, JobId, OperatorId, Result, StageId};
use tokio::sync::mpsc;

use crate::state::{StateTable, TaskSnapshot};
pub use exchange::channel::{Packet, Receiver, Sender, channel};
pub use exchange::wire::{
    CHANNEL_BYTES, ChannelId, RemoteEnd, TaskChannels, channels_of, wire, wire_groups,
};
pub use local::{run_local, run_local_to};
pub use metrics::TaskMetrics;
pub use metrics::meter::{Flow, Meter};
pub use metrics::stopwatch::{Activity, Stopwatch};
pub use run::{run, run_from, run_with};
pub use source::alignment::Alignment;
pub use source::local_sources::{KnownSplits, LocalSources};
pub use source::pool::{SplitPool, share_splits};
pub use source::watermark_splits::{SplitWatermark, WatermarkSplits};

/// Identifies a subtask within its job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TaskId {
    /// The stage.
    pub stage: StageId,
    /// The subtask's number, from 0.
    pub subtask: usize,
}

/// A message on the FIFO channel between two subtasks.
#[derive(Debug, Clone)]
pub enum Message {
    /// Rows.
    Data(Batch),
    /// The sender's watermark has advanced.
    Watermark(Watermark),
    /// The sender is idle, and does not hold back the watermark until it sends again.
    Idle,
    /// A checkpoint barrier. The checkpoint covers exactly the messages before it.
    Barrier(Epoch),
    /// The sender has finished; nothing follows.
    End,
}

/// An input of a task: the receiving end of one channel.
#[derive(Debug)]
pub struct InputChannel {
    /// The input port of the chain's first operator.
    pub port: usize,
    /// The receiving end.
    pub receiver: Receiver,
}

/// An output edge of a task: the sending ends of its channels, which together reach every receiving
/// subtask. With forward partitioning there is exactly one.
#[derive(Debug)]
pub struct OutputChannels {
    /// Index of the edge in [`JobGraph::edges`].
    pub edge: usize,
    /// The sending ends, in the order of their first receiving subtasks.
    pub senders: Vec<Sender>,
}

/// Everything that a subtask needs to run.
pub struct Task {
    /// The job, by the unique name under which it writes to tables.
    pub job: JobId,
    /// The job's generation.
    pub generation: Generation,
    /// The deployment within the generation.
    pub attempt: Attempt,
    /// The stage and index of the subtask.
    pub id: TaskId,
    /// The job graph.
    pub graph: Arc<JobGraph>,
    /// The input channels, in any order.
    pub inputs: Vec<InputChannel>,
    /// The output edges, in the order of [`JobGraph::outputs`].
    pub outputs: Vec<OutputChannels>,
    /// For a source: the splits to read.
    pub splits: TaskSplits,
    /// On restore: the tables that all subtasks of each operator of this stage wrote.
    pub state: BTreeMap<OperatorId, Vec<StateTable>>,
    /// Commands from the worker. Closing the channel cancels the task.
    pub commands: mpsc::UnboundedReceiver<TaskCommand>,
    /// The storage and clock for connectors.
    pub connectors: ConnectorContext,
    /// Where rows for the client go, in a stage whose sink is the client.
    pub client: Option<Box<dyn ClientSink>>,
    /// The job's memory budget on this worker.
    pub memory: Arc<MemoryBudget>,
    /// The task's metrics.
    pub metrics: Arc<TaskMetrics>,
}

/// The splits of a source subtask, with their start positions.
#[derive(Debug)]
pub enum TaskSplits {
    /// Splits that only this subtask reads.
    Own(Vec<SplitState>),
    /// A pool of splits shared with other subtasks, and this subtask's index in it.
    Shared(Arc<SplitPool>, usize),
}

impl Default for TaskSplits {
    fn default() -> Self {
        Self::Own(Vec::new())
    }
}

/// A command to a running task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskCommand {
    /// A source emits this barrier. Other tasks learn that it is coming. Checkpoint numbers
    /// increase.
    Checkpoint(Epoch),
    /// A source stops at its current position, as if its input had ended.
    End,
    /// Stop at once, without a snapshot.
    Cancel,
}

/// A report from a running task.
#[derive(Debug)]
pub enum TaskEvent {
    /// The task has processed a barrier.
    Snapshot {
        /// The checkpoint number.
        epoch: Epoch,
        /// The state, split positions included.
        snapshot: TaskSnapshot,
        /// The output that the sink has prepared for commit.
        committables: Vec<Committable>,
    },
    /// No further input can change the task's output. Sent at most once.
    Satisfied,
    /// The input has ended and all output was sent. This is the task's last event, and it serves as
    /// its snapshot for every later checkpoint.
    Finished {
        /// The state at the end, split positions included.
        snapshot: TaskSnapshot,
        /// The output that the sink has prepared for commit since its last barrier.
        committables: Vec<Committable>,
    },
    /// The task failed or was cancelled. This is its last event.
    Failed(Error),
}

/// Receives the result rows for the client that runs a query.
#[async_trait]
pub trait ClientSink: Send {
    /// Sends a batch, waiting while the client is behind.
    ///
    /// # Errors
    /// `Closed` if the client is gone.
    async fn send(&mut self, batch: Batch) -> Result<()>;
}
