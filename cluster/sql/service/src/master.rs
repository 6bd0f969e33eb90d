//! The leading master: the SQL service together with the coordinator that runs its jobs.

use std::sync::{Arc, Weak};
use std::time::Duration;

use rainstorm_core::Error;
use rainstorm_core::results::Announcements;
use rainstorm_macros::boxed;
use rainstorm_master::context::Context;
use rainstorm_master::coordinator::Coordinator;
use rainstorm_proto::membership::MemberStatus;
use tokio_util::sync::CancellationToken;

use crate::batch::BatchQueries;
use crate::dialects::Dialects;
use crate::ingest::Ingest;
use crate::limits::QueryLimits;
use crate::planning::ScriptPlanner;
use crate::rescale::Rescaler;
use crate::script::expiry::ListedDroppedTable;
use crate::script::mutable::StoppedFollowers;
use crate::script::pipelines::Pipelines;
use crate::script::pipelines::report::PipelineReport;
use crate::script::plans::Plans;
use crate::script::purge::Purges;
use crate::script::reading::Relations;
use crate::script::sessions::Sessions;
use crate::script::sources::health::SourceHealth;
use crate::script::views::indexes::ViewIndex;
use crate::script::views::status::ViewStatus;
use crate::script::write::Writes;
use crate::script::{self, Scripts};
use crate::statements::Statements;
use crate::statistics::{StatementCounts, Statistics};

/// How long a master that stops writes the recent changes of tables to their files.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The leading master of a cluster, for one Raft term.
pub struct Master {
    pub(crate) coordinator: Coordinator,
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) ingest: Arc<Ingest>,
    pub(crate) dialects: Dialects,
    /// Cancelled when this master steps down and must resume no more scripts.
    is_leader: CancellationToken,
}

impl Drop for Master {
    fn drop(&mut self) {
        self.is_leader.cancel();
        self.coordinator.runner.timeline().stop();
    }
}

impl Master {
    /// Opens the master for `term`, which must be later than that of any earlier leader.
    ///
    /// # Errors
    /// If the records of earlier masters cannot be read.
    #[boxed]
    pub async fn open(node: Context, term: u64) -> Result<Self, Error> {
        Self::open_with_limits(node, term, QueryLimits::default()).await
    }

    /// Opens the master as [`open`](Self::open) does, with other limits.
    ///
    /// # Errors
    /// If the records of earlier masters cannot be read.
    #[doc(hidden)]
    #[boxed]
    pub async fn open_with_limits(
        mut node: Context,
        term: u64,
        limits: QueryLimits,
    ) -> Result<Self, Error> {
        node.connectors.storage = node.connectors.storage.with_extension(Announcements::default());
        let coordinator = Coordinator::open(node, term).await?;
        let Coordinator { node, jobs, workers, admin, runner } = coordinator.clone();
        let statements = Arc::new(Statements::new(&node.clock, &jobs, limits));
        let planner = Arc::new(ScriptPlanner::new(&node, &workers, runner.timeline()));
        let ingest = Arc::new(Ingest::new(&planner, runner.timeline(), &jobs, &node.connectors));
        let sessions = Sessions::new(&node.clock);
        let scripts = Arc::new_cyclic(|scripts| {
            let leader: Weak<Scripts> = Weak::clone(scripts);
            planner.hosts.get_or_init(|| {
                Box::new(move |request| script::host::ScriptHost::create(leader.clone(), request))
            });
            let pipelines = Pipelines::new(&node, &jobs, &planner, &runner, scripts);
            Scripts {
                relations: Relations::new(&pipelines),
                writes: Writes::new(&node.connectors, &statements, &sessions),
                purges: Purges::new(&pipelines),
                temporaries: script::temporary::Temporaries::default(),
                retention_changes: tokio::sync::Notify::new(),
                pipelines,
                sessions,
                project_turn: Arc::default(),
                plans: Plans::default(),
                statistics: Statistics::default(),
                leases: script::replicas::Leases::default(),
                runtime: tokio::runtime::Handle::current(),
                routers: crate::subscription::Routers::default(),
                turns: Arc::default(),
                stopped_followers: StoppedFollowers::default(),
                batch: BatchQueries::new(&statements, &node, &workers),
                statements,
                runner,
                rescaler: Rescaler::new(&node.clock, &workers, &jobs),
                planner,
                admin,
                jobs,
                node,
            }
        });
        scripts.runner.timeline().use_workers(Arc::clone(&scripts.batch.workers) as _);
        let (storage, clock) =
            (scripts.node.connectors.storage.clone(), Arc::clone(&scripts.node.clock));
        let encrypt = async move { crate::secrets::encrypt_stored(&storage, &clock).await };
        scripts.pipelines.spawn(encrypt);
        Ok(Self {
            coordinator,
            is_leader: scripts.pipelines.stopped.clone(),
            scripts,
            ingest,
            dialects: Dialects::default(),
        })
    }

