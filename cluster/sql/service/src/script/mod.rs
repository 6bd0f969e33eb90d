//! Runs scripts. A script is planned as a whole and then run step by step.
//!
//! - [`request`]: chooses how a request runs, and reports its outcome
//! - [`plan`], [`access`], [`admission`]: everything that can refuse a script before it starts
//! - [`results`]: says where results go, and what their directories already hold
//! - [`audience`]: keeps the names of hidden objects out of messages
//! - [`delivery`]: lets a sink deliver its last changes before it is dropped
//! - [`describe`]: plans a statement without running it
//! - [`plans`], [`repeat`]: cache plans, and run the small statements that have one
//! - [`indexes`]: checks new unique indexes, and has indexes built
//! - [`step`], [`reading`], [`flush`]: run one step, choose the timestamp at which it reads, and wait for views
//! - [`job`], [`start`], [`background`]: run a step's job, and run unbounded jobs beside later steps
//! - [`cursors`]: opens and releases the cursors of the jobs that follow tables and views
//! - [`follow`], [`stop`], [`remove`]: report on a running job to the client, cancel it, remove it
//! - [`write`], [`mutable`]: change rows without a job, and protect readers from such changes
//! - [`transaction`]: keeps such changes until COMMIT
//! - [`split`]: runs a script statement by statement if its transactions change definitions
//! - [`notices`], [`versions`]: tell a client what its job warns of and waits for
//! - [`tables`], [`purge`], [`copy`]: the steps that the master runs on files
//! - [`expiry`], [`temporary`]: delete the files of dropped and of temporary tables
//! - [`pipelines`], [`views`], [`sources`]: keep the views, sinks and sources running
//! - [`subscribe`]: the subscribers of tables and views
//! - [`replicas`]: feeds the masters that serve reads beside the leader
//! - [`full_disk`]: removes rows although the disks are full
//! - [`sessions`], [`caller`]: the sessions of clients, and that of one script
//! - [`project`]: the leader as projects use it
//! - [`history`]: reads the past of relations
//! - [`host`]: the effects of the functions of `pg_catalog`
//! - [`conclusion`], [`resume`]: record how a submitted script stopped, and resume it on a new
//!   leader

mod access;
pub(crate) mod admission;
mod audience;
pub(crate) mod background;
mod basis;
mod caller;
pub(crate) mod conclusion;
mod copy;
pub(crate) mod cursors;
mod delivery;
mod describe;
pub(crate) mod detach;
mod differences;
pub(crate) mod expiry;
mod flush;
mod follow;
mod full_disk;
mod history;
pub(crate) mod host;
mod indexes;
mod job;
mod location;
pub(crate) mod mutable;
mod notices;
mod pipeline;
pub(crate) mod pipelines;
mod plan;
pub(crate) mod plans;
pub(crate) mod project;
pub(crate) mod purge;
pub(crate) mod reading;
mod remove;
pub(crate) mod repeat;
pub(crate) mod replicas;
mod request;
pub(crate) mod results;
pub(crate) mod resume;
pub(crate) mod sessions;
pub(crate) mod sources;
mod split;
mod start;
mod status;
mod step;
pub(crate) mod stop;
mod subscribe;
mod tables;
pub(crate) mod temporary;
pub(crate) mod transaction;
mod verify;
mod versions;
pub(crate) mod views;
mod watermarks;
pub(crate) mod write;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, TryStreamExt as _};
use object_store::path::Path;
use rainstorm_base::ids::unique_id;
use rainstorm_core::results::Announcement;
use rainstorm_core::semantics::Semantics;
use rainstorm_core::{Epoch, JobId};
use rainstorm_jobs::record::Definitions;
use rainstorm_jobs::{CheckpointRef, CheckpointStore, RestorePoint};
use rainstorm_master::context::Context;
use rainstorm_master::driver::JobRunner;
use rainstorm_master::nodes::admin::Admin;
use rainstorm_master::registry::jobs::{Jobs, NameClaim};
use rainstorm_planner::steps::{CreatedTable, RUN_ID, Step};
use rainstorm_proto::client::{ExecuteRequest, JobStarted};
use rainstorm_timeline::{Timeline, Timestamp};

use self::background::with_background;
use self::caller::Caller;
use self::location::Location;
use self::mutable::StoppedFollowers;
use self::pipelines::Pipelines;
use self::plans::Plans;
use self::purge::Purges;
use self::reading::Relations;
use self::sessions::Sessions;
use self::transaction::alterations::PlannedWrites;
use self::views::warnings::ViewWarnings;
use self::write::Writes;
use crate::batch::BatchQueries;
use crate::events::{Events, Stop};
use crate::job_names;
use crate::planning::{Planned, ReplanInputs, ScriptPlanner, VIEW_VARIABLE, is_durable};

