//! Jobs: their state machine, their checkpoints and their durable records.
//!
//! [`JobManager`] is a state machine without I/O: messages and time go in, and [`Effect`]s come
//! out. The master's driver performs the effects on the workers and on a [`CheckpointStore`], and
//! reports their outcome. Each module depends only on those listed before it:
//!
//! - [`json`]: versioned JSON objects in an object store
//! - [`codec`]: job graphs and rows on the wire
//! - `checkpoint`: `head`, manifests and the checkpoint store
//! - [`restore`]: whether a query can start from a checkpoint or a savepoint
//! - `inheritance`: what the job of a view's new query takes over from the old one
//! - `manager`: the state machine, with placement and the restart policy
//! - [`record`]: the durable record of a named script
//!
//! [`testing`] has a faulty object store for the tests of this crate and of those above it.

mod checkpoint;
pub mod codec;
#[doc(hidden)]
pub mod inheritance;
pub mod json;
mod manager;
pub mod record;
pub mod restore;
#[cfg(test)]
mod simulation;
pub mod testing;

pub use rainstorm_proto::state::JobState;

pub use self::checkpoint::manifest::{
    ATTEMPT_FORMAT, Ancestor, CheckpointRef, Head, Manifest, OperatorKey, PlanChoices, SourceState,
    StatePlace,
};
pub use self::checkpoint::outline::Outline;
pub use self::checkpoint::store::{CheckpointStore, HeldHead};
pub use self::checkpoint::{Kept, RestorePoint, location};
pub use self::manager::message::{
    Adopted, Deployment, Effect, Failure, Homes, JobConfig, Message, PlannedGraph, Prepared,
    Trigger, WorkerId, WorkerMessage, WorkerSlots, WorkerSnapshot,
};
pub use self::manager::{JobManager, worker_loss};

// The tests plan queries over tables of this connector.
#[cfg(test)]
use rainstorm_filesystem as _;
