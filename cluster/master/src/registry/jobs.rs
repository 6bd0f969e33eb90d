//! The list of running and recent jobs, and the claims on script names.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_base::time::TimestampMs;
use rainstorm_base::timeline::timeline_start;
use rainstorm_core::{Error, JobId, Result};
use rainstorm_jobs::{JobState, Message, WorkerId};
use rainstorm_macros::boxed;
use rainstorm_proto::client;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::job::Job;
use super::retained_logs::RetainedLogs;

/// How many ended jobs are kept for `SHOW JOBS`.
const REMEMBERED_JOBS: usize = 1000;

/// The jobs of this leader, and the saved status of those of earlier leaders. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Jobs {
    all: Arc<Mutex<Vec<Arc<Job>>>>,
    /// The jobs of earlier leaders, newest last.
    past: Arc<Mutex<Vec<client::Job>>>,
    /// The names of the running scripts. A script holds its name between steps too.
    scripts: Arc<watch::Sender<BTreeSet<String>>>,
    /// Whether jobs are being stopped because this master is stepping down.
    stepping_down: Arc<AtomicBool>,
    /// Cancelled when the tasks of submitted scripts are left to the next leader.
    resigned: CancellationToken,
    /// The term in which the master leads.
    leader_epoch: u64,
    /// The last run number: the term in the upper 32 bits, and a counter in the lower.
    run: Arc<AtomicU64>,
    pub(crate) retained_logs: Arc<RetainedLogs>,
}

/// The right to run jobs under a name, until it is dropped.
#[derive(Debug)]
pub struct NameClaim {
    name: String,
    scripts: Arc<watch::Sender<BTreeSet<String>>>,
}

impl Drop for NameClaim {
    fn drop(&mut self) {
        self.scripts.send_if_modified(|names| names.remove(&self.name));
    }
}

impl Jobs {
    /// Creates the list for the leader of a new term. `past` has the jobs of earlier leaders.
    pub(crate) fn after(past: Vec<client::Job>, leader_epoch: u64) -> Self {
        let run = Arc::new(AtomicU64::new((leader_epoch - timeline_start(leader_epoch)) << 32));
        Self { past: Arc::new(Mutex::new(past)), run, leader_epoch, ..Self::default() }
    }

    /// Returns the term in which the master leads.
    pub(crate) fn leader_epoch(&self) -> u64 {
        self.leader_epoch
    }

    /// Returns the saved status of a job that this leader is to resume.
    pub(crate) fn inherited(&self, id: &str) -> Option<client::Job> {
        lock(&self.past).iter().find(|job| job.id == id && is_inherited(job)).cloned()
    }

    /// Returns whether a job finished under an earlier leader.
    pub fn had_finished(&self, id: &str) -> bool {
        lock(&self.past).iter().any(|job| job.id == id && job.is(JobState::Finished))
    }

    /// Marks the inherited jobs of a script as failed, because they will not be resumed.
    pub fn fail_inherited(&self, script: &str, error: &str) {
        for job in lock(&self.past).iter_mut().filter(|job| job.name == script && is_inherited(job))
        {
            (job.state, job.error) = (JobState::Failed.into(), error.to_owned());
        }
    }

    /// Marks the inherited jobs of a script as suspended. A script that never started a job is
    /// listed under its name.
    pub fn suspend(&self, script: &str, error: &str) {
        let state = JobState::Suspended;
        let is_listed_here = lock(&self.all).iter().any(|job| job.script == script);
        let mut past = lock(&self.past);
        let waits = |job: &client::Job| is_inherited(job) || job.is(state);
        if !is_listed_here && !past.iter().any(|job| job.name == script && waits(job)) {
            past.retain(|job| job.id != script);
            let (id, name) = (script.to_owned(), script.to_owned());
            past.push(client::Job { id, name, state: state.into(), ..client::Job::default() });
        }
        for job in past.iter_mut().filter(|job| job.name == script && waits(job)) {
            (job.state, job.error) = (state.into(), error.to_owned());
        }
    }

    /// Lists the suspended jobs with this id or of the script of this name, unless it has been
    /// started again since.
    pub fn suspended_of(&self, name: &str) -> Vec<client::Job> {
        if !self.running_inserts(name).is_empty() {
            return Vec::new();
        }
        let (mut jobs, mut seen) = (self.list(), BTreeSet::new());
        jobs.retain(|job| (job.id == name || job.name == name) && seen.insert(job.id.clone()));
        jobs.retain(|job| job.is(JobState::Suspended));
        jobs
    }

