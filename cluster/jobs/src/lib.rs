//! Jobs: where their tasks run, how their checkpoints are taken and committed, and how they end.
//!
//! [`JobManager`] is a state machine without I/O: messages and time go in, [`Effect`]s come out.
//! The master's driver performs them against workers and a [`CheckpointStore`], and reports back
//! what came of them. In the order in which a job meets them:
//!
//! - `store`: `head` and manifests as objects, written conditionally
//! - `migration`: manifests of earlier releases
//! - `outline`: whether a changed query may use a checkpoint
//! - `restore`: which state and which splits each subtask begins with
//! - `placement`: which worker runs which subtask
//! - `manager`: the machine
//! - `restart`: whether and when a job that has failed goes on
//! - `checkpoint`: the one checkpoint that is being taken

mod checkpoint;
pub mod codec;
pub mod json;
mod manager;
mod manifest;
mod message;
mod migration;
mod outline;
mod placement;
pub mod record;
mod restart;
pub mod restore;
#[cfg(test)]
mod simulation;
mod store;
pub mod testing;

pub use manager::JobManager;
pub use manifest::ATTEMPT_FORMAT;
pub use manifest::{Ancestor, CheckpointRef, Head, Manifest, OperatorKey, SourceState, StatePlace};
pub use message::{
    Adopted, Deployment, Effect, Failure, Homes, JobConfig, JobState, Kept, Message, PlannedGraph,
    Prepared, RestorePoint, Trigger, WorkerId, WorkerMessage, WorkerSlots, WorkerSnapshot,
};
pub use outline::Outline;
pub use store::{CheckpointStore, HeldHead};