use crate::rescale::Rescaler;
use crate::statements::Statements;
use crate::statistics::Statistics;
use crate::subscription::{Routers, Turns};

/// The capacity of the queue of result batches.
const QUEUED_ROWS: usize = 4;

/// Runs scripts, dispatching each step to the component that handles it.
pub(crate) struct Scripts {
    pub(crate) node: Context,
    pub(crate) jobs: Arc<Jobs>,
    pub(crate) planner: Arc<ScriptPlanner>,
    pub(crate) runner: JobRunner,
    pub(crate) batch: BatchQueries,
    pub(crate) statements: Arc<Statements>,
    pub(crate) rescaler: Rescaler,
    pub(crate) admin: Arc<Admin>,
    pub(crate) pipelines: Arc<Pipelines>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) relations: Relations,
    pub(crate) writes: Writes,
    pub(crate) purges: Arc<Purges>,
    pub(crate) temporaries: temporary::Temporaries,
    pub(crate) retention_changes: tokio::sync::Notify,
    /// Locked while a project is applied.
    pub(crate) project_turn: Arc<tokio::sync::Mutex<()>>,
    pub(crate) plans: Plans,
    pub(crate) statistics: Statistics,
    pub(crate) leases: replicas::Leases,
    /// The runtime on which scripts run.
    pub(crate) runtime: tokio::runtime::Handle,
    pub(crate) routers: Routers,
    pub(crate) turns: Arc<Turns>,
    pub(crate) stopped_followers: StoppedFollowers,
}

/// Identifies a script that was submitted to an earlier leader.
pub(crate) struct Resumed {
    name: String,
    /// The id of its submission.
    submission: String,
}

impl Scripts {
    /// Returns the timeline of this leader.
    pub(crate) async fn timeline(&self) -> rainstorm_core::Result<Arc<Timeline>> {
        self.runner.timeline().open().await
    }

    /// Returns the timestamp of the script's last write, or 0.
    async fn run(
        self: Arc<Self>,
        mut request: ExecuteRequest,
        resumed: Option<Resumed>,
        events: &Events,
    ) -> Result<Timestamp, Stop> {
        if resumed.is_none() {
            // Only a reconciler submits the job of a view.
            request.variables.remove(VIEW_VARIABLE);
            // With an earlier id, a new table could get the directory of another.
            request.variables.remove(RUN_ID);
        }
        tables::identify_run(&mut request);
        let mut writes = PlannedWrites::new(&self.sessions.transactions.alterations);
        let mut current = self.sessions.transactions.enter(self.planner.transaction_of(&request));
        let name = resumed.as_ref().map(|resumed| &*resumed.name);
        let planned = self.plan(&mut request, name, &mut current, events).await;
        let planned = planned.inspect_err(|_| current.fail())?;
        if split::is_needed(&request, &planned, &current) {
            return self.run_in_transaction(request, events).boxed().await;
        }
        writes.may_replan =
            resumed.is_none() && matches!(planned.steps.first(), Some(Step::Write(_)));
        let session = Caller::new(&self, &request, &planned, current);
        let mut script = ScriptRun::new(self, &request, &planned, session, writes)?;
        let steps = planned.steps;
        script.is_resumed = resumed.is_some();
        script.started_by = script.scripts.started_by(&request).await;
        let admitted = script.admit(&steps).await;
        script.undoing_on_error(admitted).await?;
        let recorded = script.record_temporary_tables(&request).boxed().await;
        script.undoing_on_error(recorded.map_err(Stop::from)).await?;
        if script.created.is_empty() {
            // Its stored submission does not need it.
            request.variables.remove(RUN_ID);
        }
        if planned.keeps_old_results {
            script.warn_of_old_semantics(events).await?;
        }
        script.warn_of_location(events).await?;
        script.announcements = script.announce_results(&steps, events).boxed().await?;
        if request.detached {
            let submission = resumed.map_or_else(|| unique_id().to_string(), |it| it.submission);
            script.submission = script.named.then_some(submission);
            return script.detach(&request, steps, events).await.map(|()| Timestamp::default());
        }
        let (purges, ends) = (purge::purged_by(&steps), steps.iter().any(transaction::is_end));
        let dropped = expiry::dropped_by(&steps);
        let ended =
            script.while_permitted(&planned.needs, script.steps(steps, events).boxed()).await;
        if !dropped.is_empty() {
            script.scripts.record_dropped(dropped).boxed().await;
        }
        if script.writes.is_replanned() {
            let scripts = Arc::clone(&script.scripts);
            drop(script);
            return scripts.run_again(request, events).await;
        }
        let ended = ended.map_err(|stop| script.session.quoting.stop(stop));
        script.session.leave_transaction(&ended, |id| {
            ends && script.scripts.planner.explicit_transaction_of(&request).as_ref() != Some(id)
        });
        if ended.is_err() {
            script.scripts.purges.warn_of_unpurged(&purges, events).await;
        }
        script.undoing_on_error(ended).await.map(|()| script.session.written.get())
    }

