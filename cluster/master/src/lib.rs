//! The leading master: drives jobs on the workers and administers nodes.
//!
//! Each module depends only on those listed after it:
//!
//! - [`service`]: the gRPC service that receives the workers' reports
//! - [`coordinator`]: connects the other parts for one Raft term
//! - [`driver`]: performs the effects of a job's state machine on the workers and the store
//! - [`nodes`]: workers and their slots, failover, draining and maintenance
//! - [`registry`]: the running and recent jobs, with their progress
//! - [`summary`]: aggregates and formats task metrics
//! - `convert`: conversions between the job manager's types and the wire
//! - [`context`]: the resources that the master gets from its node

pub mod context;
mod convert;
pub mod coordinator;
pub mod driver;
pub mod nodes;
pub mod registry;
pub mod service;
pub mod summary;
#[cfg(test)]
mod testing;