    /// Sets the dialects in which its clients start.
    #[doc(hidden)]
    #[must_use]
    pub fn with_dialects(mut self, dialects: Dialects) -> Self {
        self.dialects = dialects;
        self
    }

    /// Resumes, in the background, the scripts that were submitted to earlier leaders and have not
    /// ended. It also follows the sources, maintains the logs of `http` tables, and deletes needless files.
    pub fn resume_submitted(&self) {
        self.scripts.pipelines.reconcile_views();
        let Scripts { node, runner, pipelines, .. } = &*self.scripts;
        pipelines.spawn(script::cursors::release_all(node.clone(), Arc::clone(runner.timeline())));
        let resume = script::resume::resume_submitted(Arc::clone(&self.scripts));
        rainstorm_base::spawn(self.is_leader.clone().run_until_cancelled_owned(resume));
        let maintain = Arc::clone(&self.ingest).maintain();
        rainstorm_base::spawn(self.is_leader.clone().run_until_cancelled_owned(maintain));
        self.delete_needless_files(false);
    }

    /// Deletes, in the background, the files of purged, expired and temporary tables, and replaced files, and
    /// repairs the replaced tables of sinks. No
    /// session of an earlier leader returns to a cluster that `is_embedded`.
    #[doc(hidden)]
    pub fn delete_needless_files(&self, is_embedded: bool) {
        let scripts = || Arc::clone(&self.scripts);
        let pipelines = &self.scripts.pipelines;
        pipelines.spawn(Arc::clone(&self.scripts.purges).finish_interrupted());
        pipelines.spawn(scripts().expire_dropped_tables());
        pipelines.spawn(scripts().delete_temporary_tables(is_embedded));
        pipelines.spawn(scripts().sweep_quiet_tables());
        pipelines.spawn(scripts().heal_sinks());
    }

    /// Lists the dropped tables whose files are kept.
    ///
    /// # Errors
    /// If their records, the catalog or the records of jobs cannot be read.
    #[doc(hidden)]
    #[boxed]
    pub async fn dropped_tables(&self) -> Result<Vec<ListedDroppedTable>, Error> {
        self.scripts.dropped_tables().await
    }

    /// Returns the access for one project. Its warnings and its progress go to `events`, and it stops when that closes.
    #[doc(hidden)]
    pub fn project_host(&self, events: crate::events::Events) -> script::project::ProjectHost {
        script::project::ProjectHost::new(&self.scripts, self.dialects.all, events)
    }

    /// Lists all jobs with their tasks, newest first.
    pub fn jobs(&self) -> Vec<rainstorm_proto::client::Job> {
        self.coordinator.jobs.list_with_tasks()
    }

    /// Describes the materialized views, sorted by name.
    ///
    /// # Errors
    /// If the catalog cannot be read.
    #[boxed]
    pub async fn materialized_views(&self) -> Result<Vec<ViewStatus>, Error> {
        self.scripts.pipelines.view_statuses().await
    }

