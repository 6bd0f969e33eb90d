//! Scripts: planned whole, then run step by step.

pub(crate) mod admission;
pub(crate) mod background;
pub(crate) mod conclusion;
mod plan;
pub(crate) mod resume;
mod start;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, TryStreamExt as _};
use object_store::path::Path;
use rainstorm_base::ids::unique_id;
use rainstorm_engine::{Epoch, Error, JobId};
use rainstorm_jobs::record::{DesiredState, Submission};
use rainstorm_jobs::{CheckpointRef, CheckpointStore, Failure, JobState, Message, RestorePoint};
use rainstorm_master::context::Context;
use rainstorm_master::driver::JobRunner;
use rainstorm_master::nodes::admin::Admin;
use rainstorm_master::registry::job::Job;
use rainstorm_master::registry::jobs::{Jobs, NameClaim};
use rainstorm_planner::script::{JobPlan, Step};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, Failed, Finished, JobStarted, Rows, RowsFinished};
use tokio::sync::mpsc;

use self::background::alongside;
use crate::batch::{BatchQueries, BatchStep};
use crate::events::{Events, Stop, rows_started, send, show};
use crate::job_names;
use crate::planning::{Again, Planned, ScriptPlanner, is_durable};
use crate::rescale::Rescaler;
use crate::show::members::table_of_members;
use crate::show::{analyze, jobs as show_jobs};
use crate::statements::Statements;

/// How often a client hears how its job is getting on.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// How long a job may wait for workers before its client hears of it.
const PATIENCE: Duration = Duration::from_secs(1);
/// Batches of rows that wait for the client.
const QUEUED_ROWS: usize = 4;

/// Runs scripts: hands each step to the part whose business it is.
pub(crate) struct Scripts {
    pub(crate) node: Context,
    pub(crate) jobs: Arc<Jobs>,
    pub(crate) planner: Arc<ScriptPlanner>,
    pub(crate) runner: JobRunner,
    pub(crate) batch: BatchQueries,
    pub(crate) statements: Arc<Statements>,
    pub(crate) rescaler: Rescaler,
    pub(crate) admin: Arc<Admin>,
}

impl Scripts {
    /// Plans a request's script and runs it, telling `events`. `taken_up` is the submission that
    /// goes on with it, where it is one of the last master.
    pub(crate) async fn execute(
        self: Arc<Self>,
        request: ExecuteRequest,
        taken_up: Option<String>,
        events: Events,
    ) {
        let last = match self.run(request, taken_up, &events).await {
            Ok(()) => Event::Finished(Finished {}),
            Err(Stop::Failed(failed)) => Event::Failed(failed),
            Err(Stop::Cancelled(job)) => {
                let message = format!("job {job} was cancelled");
                Event::Failed(Failed { message, ..Failed::default() })
            }
            Err(Stop::Gone) => return,
        };
        // A client that is gone does not need to hear of the end.
        let _ = send(&events, last).await;
    }

    async fn run(
        self: Arc<Self>,
        request: ExecuteRequest,
        taken_up: Option<String>,
        events: &Events,
    ) -> Result<(), Stop> {
        let planned = self.plan(&request, taken_up.is_some(), events).await?;
        let mut script = ScriptRun::new(self, &request, &planned)?;
        let steps = planned.steps;
        script.is_taken_up = taken_up.is_some();
        script.admit(&steps).await?;
        if request.detached {
            let submission = taken_up.unwrap_or_else(|| unique_id().to_string());
            script.submission = script.named.then_some(submission);
            return script.detach(&request, steps, events).await;
        }
        script.steps(steps, events).await
    }
}

/// One run of a script.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct ScriptRun {
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) name: String,
    /// Whether somebody chose the name, so that checkpoints are worth keeping after the end.
    pub(crate) named: bool,
    /// The name where it was given from outside, so that `pipeline.name` does not matter.
    pub(crate) given_name: Option<String>,
    /// Whether it runs on without its client, who then sees no rows.
    pub(crate) detached: bool,
    /// Tells it from other scripts of its name, where it outlives its master.
    submission: Option<String>,
    /// Whether it has outlived one.
    pub(crate) is_taken_up: bool,
    pub(crate) restore: Option<RestorePoint>,
    /// Whether it starts from the beginning although its last run did not finish.
    pub(crate) fresh: bool,
    /// The savepoint that one of its jobs starts from.
    pub(crate) from: Option<String>,
    /// The session that it is of, such as a prompt; empty for a script of its own.
    pub(crate) session: String,
    /// What was set before it.
    pub(crate) settings: BTreeMap<String, String>,
    /// The `statement-timeout` of each step; empty if the script runs without its client.
    timeouts: Vec<Option<Duration>>,
    /// How its jobs are planned for another number of tasks.
    again: Arc<Again>,
    /// The steps whose checkpoints are kept, where the script has a name.
    pub(crate) durable_steps: Vec<usize>,
    /// The first of them that ends. Those before it run beside it, those after it when it has ended.
    pub(crate) first_to_end: Option<usize>,
    /// The ids of the steps' jobs.
    pub(crate) job_ids: Vec<JobId>,
    /// Where the jobs of the steps start from; those left out start from the beginning.
    pub(crate) restore_points: BTreeMap<usize, RestorePoint>,
    /// Which checkpoints these are.
    pub(crate) restored: BTreeMap<usize, CheckpointRef>,
    /// The latest checkpoints of the run that this one takes the place of, by step. They stay until
    /// there are new ones.
    pub(crate) given_up: BTreeMap<usize, CheckpointRef>,
    /// Keeps other scripts from the name.
    pub(crate) claim: Option<NameClaim>,
}

