//! Statements that the master works on itself: planning and batch queries. They are limited in
//! number, listed as jobs, and stopped by `cancel`, by their timeout or by the loss of their
//! client.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rainstorm_base::time::{ClockRef, TimestampMs};
use rainstorm_core::{ErrorKind, JobId};
use rainstorm_jobs::{Failure, JobState, Message, WorkerId};
use rainstorm_master::registry::job::Job;
use rainstorm_master::registry::jobs::Jobs;
use rainstorm_proto::master::Progress;

use crate::events::{Events, Stop, timed_out};
use crate::job_names;
use crate::limits::{Limit, QueryLimits, Work};

/// How long a statement runs before it is listed. Quick ones never appear.
pub(crate) const LISTING_DELAY: Duration = Duration::from_millis(250);
/// The interval between updates of a listed query's row count.
const COUNT_INTERVAL: Duration = Duration::from_millis(200);

/// How a statement appears in the list of jobs.
pub(crate) struct Listing<'a> {
    /// The name of its script, if that has one.
    pub(crate) name: Option<&'a str>,
    /// The name of its user, if it has one.
    pub(crate) user: Option<&'a str>,
    /// `Created` while it is planned, `Running` while it runs.
    pub(crate) state: JobState,
    /// How long it runs before it is listed.
    pub(crate) delay: Duration,
    /// The rows that it has returned so far.
    pub(crate) rows_out: &'a AtomicU64,
}

/// Supervises the statements of one master.
pub(crate) struct Statements {
    clock: ClockRef,
    jobs: Arc<Jobs>,
    pub(crate) queries: Limit,
    pub(crate) subscriptions: Limit,
    pub(crate) plannings: Limit,
}

impl Statements {
    pub(crate) fn new(clock: &ClockRef, jobs: &Arc<Jobs>, limits: QueryLimits) -> Self {
        Self {
            clock: Arc::clone(clock),
            jobs: Arc::clone(jobs),
            queries: Limit::new(Work::Query, limits, clock),
            subscriptions: Limit::new(Work::Subscription, limits, clock),
            plannings: Limit::new(Work::Planning, limits, clock),
        }
    }

    /// Awaits `work`, and drops it if it takes longer than `timeout`.
    pub(crate) async fn with_timeout<T>(
        &self,
        timeout: Option<Duration>,
        work: impl Future<Output = Result<T, Stop>>,
    ) -> Result<T, Stop> {
        let Some(timeout) = timeout else { return work.await };
        tokio::select! {
            biased;
            () = self.clock.sleep(timeout) => Err(timed_out(timeout)),
            result = work => result,
        }
    }

    /// Awaits `work` and lists it as a job meanwhile. Drops it if that job is cancelled or the
    /// client is lost. It stays listed only if it is stopped or fails at run time.
    pub(crate) async fn supervise<T>(
        &self,
        listing: Listing<'_>,
        client: &Events,
        work: impl Future<Output = Result<T, Stop>>,
    ) -> Result<T, Stop> {
        let mut entry = Entry { clock: &self.clock, rows_out: listing.rows_out, job: None };
        let started_ms = self.clock.now_ms();
        let result = tokio::select! {
            biased;
            () = client.closed() => Err(Stop::Disconnected),
            stop = self.list_until_cancelled(&listing, started_ms, &mut entry) => Err(stop),
            result = work => result,
        };
        match &result {
            Err(Stop::Cancelled(_) | Stop::Disconnected) => entry.end(JobState::Cancelled, None),
            Err(Stop::Failed(failed)) if failed.sql_errors.is_empty() => {
                let failure = Failure::new(ErrorKind::Invalid, failed.message.clone());
                entry.end(JobState::Failed, Some(failure));
            }
            // Programs wait for a job to be listed as finished, and must not find a query instead.
            _ => {
                if let Some(job) = entry.job.clone() {
                    self.jobs.unlist(&job);
                }
                entry.end(JobState::Finished, None);
            }
        }
        result
    }

    async fn list_until_cancelled(
        &self,
        listing: &Listing<'_>,
        started_ms: TimestampMs,
        entry: &mut Entry<'_>,
    ) -> Stop {
        self.clock.sleep(listing.delay).await;
        let id = match listing.name {
            Some(name) => format!("{name}-{}", job_names::short_id()),
            None => job_names::generate(),
        };
        let name = listing.name.unwrap_or(&id);
        let (job, mut messages) = match self.jobs.add(JobId::new(&id), name, false, started_ms) {
            Ok(added) => added,
            Err(error) => return error.into(),
        };
        job.set_user(listing.user);
        job.enter(listing.state, None, started_ms);
        entry.job = Some(Arc::clone(&job));
        // A master that stopped leading during the delay has cancelled only the jobs listed by
        // then.
        while !self.jobs.is_stepping_down() {
            entry.count_rows();
            tokio::select! {
                message = messages.recv() => match message {
                    Some(Message::Cancel) => break,
                    Some(_) => {}
                    None => pending().await,
                },
                () = self.clock.sleep(COUNT_INTERVAL) => {}
            }
        }
        Stop::Cancelled(job.id.clone())
    }
}

/// A statement's entry in the list of jobs. It ends as cancelled if it is dropped before its end.
struct Entry<'a> {
    clock: &'a ClockRef,
    rows_out: &'a AtomicU64,
    job: Option<Arc<Job>>,
}

impl Entry<'_> {
    fn count_rows(&self) {
        if let Some(job) = &self.job {
            let rows_out = self.rows_out.load(Ordering::Relaxed);
            job.record_progress(
                WorkerId::new("master"),
                Progress { rows_out, ..Progress::default() },
            );
        }
    }

    fn end(&mut self, state: JobState, failure: Option<Failure>) {
        self.count_rows();
        if let Some(job) = self.job.take() {
            job.enter(state, failure, self.clock.now_ms());
        }
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        self.end(JobState::Cancelled, None);
    }
}
