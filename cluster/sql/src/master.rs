//! The leading master: the SQL service together with the coordinator that runs its jobs.

use std::sync::Arc;

use rainstorm_engine::Error;
use rainstorm_master::context::Context;
use rainstorm_master::coordinator::Coordinator;
use rainstorm_proto::membership::MemberStatus;
use tokio_util::sync::CancellationToken;

use crate::batch::BatchQueries;
use crate::planning::ScriptPlanner;
use crate::rescale::Rescaler;
use crate::script::{self, Scripts};
use crate::statements::Statements;

/// The master of a cluster, as a part of a node.
pub struct Master {
    pub(crate) coordinator: Coordinator,
    pub(crate) scripts: Arc<Scripts>,
    /// Cancelled when it leads no more, and is to take up no further script.
    leads: CancellationToken,
}

impl Master {
    /// Begins to watch the workers, in a term that no master before led in.
    ///
    /// # Errors
    /// If the records of earlier masters cannot be read.
    pub async fn open(node: Context, term: u64) -> Result<Self, Error> {
        let coordinator = Coordinator::open(node, term).await?;
        let Coordinator { node, jobs, workers, admin, runner } = coordinator.clone();
        let statements = Arc::new(Statements::new(&node.clock, &jobs));
        let planner = Arc::new(ScriptPlanner::new(&node, &workers));
        let scripts = Arc::new(Scripts {
            batch: BatchQueries::new(node.connectors.clone(), &statements),
            statements,
            runner,
            rescaler: Rescaler::new(&node.clock, &workers, &jobs),
            planner,
            admin,
            jobs,
            node,
        });
        Ok(Self { coordinator, scripts, leads: CancellationToken::new() })
    }

    /// Goes on with the scripts that were submitted to the last master and had not ended with it.
    pub fn take_up_submitted(&self) {
        let take_up = script::resume::take_up(Arc::clone(&self.scripts));
        tokio::spawn(self.leads.clone().run_until_cancelled_owned(take_up));
    }

    /// Lists all jobs with their tasks, newest first.
    pub fn jobs(&self) -> Vec<rainstorm_proto::client::Job> {
        self.coordinator.jobs.list_with_tasks()
    }

    /// Lists all nodes, with what people have asked of each.
    pub fn members(&self) -> Vec<MemberStatus> {
        self.coordinator.admin.members()
    }

    /// Returns when all jobs have ended, one way or another.
    pub async fn jobs_ended(&self) {
        self.coordinator.jobs.all_ended().await;
    }

    /// Leaves the tasks of submitted scripts running for the next master, and stops all other jobs.
    pub fn resign(&self) {
        self.leads.cancel();
        self.coordinator.jobs.resign();
    }

    /// Stops all jobs and returns when they have stopped. Submitted scripts go on with the next master.
    pub async fn cancel_jobs(&self) {
        self.leads.cancel();
        self.coordinator.jobs.suspend_all().await;
    }
}
