//! The views, sinks and sources of one leader, which are together called *pipelines*.
//!
//! [`views`](super::views) runs the views and sinks, and [`sources`](super::sources) the sources. Both drive
//! the state machines of `rainstorm-pipelines`.
//!
//! - `statuses`: stores the errors and warnings of pipelines
//! - `report`: the rows of `rainstorm.pipelines`

pub(crate) mod report;
mod statuses;

use std::sync::{Arc, Weak};

use crate::inference::LeaderJobs;
use rainstorm_core::{Error, Result};
use rainstorm_master::context::Context;
use rainstorm_master::driver::JobRunner;
use rainstorm_master::registry::jobs::Jobs;
use rainstorm_timeline::Timeline;
use tokio_util::sync::CancellationToken;

use self::statuses::Statuses;
use super::Scripts;
use super::resume::resume;
use super::sources::Sources;
use super::views::Views;
use crate::planning::ScriptPlanner;

/// Keeps the pipelines of the catalog running, and answers questions about them.
pub(crate) struct Pipelines {
    pub(super) node: Context,
    pub(super) jobs: Arc<Jobs>,
    pub(super) planner: Arc<ScriptPlanner>,
    pub(super) runner: JobRunner,
    pub(crate) views: Views,
    pub(crate) sources: Sources,
    pub(crate) statuses: Statuses,
    /// Cancelled when the master stops leading.
    pub(crate) stopped: CancellationToken,
    /// The job of a view is a submitted script. `Scripts` owns this value.
    scripts: Weak<Scripts>,
}

impl Pipelines {
    pub(crate) fn new(
        node: &Context,
        jobs: &Arc<Jobs>,
        planner: &Arc<ScriptPlanner>,
        runner: &JobRunner,
        scripts: &Weak<Scripts>,
    ) -> Arc<Self> {
        if let Some(LeaderJobs(known)) = planner.storage.extension() {
            known.get_or_init(|| Arc::downgrade(jobs));
        }
        Arc::new(Self {
            node: node.clone(),
            jobs: Arc::clone(jobs),
            planner: Arc::clone(planner),
            runner: runner.clone(),
            views: Views::default(),
            sources: Sources::default(),
            statuses: Statuses::new(node),
            stopped: CancellationToken::new(),
            scripts: Weak::clone(scripts),
        })
    }

    /// Runs a task until the master stops leading.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        rainstorm_base::spawn(self.stopped.clone().run_until_cancelled_owned(task));
    }

    /// Stores the errors and warnings of the pipelines, from now on.
    pub(super) fn maintain_statuses(self: &Arc<Self>) {
        let pipelines = Arc::clone(self);
        self.spawn(async move { pipelines.statuses.maintain(&pipelines.planner.catalog).await });
    }

    pub(super) async fn timeline(&self) -> Result<Arc<Timeline>> {
        self.runner.timeline().open().await
    }

    /// Starts the submitted script of a build from its latest checkpoint.
    pub(super) async fn resume_script(&self, name: &str) -> Result<()> {
        resume(&self.scripts.upgrade().ok_or_else(resigned)?, name).await
    }
}

/// Returns the error of work that the end of the leader's term has interrupted.
pub(super) fn resigned() -> Error {
    Error::External { message: "the master is no longer the leader".to_owned(), is_transient: true }
}