    /// Describes the indexes that the joins of views read.
    ///
    /// # Errors
    /// If the catalog or the files of an index cannot be read.
    #[doc(hidden)]
    #[boxed]
    pub async fn view_indexes(&self) -> Result<Vec<ViewIndex>, Error> {
        let timeline = self.coordinator.runner.timeline().open().await?;
        self.scripts.pipelines.view_indexes(&timeline).await
    }

    /// Describes the sinks, each of which has the states of a view.
    ///
    /// # Errors
    /// If the catalog cannot be read.
    #[doc(hidden)]
    #[boxed]
    pub async fn sinks(&self) -> Result<Vec<ViewStatus>, Error> {
        self.scripts.pipelines.sink_statuses().await
    }

    /// Describes the sources of CREATE SOURCE.
    ///
    /// # Errors
    /// If the catalog cannot be read.
    #[doc(hidden)]
    #[boxed]
    pub async fn sources(&self) -> Result<Vec<SourceHealth>, Error> {
        self.scripts.pipelines.source_health().await
    }

    /// Describes the materialized views, sinks and sources, with their errors and warnings.
    ///
    /// # Errors
    /// If the catalog cannot be read.
    #[doc(hidden)]
    #[boxed]
    pub async fn pipelines(&self) -> Result<Vec<PipelineReport>, Error> {
        self.scripts.pipelines.reports().await
    }

    /// Returns the last VERIFY of each view, sink and source that has had one, with its name and its kind.
    ///
    /// # Errors
    /// If the catalog cannot be read.
    #[doc(hidden)]
    #[boxed]
    pub async fn verifications(
        &self,
    ) -> Result<Vec<(String, &'static str, rainstorm_pipelines::status::Verification)>, Error> {
        self.scripts.pipelines.verifications().await
    }

    /// Counts the statements that have ended in its term.
    #[doc(hidden)]
    pub fn statement_counts(&self) -> StatementCounts {
        self.scripts.statistics.counts()
    }

    /// Counts the sessions of all masters by their protocols and states.
    #[doc(hidden)]
    pub fn connection_counts(&self) -> Vec<(&'static str, &'static str, usize)> {
        self.scripts.sessions.counts()
    }

    /// Returns how many tables and views wait for a compaction, and how many of their flushes do.
    #[doc(hidden)]
    pub fn compaction_backlog(&self) -> (usize, u64) {
        let timeline = self.coordinator.runner.timeline().if_open();
        timeline.map_or_default(|timeline| timeline.compaction_backlog())
    }

    /// Lists all nodes with their administrative states.
    pub fn members(&self) -> Vec<MemberStatus> {
        self.coordinator.admin.members()
    }

    /// Waits until all jobs have ended.
    pub async fn jobs_ended(&self) {
        self.coordinator.jobs.all_ended().await;
    }

    /// Leaves the tasks of submitted scripts running for the next leader, and stops all other jobs.
    pub fn resign(&self) {
        self.is_leader.cancel();
        self.coordinator.jobs.resign();
        self.coordinator.runner.timeline().stop();
    }

    /// Stops all jobs and waits until they have stopped. The next leader resumes the submitted
    /// scripts.
    #[boxed]
    pub async fn cancel_jobs(&self) {
        self.is_leader.cancel();
        self.coordinator.jobs.suspend_all().await;
        let tables = async {
            // Other programs then find the rows of tables in their files. The next leader would write
            // them too.
            let timeline = self.coordinator.runner.timeline().if_open()?;
            Box::pin(timeline.flush_where(|url| !timeline.is_view(url))).await.ok()
        };
        tokio::select! {
            _ = futures::future::join(tables, self.scripts.pipelines.store_statuses()) => {}
            () = self.coordinator.node.clock.sleep(FLUSH_TIMEOUT) => {}
        }
    }
}