    /// Replaces the status of a suspended job with `cancelled`.
    pub fn cancel_suspended(&self, cancelled: client::Job) {
        if let Some(job) = self.find(&cancelled.id) {
            job.enter(JobState::Cancelled, None, cancelled.ended_ms);
        } else if let Some(job) = lock(&self.past).iter_mut().find(|job| job.id == cancelled.id) {
            *job = cancelled;
        }
    }

    /// Returns whether a job of a script has failed under this leader.
    pub fn has_failed(&self, script: &str) -> bool {
        lock(&self.all).iter().any(|job| job.script == script && job.state() == JobState::Failed)
    }

    /// Returns whether the latest run of one of a script's jobs was suspended under this leader.
    pub fn has_suspended(&self, script: &str) -> bool {
        let (jobs, mut seen) = (lock(&self.all), BTreeSet::new());
        let mut latest =
            jobs.iter().rev().filter(|job| job.script == script && seen.insert(&job.id));
        latest.any(|job| job.state() == JobState::Suspended)
    }

    /// Returns whether this leader or a later one may still adopt the tasks of a job.
    pub(crate) fn may_be_adopted(&self, id: &str) -> bool {
        let here = self.find(id).map(|job| job.is_unplaced());
        self.resigned.is_cancelled() || here.unwrap_or_else(|| self.inherited(id).is_some())
    }

    /// Removes the jobs of a script from the list, and returns whether there were any.
    ///
    /// # Errors
    /// `Invalid` if one of them runs.
    pub fn remove(&self, name: &str) -> Result<bool> {
        let mut jobs = lock(&self.all);
        let is_named = |job: &Arc<Job>| job.script == name;
        if let Some(running) = jobs.iter().find(|job| is_named(job) && !job.state().is_end()) {
            let id = running.id.as_str();
            return Err(Error::Invalid(format!("job {id} is running: cancel it first")));
        }
        let mut past = lock(&self.past);
        let before = jobs.len() + past.len();
        jobs.retain(|job| !is_named(job));
        past.retain(|job| job.name != name);
        Ok(jobs.len() + past.len() < before)
    }

    /// Claims a name for a script whose jobs have these ids. If the previous holder is being
    /// cancelled or has no running job, waits for it until `timeout` completes.
    ///
    /// # Errors
    /// `Invalid` if a script with this name or a job with one of these ids is running.
    pub async fn claim(
        &self,
        name: &str,
        ids: &[JobId],
        timeout: impl Future<Output = ()>,
    ) -> Result<NameClaim> {
        let mut timeout = pin!(timeout);
        let mut names = self.scripts.subscribe();
        loop {
            if let Some(running) = self.running(name, ids) {
                let refused = Err(is_running(running.id.as_str()));
                if running.state() != JobState::Cancelling {
                    return refused;
                }
                tokio::select! {
                    _ = running.ended() => continue,
                    () = &mut timeout => return refused,
                }
            }
            if self.scripts.send_if_modified(|names| names.insert(name.to_owned())) {
                return Ok(NameClaim { name: name.to_owned(), scripts: Arc::clone(&self.scripts) });
            }
            tokio::select! {
                // The sender lives in `self`.
                _ = names.wait_for(|names| !names.contains(name)) => {}
                () = &mut timeout => return Err(is_running(name)),
            }
        }
    }

    /// Finds a running job that conflicts with the name or the ids. Queries do not hold their name,
    /// because they store nothing under it.
    fn running(&self, name: &str, ids: &[JobId]) -> Option<Arc<Job>> {
        let jobs = lock(&self.all);
        let mut running = jobs.iter().filter(|job| !job.state().is_end());
        let takes_name = |job: &Job| job.durable && job.script == name;
        running.find(|job| takes_name(job) || ids.contains(&job.id)).cloned()
    }

    /// Registers a job, and returns it with the receiver of its driver's messages.
    ///
    /// # Errors
    /// `Invalid` if a job with this id is running.
    pub fn add(
        &self,
        id: JobId,
        script: &str,
        durable: bool,
        now: TimestampMs,
    ) -> Result<(Arc<Job>, mpsc::UnboundedReceiver<Message>)> {
        let mut jobs = lock(&self.all);
        if jobs.iter().any(|job| job.id == id && !job.state().is_end()) {
            return Err(is_running(id.as_str()));
        }
        let run = self.run.fetch_add(1, Ordering::Relaxed) + 1;
        let (job, receiver) = Job::new(id, self.leader_epoch, run, script, durable, now);
        let job = Arc::new(job);
        jobs.push(Arc::clone(&job));
        if jobs.iter().filter(|job| job.state().is_end()).count() >= REMEMBERED_JOBS {
            // Queries are forgotten first, so that they do not displace the history of INSERTs.
            let ended = jobs.iter().enumerate().filter(|(_, job)| job.state().is_end());
            if let Some((oldest, _)) = ended.min_by_key(|(_, job)| job.durable) {
                jobs.remove(oldest);
            }
        }
        Ok((job, receiver))
    }

