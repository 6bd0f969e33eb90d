//! Metrics, health checks and system tables.
//!
//! - [`families`] declares the metrics, and [`samples`] collects their values.
//! - [`http`] serves them to Prometheus, along with the checks of [`health`].
//! - [`service`] returns this node's rows of the tables in the schema `rainstorm`, built by
//!   [`rows`].
//! - [`skew`] compares the clocks of the nodes.
//! - [`tables`] gathers those rows from all nodes for a query; [`log_table`] does so for the logs.

mod families;
mod health;
pub(crate) mod http;
mod log_table;
mod rows;
mod samples;
mod service;
mod skew;
mod tables;

use std::sync::Arc;

use rainstorm_membership::Gossip;
use rainstorm_sdfs::{Chunks, Sdfs};
use rainstorm_sql_service::{Current, Master};
use rainstorm_worker::Worker;

pub use self::families::{MetricFamily, MetricKind, MetricScope, metric_families};
pub(crate) use self::skew::Skews;
pub(crate) use self::tables::ClusterTables;
use crate::context::Context;

/// Inspects the parts of a node on request. The parts do not know of it. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Monitor {
    pub(crate) node: Context,
    pub(crate) gossip: Arc<Gossip>,
    pub(crate) chunks: Chunks,
    /// The file metadata and Raft replica, if this node is a master.
    pub(crate) files: Option<Sdfs>,
    pub(crate) current: Option<Current>,
    pub(crate) worker: Option<Worker>,
    pub(crate) skews: Skews,
}

impl Monitor {
    fn leader(&self) -> Option<Arc<Master>> {
        self.current.as_ref()?.borrow().clone()
    }
}