    /// Like [`run`](Self::run), with a type that allows recursion.
    fn run_again(
        self: Arc<Self>,
        request: ExecuteRequest,
        events: &Events,
    ) -> BoxFuture<'_, Result<Timestamp, Stop>> {
        self.run(request, None, events).boxed()
    }
}

/// One run of a script.
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct ScriptRun {
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) name: String,
    session: Caller,
    writes: PlannedWrites,
    host: Option<Arc<host::ScriptHost>>,
    /// The user under which its jobs are listed. Unlike the session's user, a resumed script keeps it.
    started_by: Option<String>,
    /// Whether the user chose the name. If so, checkpoints are kept after the script ends.
    pub(crate) named: bool,
    /// The name given in the request, which overrides `pipeline.name`.
    pub(crate) given_name: Option<String>,
    /// Whether it continues without its client, which then receives no rows.
    pub(crate) detached: bool,
    /// The id of its submission, if the next leader is to resume it.
    submission: Option<String>,
    /// Whether it was submitted to an earlier leader.
    pub(crate) is_resumed: bool,
    /// Whether it is the job of a materialized view.
    is_view: bool,
    pub(crate) restore: Option<RestorePoint>,
    /// Whether it starts from the beginning although its last run did not finish.
    pub(crate) fresh: bool,
    /// The URL of the relation that the client's own master sends to it, if it subscribes.
    served_by_replica: Option<String>,
    /// The savepoint that one of its jobs starts from.
    pub(crate) from: Option<String>,
    /// The settings in effect before the script.
    pub(crate) settings: BTreeMap<String, String>,
    /// What it took from the catalog and from files.
    definitions: Definitions,
    /// The semantics that each job was planned with.
    semantics: Vec<Semantics>,
    /// The `statement-timeout` of each step; empty if the script runs without its client.
    timeouts: Vec<Option<Duration>>,
    /// The dialect and the time zone of each step.
    step_semantics: Vec<Semantics>,
    /// The inputs for planning its jobs at another parallelism.
    replan_inputs: Arc<ReplanInputs>,
    /// The steps that take checkpoints, if the script is named.
    pub(crate) durable_steps: Vec<usize>,
    /// The first of them that is bounded. Earlier steps run concurrently with it, and later ones
    /// after it has finished.
    pub(crate) first_bounded: Option<usize>,
    /// The ids of the steps' jobs.
    pub(crate) job_ids: Vec<JobId>,
    /// The restore point of each step. Steps without one start from the beginning.
    pub(crate) restore_points: BTreeMap<usize, RestorePoint>,
    /// The checkpoints that the restore points resolve to.
    pub(crate) restored: BTreeMap<usize, CheckpointRef>,
    /// The latest checkpoints of the run that this one replaces, by step. They are kept until this
    /// run has its own.
    pub(crate) abandoned: BTreeMap<usize, CheckpointRef>,
    /// Where its checkpoints are.
    location: Location,
    /// Prevents other scripts from using the name.
    pub(crate) claim: Option<NameClaim>,
    /// The tables of its CREATE TABLE AS statements, and how many of those have succeeded.
    created: Vec<CreatedTable>,
    confirmed_tables: AtomicUsize,
    temporary_pins: Vec<temporary::Pin>,
    /// Tell readers of its results to wait for them.
    announcements: Vec<Arc<Announcement>>,
}