    /// Removes one job from the list.
    pub fn unlist(&self, job: &Arc<Job>) {
        lock(&self.all).retain(|listed| !Arc::ptr_eq(listed, job));
    }

    /// Finds the newest job with this id.
    pub fn find(&self, id: &str) -> Option<Arc<Job>> {
        lock(&self.all).iter().rev().find(|job| job.id.as_str() == id).cloned()
    }

    /// Finds a job by its id or by the name of its script. Prefers a running job, then a matching
    /// id, then the newest.
    pub fn find_by_name(&self, name: &str) -> Option<Arc<Job>> {
        let jobs = lock(&self.all);
        let found = jobs.iter().filter(|job| job.id.as_str() == name || job.script == name);
        let rank = |job: &&Arc<Job>| (!job.state().is_end(), job.id.as_str() == name);
        found.max_by_key(rank).cloned()
    }

    /// Returns the running INSERT jobs that have this id or belong to the script with this name.
    pub fn running_inserts(&self, name: &str) -> Vec<Arc<Job>> {
        let jobs = lock(&self.all);
        let is_named = |job: &&Arc<Job>| job.id.as_str() == name || job.script == name;
        let running = jobs.iter().filter(|job| job.durable && !job.state().is_end());
        running.filter(is_named).cloned().collect()
    }

    /// Returns the running jobs, and the scripts that have stopped before they finished, each with the
    /// number of its last run under this leader, or 0.
    pub fn unfinished(&self) -> (Vec<Arc<Job>>, BTreeSet<(String, u64)>) {
        let (running, ended): (Vec<_>, Vec<_>) =
            lock(&self.all).iter().cloned().partition(|job| !job.state().is_end());
        let ended = ended.iter().filter(|job| job.durable && job.state() != JobState::Finished);
        let past = lock(&self.past);
        let past = past.iter().filter(|job| !job.is(JobState::Finished));
        let mut stopped: BTreeMap<_, _> = past.map(|job| (job.name.clone(), 0)).collect();
        stopped.extend(ended.map(|job| (job.script.clone(), job.run())));
        for job in &running {
            stopped.remove(&job.script);
        }
        (running, stopped.into_iter().collect())
    }

    /// Lists all jobs, newest first.
    pub fn list(&self) -> Vec<client::Job> {
        self.list_by(Job::describe)
    }

    /// Lists all jobs with the metrics of their tasks, newest first.
    pub fn list_with_tasks(&self) -> Vec<client::Job> {
        self.list_by(Job::describe_with_tasks)
    }

    fn list_by(&self, describe: fn(&Job) -> client::Job) -> Vec<client::Job> {
        let mut jobs: Vec<_> = lock(&self.all).iter().rev().map(|job| describe(job)).collect();
        let past = lock(&self.past);
        // A job that was resumed here is listed only once.
        let listed: BTreeSet<_> = jobs.iter().map(|job| &job.id).collect();
        let gone = past.iter().rev().filter(|old| !listed.contains(&old.id));
        let mut gone: Vec<_> = gone.cloned().collect();
        for source in gone.iter_mut().flat_map(|job| &mut job.sources) {
            // The stored values are out of date.
            (source.lag_records, source.retained_bytes) = (None, None);
        }
        jobs.extend(gone);
        self.retained_logs.add_to(&mut jobs);
        jobs
    }

    /// Returns the [load](Job::load) that the other running jobs put on each worker.
    pub(crate) fn used_slots(&self, except: &Job) -> BTreeMap<WorkerId, usize> {
        let mut used = BTreeMap::new();
        for job in lock(&self.all).iter().filter(|job| !job.state().is_end() && job.id != except.id)
        {
            for (worker, slots) in job.load() {
                *used.entry(worker).or_default() += slots;
            }
        }
        used
    }

    /// Returns the jobs that have not ended.
    pub(crate) fn active(&self) -> Vec<Arc<Job>> {
        lock(&self.all).iter().filter(|job| !job.state().is_end()).cloned().collect()
    }