impl ScriptRun {
    fn new(
        scripts: Arc<Scripts>,
        request: &ExecuteRequest,
        planned: &Planned,
    ) -> Result<Self, Stop> {
        let given_name = Some(request.job_name.clone()).filter(|name| !name.is_empty());
        let name = given_name.clone().or_else(|| planned.job_name.clone());
        let named = name.is_some();
        let name = name.unwrap_or_else(job_names::made_up);
        job_names::check(&name)?;
        let restore = request.restore.as_ref().map(|restore| match restore.epoch {
            0 => RestorePoint::Latest,
            epoch => RestorePoint::Epoch(Epoch(epoch)),
        });
        Ok(Self {
            scripts,
            name,
            named,
            given_name,
            detached: request.detached,
            submission: None,
            is_taken_up: false,
            restore,
            fresh: request.fresh,
            from: Some(request.from.clone()).filter(|path| !path.is_empty()),
            session: request.session.clone(),
            settings: planned.settings.clone(),
            timeouts: if request.detached { Vec::new() } else { planned.timeouts.clone() },
            again: Arc::clone(&planned.again),
            durable_steps: Vec::new(),
            first_to_end: None,
            job_ids: Vec::new(),
            restore_points: BTreeMap::new(),
            restored: BTreeMap::new(),
            given_up: BTreeMap::new(),
            claim: None,
        })
    }

    /// Returns where the checkpoints of a step's job are.
    pub(crate) fn checkpoints(&self, number: usize) -> CheckpointStore {
        let store = Arc::clone(&self.scripts.node.files);
        CheckpointStore::new(store, self.directory(number), &self.scripts.node.writer)
    }

    /// Starts the script and lets it run on without its client, and with the next master if need be.
    async fn detach(
        self,
        request: &ExecuteRequest,
        steps: Vec<Step>,
        events: &Events,
    ) -> Result<(), Stop> {
        if let Some(id) = &self.submission {
            let given_up = self.given_up.iter();
            let given_up = given_up.map(|(number, checkpoint)| (*number, checkpoint.epoch));
            let submission = Submission {
                id: id.clone(),
                desired_state: DesiredState::Running,
                request: request.clone(),
                abandoned_checkpoints: given_up.collect(),
            };
            let records = self.scripts.node.job_records();
            records.update(&self.name, |it| it.submission = Some(submission.clone())).await?;
        }
        let bounded = steps.iter().all(|step| !matches!(step, Step::Job(job) if !job.bounded));
        let number = self.restored.keys().next_back().copied().unwrap_or(0);
        let job_id = self.name.clone();
        let started = JobStarted { job_id, bounded, ..self.job_started(number) };
        let unseen = steps.iter().filter(|step| self.is_unseen(step)).count();
        if unseen > 0 {
            let plural = if unseen == 1 { "query is" } else { "queries are" };
            let text = format!("{unseen} {plural} not run: a submitted script shows no rows");
            send(events, Event::Warning(text)).await?;
        }
        // Nobody reads what the statements answer.
        let (sink, mut unread) = mpsc::channel(QUEUED_ROWS);
        tokio::spawn(async move { while unread.recv().await.is_some() {} });
        tokio::spawn(async move { self.conclude(self.steps(steps, &sink).await).await });
        send(events, Event::JobStarted(started)).await
    }

