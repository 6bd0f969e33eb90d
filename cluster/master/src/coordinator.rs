//! The parts of a leading master that run jobs and administer nodes.

use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_macros::boxed;

use crate::context::Context;
use crate::driver::JobRunner;
use crate::nodes::admin::Admin;
use crate::nodes::workers::Workers;
use crate::registry::jobs::Jobs;

/// Runs job graphs on the workers for one Raft term. Cheap to clone.
#[derive(Clone)]
pub struct Coordinator {
    /// The node that it runs in.
    pub node: Context,
    /// The running and recent jobs.
    pub jobs: Arc<Jobs>,
    /// The workers and their slots.
    pub workers: Workers,
    /// Drains nodes and tracks their maintenance.
    pub admin: Arc<Admin>,
    /// Drives jobs.
    pub runner: JobRunner,
}

impl Coordinator {
    /// Starts to watch the workers, as the leader of `term`.
    ///
    /// # Errors
    /// If the records of earlier leaders cannot be read.
    #[boxed]
    pub async fn open(node: Context, term: u64) -> Result<Self> {
        let jobs = Arc::new(Jobs::after(node.job_records().past_jobs().await?, term));
        let workers = Workers::new(&node);
        let admin = Arc::new(Admin::open(&node, &workers, &jobs).await?);
        let runner = JobRunner::new(&node, &workers, &jobs);
        rainstorm_base::spawn(runner.clone().sweep_leases());
        rainstorm_base::spawn(runner.clone().measure_leases());
        Ok(Self { node, jobs, workers, admin, runner })
    }
}
