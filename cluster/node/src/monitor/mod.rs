//! What a cluster tells of itself.
//!
//! - [`samples`]: a node's figures; [`http`]: the same for Prometheus, and the checks of [`health`]
//! - [`service`]: a node's rows of the tables of the schema `rainstorm`, written by [`rows`]
//! - [`tables`]: puts them together for a query; [`log_table`]: the same for the logs
//! - [`summary`]: measures of tasks, for people

mod health;
pub(crate) mod http;
mod log_table;
mod rows;
mod samples;
mod service;
mod tables;

use std::sync::Arc;

use rainstorm_membership::Gossip;
use rainstorm_sdfs::{Chunks, Sdfs};
use rainstorm_sql as master;
use rainstorm_sql::Master;
use rainstorm_worker::Worker;

pub(crate) use self::tables::ClusterTables;
use crate::context::Context;

/// Looks at the parts of a node when somebody asks: none of them knows of it. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Monitor {
    pub(crate) node: Context,
    pub(crate) gossip: Arc<Gossip>,
    pub(crate) chunks: Chunks,
    /// The records and who leads, where it is a master.
    pub(crate) files: Option<Sdfs>,
    pub(crate) current: Option<master::Current>,
    pub(crate) worker: Option<Worker>,
}

impl Monitor {
    fn leader(&self) -> Option<Arc<Master>> {
        self.current.as_ref()?.borrow().clone()
    }
}