    /// Runs the steps one after the other, those that never end beside what follows. Their jobs are
    /// numbered, from 1. When one of them does not come to its end, neither does the script.
    async fn steps(&self, steps: Vec<Step>, events: &Events) -> Result<(), Stop> {
        let mut beside = FuturesUnordered::new();
        let mut number = 0;
        for (index, step) in steps.into_iter().enumerate() {
            number += usize::from(matches!(step, Step::Job(_)));
            if self.is_unseen(&step) {
                continue;
            }
            let step = match step {
                Step::Job(plan) if plan.bounded && self.is_behind(number) => continue,
                Step::Job(plan) if is_durable(&plan) && !plan.bounded => {
                    let begun = self.begin(number, *plan, events);
                    let begun = alongside(&mut beside, begun).await?;
                    beside.push(self.finish(begun, events));
                    continue;
                }
                step => step,
            };
            let timeout = self.timeouts.get(index).copied().flatten();
            alongside(&mut beside, self.step(number, step, timeout, events)).await?;
        }
        while beside.try_next().await?.is_some() {}
        self.note_finished().await
    }

    /// Says where a step's job starts from; what it is called is still to be set.
    fn job_started(&self, number: usize) -> JobStarted {
        let restored = self.restored.get(&number);
        let kept = restored.or_else(|| self.given_up.get(&number));
        JobStarted {
            restorable: self.named && !self.durable_steps.is_empty(),
            restored_epoch: restored.map_or(0, |checkpoint| checkpoint.epoch),
            had_finished: restored.is_some_and(|checkpoint| checkpoint.last),
            kept_epoch: kept.map_or(0, |checkpoint| checkpoint.epoch),
            ..JobStarted::default()
        }
    }

    /// Tells whether the last master has finished a step's job and got on: it stays listed as it ended.
    fn is_behind(&self, number: usize) -> bool {
        self.is_taken_up
            && self.restored.keys().any(|later| *later > number)
            && self.scripts.jobs.had_finished(self.job_ids[number - 1].as_str())
    }

    /// Tells whether a step does nothing but show rows to nobody.
    fn is_unseen(&self, step: &Step) -> bool {
        self.detached
            && match step {
                Step::Done { .. } | Step::Warning { .. } | Step::AlterJob { .. } => false,
                Step::Rows(_)
                | Step::AnalyzeJob { .. }
                | Step::ShowJobs
                | Step::ShowMembers
                | Step::Batch { .. } => true,
                Step::Job(plan) => !is_durable(plan),
            }
    }