impl ScriptRun {
    fn new(
        scripts: Arc<Scripts>,
        request: &ExecuteRequest,
        planned: &Planned,
        session: Caller,
        writes: PlannedWrites,
    ) -> Result<Self, Stop> {
        let given_name = Some(request.job_name.clone()).filter(|name| !name.is_empty());
        let name = given_name.clone().or_else(|| planned.job_name.clone());
        let named = name.is_some();
        let name = name.unwrap_or_else(job_names::generate);
        job_names::check(&name)?;
        let restore = request.restore.as_ref().map(|restore| match restore.epoch {
            0 => RestorePoint::Latest,
            epoch => RestorePoint::Epoch(Epoch(epoch)),
        });
        Ok(Self {
            scripts,
            session,
            writes,
            host: host::ScriptHost::of(planned),
            location: Location::new(&name, &planned.checkpoint_storage),
            name,
            started_by: None,
            named,
            given_name,
            detached: request.detached,
            submission: None,
            is_resumed: false,
            is_view: request.variables.contains_key(VIEW_VARIABLE),
            restore,
            fresh: request.fresh,
            served_by_replica: request.variables.get(replicas::SERVED_VARIABLE).cloned(),
            from: Some(request.from.clone()).filter(|path| !path.is_empty()),
            settings: planned.settings.clone(),
            definitions: planned.definitions.clone(),
            semantics: planned.semantics.clone(),
            timeouts: if request.detached { Vec::new() } else { planned.timeouts.clone() },
            step_semantics: planned.step_semantics.clone(),
            replan_inputs: Arc::clone(&planned.replan_inputs),
            durable_steps: Vec::new(),
            first_bounded: None,
            job_ids: Vec::new(),
            restore_points: BTreeMap::new(),
            restored: BTreeMap::new(),
            abandoned: BTreeMap::new(),
            claim: None,
            created: tables::created_by(&planned.steps),
            confirmed_tables: AtomicUsize::new(0),
            temporary_pins: Vec::new(),
            announcements: Vec::new(),
        })
    }

    /// Returns the checkpoint store of a step's job.
    pub(crate) fn checkpoints(&self, number: usize) -> CheckpointStore {
        let store = Arc::clone(&self.scripts.node.files);
        CheckpointStore::new(store, self.directory(number), &self.scripts.node.writer)
    }

    /// Runs the steps in order, with unbounded INSERTs in the background. Jobs are numbered from 1.
    /// If any job stops without finishing, the script stops.
    async fn steps(&self, steps: Vec<Step>, events: &Events) -> Result<(), Stop> {
        let mut background = FuturesUnordered::new();
        let (mut number, mut taker) = (0, None);
        for (index, mut step) in steps.into_iter().enumerate() {
            number += usize::from(matches!(step, Step::Job(_)));
            let timeout = self.timeouts.get(index).copied().flatten();
            let warnings = ViewWarnings::of(&step);
            let Semantics { dialect, zone, .. } =
                self.step_semantics.get(index).copied().unwrap_or_default();
            self.fix_time(&mut step, dialect)?;
            let step = match (taker.take(), step) {
                (Some(Step::Copy(file)), query) => {
                    self.copy(*file, (number, query), timeout, events).boxed()
                }
                (Some(Step::Write(plan)), job) => {
                    self.write(*plan, (number, Some(job)), timeout, zone, events).boxed()
                }
                (_, step) if self.is_skipped(&step) => continue,
                (_, step) if step::takes_next_rows(&step) => {
                    taker = Some(step);
                    continue;
                }
                (_, Step::Write(it)) => {
                    self.write(*it, (number, None), timeout, zone, events).boxed()
                }
                (_, Step::Job(it)) if it.bounded && self.has_already_finished(number) => continue,
                (_, Step::Job(plan)) if is_durable(&plan) && !plan.bounded => {
                    let running = self.begin(number, *plan, zone, events);
                    let running = with_background(&mut background, running).await?;
                    let finish = self.finish(running, events).boxed();
                    background.push(self.warning_of_views(warnings, finish, events).boxed());
                    continue;
                }
                (_, step) => self.step(number, step, timeout, zone, events).boxed(),
            };
            let step = self.hosting(self.warning_of_views(warnings, step, events), events).boxed();
            with_background(&mut background, step).await?;
        }
        while background.try_next().await?.is_some() {}
        self.record_finished().await
    }

    /// Describes where a step's job starts from. The caller sets the job's id.
    fn job_started(&self, number: usize) -> JobStarted {
        let restored = self.restored.get(&number);
        let kept = restored.or_else(|| self.abandoned.get(&number));
        JobStarted {
            restorable: self.named && !self.durable_steps.is_empty(),
            restored_epoch: restored.map_or(0, |checkpoint| checkpoint.epoch),
            had_finished: restored.is_some_and(|checkpoint| checkpoint.last),
            kept_epoch: kept.map_or(0, |checkpoint| checkpoint.epoch),
            ..JobStarted::default()
        }
    }

    pub(crate) fn directory(&self, number: usize) -> Path {
        self.location.steps.clone().join(number.to_string())
    }
}