    /// Returns the jobs that run tasks on a worker.
    pub(crate) fn on(&self, worker: &WorkerId) -> Vec<Arc<Job>> {
        let jobs = lock(&self.all);
        let is_there = |job: &&Arc<Job>| job.slots().contains_key(worker);
        jobs.iter().filter(|job| !job.state().is_end()).filter(is_there).cloned().collect()
    }

    /// Returns whether jobs are being stopped because this master is stepping down. The next leader
    /// resumes the submitted ones.
    pub fn is_stepping_down(&self) -> bool {
        self.stepping_down.load(Ordering::Relaxed)
    }

    /// Stops all jobs until the next leader resumes them, and waits until they have stopped.
    #[boxed]
    pub async fn suspend_all(&self) {
        self.stepping_down.store(true, Ordering::Relaxed);
        self.cancel_all();
        self.all_ended().await;
    }

    /// Stops all jobs, but leaves the tasks running that the next leader can adopt.
    pub fn resign(&self) {
        self.stepping_down.store(true, Ordering::Relaxed);
        self.resigned.cancel();
        self.cancel_all();
    }

    /// Returns when the master has resigned.
    pub async fn resigned(&self) {
        self.resigned.cancelled().await;
    }

    fn cancel_all(&self) {
        lock(&self.all).iter().for_each(|job| job.send(Message::Cancel));
    }

    /// Returns when all jobs have ended.
    pub async fn all_ended(&self) {
        let jobs = lock(&self.all).clone();
        for job in &jobs {
            job.ended().await;
        }
    }
}

fn is_inherited(past: &client::Job) -> bool {
    past.is(JobState::Restarting)
}

fn is_running(id: &str) -> Error {
    Error::Invalid(format!("job {id} is running: cancel it or choose another name"))
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn a_name_belongs_to_one_script_until_it_ends() {
        let jobs = Jobs::default();
        let ids = [JobId::new("copy")];
        let claim = jobs.claim("copy", &ids, pending()).await.unwrap();
        let refused = jobs.claim("copy", &ids, ready(())).await.unwrap_err().to_string();
        assert_eq!(refused, "job copy is running: cancel it or choose another name");
        jobs.claim("other", &[JobId::new("other")], ready(())).await.unwrap();
        let waits = jobs.claim("copy", &ids, pending());
        let (claimed, ()) = tokio::join!(waits, async { drop(claim) });
        claimed.unwrap();
    }

    #[tokio::test]
    async fn a_job_of_another_script_keeps_its_id() {
        let jobs = Jobs::default();
        let (job, _messages) = jobs.add(JobId::new("copy-2"), "copy", true, 0).unwrap();
        let ids = [JobId::new("copy-2")];
        assert!(jobs.claim("copy-2", &ids, pending()).await.is_err());
        assert!(jobs.claim("copy", &[JobId::new("copy")], pending()).await.is_err());
        job.enter(JobState::Finished, None, 1);
        jobs.claim("copy-2", &ids, pending()).await.unwrap();
    }

    #[tokio::test]
    async fn a_name_is_given_free_by_a_job_that_is_being_cancelled() {
        let jobs = Jobs::default();
        let (job, _messages) = jobs.add(JobId::new("copy"), "copy", true, 0).unwrap();
        job.enter(JobState::Cancelling, None, 1);
        let ids = [JobId::new("copy")];
        assert!(jobs.claim("copy", &ids, ready(())).await.is_err());
        let ends = async { job.enter(JobState::Cancelled, None, 2) };
        let (claimed, ()) = tokio::join!(jobs.claim("copy", &ids, pending()), ends);
        claimed.unwrap();
    }

    #[test]
    fn a_job_is_found_by_its_id_before_others_of_its_script() {
        let jobs = Jobs::default();
        let add = |id| jobs.add(JobId::new(id), "s", true, 0).unwrap().0;
        let found = |name| jobs.find_by_name(name).unwrap().id.as_str().to_owned();
        let (first, second) = (add("s"), add("s-2"));
        assert_eq!((found("s"), found("s-2")), ("s".into(), "s-2".into()));
        first.enter(JobState::Finished, None, 1);
        assert_eq!(found("s"), "s-2", "the step that runs");
        second.enter(JobState::Finished, None, 1);
        assert_eq!(found("s"), "s");
        assert!(second.run() > first.run());
    }

    #[tokio::test]
    async fn a_query_takes_no_name() {
        let jobs = Jobs::default();
        let (query, _messages) = jobs.add(JobId::new("copy-0a1b"), "copy", false, 0).unwrap();
        jobs.claim("copy", &[JobId::new("copy")], ready(())).await.unwrap();
        assert!(!query.state().is_end());
    }
}