    async fn step(
        &self,
        number: usize,
        step: Step,
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(), Stop> {
        match step {
            Step::Done { message } => send(events, Event::Message(message)).await,
            Step::Warning { message } => send(events, Event::Warning(message)).await,
            Step::Rows(rows) => show(events, rows.schema(), vec![rows]).await,
            Step::ShowJobs => {
                let rows = show_jobs::rows(&self.scripts.jobs.list())?;
                show(events, rows.schema(), vec![rows]).await
            }
            Step::AlterJob { name, parallelism } => {
                let message = self.scripts.rescaler.rescale(&name, parallelism).await?;
                send(events, Event::Message(message)).await
            }
            Step::ShowMembers => {
                let rows = table_of_members(&self.scripts.admin.members())
                    .map_err(|error| Error::compute("list members", error))?;
                show(events, rows.schema(), vec![rows]).await
            }
            Step::AnalyzeJob { name } => {
                let unknown = || Error::Invalid(format!("there is no job {name}"));
                let job = self.scripts.jobs.find_by_name(&name).ok_or_else(unknown)?;
                analyze::job(&job, events).await
            }
            Step::Batch { query, memory_budget_bytes, analyzed } => {
                let name = self.named.then_some(self.name.as_str());
                let step =
                    BatchStep { query: &query, memory_budget_bytes, analyzed, timeout, name };
                self.scripts.batch.run(step, events).await
            }
            Step::Job(plan) => {
                let statements = &self.scripts.statements;
                let _permit =
                    (!is_durable(&plan)).then(|| statements.queries.admit()).transpose()?;
                statements.with_timeout(timeout, Box::pin(self.job(number, *plan, events))).await
            }
        }
    }

    async fn job(&self, number: usize, plan: JobPlan, events: &Events) -> Result<(), Stop> {
        let begun = self.begin(number, plan, events).await?;
        self.finish(begun, events).await
    }

    /// Starts a job and says so.
    async fn begin(&self, number: usize, plan: JobPlan, events: &Events) -> Result<Begun, Stop> {
        for warning in &plan.warnings {
            send(events, Event::Warning(warning.clone())).await?;
        }
        let (rows, results) = mpsc::channel(QUEUED_ROWS);
        let job = self.start(number, &plan, plan.query.is_some().then_some(rows)).await?;
        let job = CancelledWithScript(job);
        let job_id = job.0.id.as_str().to_owned();
        let restored = if is_durable(&plan) { number } else { 0 };
        let started = JobStarted { job_id, bounded: plan.bounded, ..self.job_started(restored) };
        send(events, Event::JobStarted(started)).await?;
        if let Some(query) = plan.query.as_ref().filter(|_| !plan.analyzed) {
            send(events, rows_started(&query.schema, Some(query), plan.bounded)?).await?;
        }
        Ok(Begun { number, plan, job, results })
    }

    /// Hands on what comes of a job until it has ended.
    async fn finish(&self, begun: Begun, events: &Events) -> Result<(), Stop> {
        let Begun { number, plan, job, results } = begun;
        let job = &*job.0;
        let (state, failure) = self.follow(job, &plan, results, events).await?;
        send(events, Event::Progress(job.progress())).await?;
        match (state, failure) {
            (JobState::Finished, _) => {}
            (_, Some(failure)) => return Err(failure.into()),
            (_, None) => return Err(Stop::Cancelled(job.id.clone())),
        }
        if is_durable(&plan) {
            self.forget(number, &job.id).await;
        }
        if plan.analyzed {
            return analyze::job(job, events).await;
        }
        if plan.query.is_some() {
            return send(events, Event::RowsFinished(RowsFinished {})).await;
        }
        for warning in job.take_commit_warnings() {
            send(events, Event::Warning(warning)).await?;
        }
        let tables = plan.inserts.join(", ");
        let rows_out = job.progress().rows_out;
        send(events, Event::Message(format!("INSERT {rows_out} INTO {tables}"))).await
    }

    /// Hands rows and progress to the client until the job has ended.
    async fn follow(
        &self,
        job: &Job,
        plan: &JobPlan,
        mut results: mpsc::Receiver<Bytes>,
        events: &Events,
    ) -> Result<(JobState, Option<Failure>), Stop> {
        let mut rows_end = false;
        let mut told_restarts = 0;
        let mut next_progress = self.scripts.node.clock.instant();
        let mut complaint_due = Some(next_progress + PATIENCE);
        loop {
            next_progress = next_progress + PROGRESS_INTERVAL;
            let step = async {
                loop {
                    tokio::select! {
                        biased;
                        rows = results.recv(), if !rows_end => match rows {
                            Some(_) if plan.analyzed => {}
                            Some(batches) => send(events, Event::Rows(Rows { batches })).await?,
                            None => rows_end = true,
                        },
                        ended = job.ended(), if rows_end => return Ok(Some(ended)),
                        () = self.scripts.node.clock.sleep_until(next_progress) => return Ok(None),
                    }
                }
            };
            let step = tokio::select! {
                step = step => step,
                () = events.closed() => Err(Stop::Gone),
            };
            match step {
                Ok(Some(ended)) => return Ok(ended),
                Ok(None) => {
                    let (restarts, reason) = job.restarts();
                    if std::mem::replace(&mut told_restarts, restarts) < restarts {
                        let text = format!("job {} failed and is started again: {reason}", job.id);
                        send(events, Event::Warning(text)).await?;
                    }
                    send(events, Event::Progress(job.progress())).await?;
                }
                Err(stop) => return Err(stop),
            }
            if complaint_due.is_some_and(|due| due <= next_progress)
                && !self.scripts.runner.has_workers()
            {
                complaint_due = None;
                send(events, Event::Warning(self.no_workers(plan))).await?;
            }
        }
    }

    fn no_workers(&self, plan: &JobPlan) -> String {
        let slots = plan.graph.stages.iter().map(|stage| stage.parallelism).max().unwrap_or(0);
        let plural = if slots == 1 { "" } else { "s" };
        let address = &self.scripts.node.address;
        format!("waiting for {slots} slot{plural}: no worker has joined {address}")
    }

    pub(crate) fn directory(&self, number: usize) -> Path {
        Path::from("jobs").join(self.name.as_str()).join("steps").join(number.to_string())
    }

    /// Deletes the checkpoints of a job that has finished and that nobody can name again.
    async fn forget(&self, number: usize, id: &JobId) {
        if self.named {
            return;
        }
        let store = &self.scripts.node.files;
        let files = store.list(Some(&self.directory(number))).map_ok(|file| file.location);
        if let Err(error) = store.delete_stream(Box::pin(files)).try_collect::<Vec<_>>().await {
            tracing::warn!(job_id = %id, %error, "checkpoints of a finished job stay");
        }
    }
}

/// A step's job that runs.
struct Begun {
    number: usize,
    plan: JobPlan,
    job: CancelledWithScript,
    /// The rows for the client.
    results: mpsc::Receiver<Bytes>,
}

/// Stops the job when the script that waits for it stops, whyever that is; harmless after its end.
struct CancelledWithScript(Arc<Job>);

impl Drop for CancelledWithScript {
    fn drop(&mut self) {
        self.0.send(Message::Cancel);
    }
}
