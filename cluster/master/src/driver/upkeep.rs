//! Runs the background work on a job's tables, beside its commits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rainstorm_base::threads::spawn_blocking;
use rainstorm_base::time::ClockRef;
use rainstorm_engine::connector::Committable;
use rainstorm_engine::connector::maintenance::{Horizon, Upkeep};
use rainstorm_engine::graph::{JobGraph, SinkTarget};
use rainstorm_engine::{Epoch, Error, JobId, OperatorId, Result};
use rainstorm_jobs::Head;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Notify, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::committer::{Committer, tables};
use crate::registry::job::Job;

/// The shortest pause between two rounds.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause between two rounds while the job commits. It also follows a failed round.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// How long a stopped job waits for its tables to store its horizon.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the horizon of a job. A job without a name cannot be restored to an older checkpoint.
pub(super) fn horizon_of(head: &Head, job: &JobId, is_named: bool) -> Horizon {
    let is_over = matches!(head.checkpoints.as_slice(), [only] if only.last);
    let restores = is_named && !(is_over && head.savepoints.is_empty());
    let all = head.checkpoints.iter().chain(&head.savepoints).filter(|_| restores);
    Horizon { job: head.writes_as(job), checkpoints: all.map(|it| Epoch(it.epoch)).collect() }
}

/// The upkeep of all tables of a job. Dropping it cancels the rounds in progress.
pub(super) struct TableUpkeep {
    keepers: Keepers,
    horizon: watch::Sender<Option<Horizon>>,
    tasks: JoinSet<()>,
    /// Cancelled when the job has finished, which starts the last round.
    finished: CancellationToken,
    clock: ClockRef,
}

impl TableUpkeep {
    pub(super) fn new(
        sinks: &Committer,
        graph: &JobGraph,
        job: &Arc<Job>,
        clock: &ClockRef,
    ) -> Self {
        let horizon = watch::Sender::new(None);
        let keepers = tables(graph).filter_map(|spec| {
            Some(Arc::new(Keeper {
                sink: spec.id,
                table: spec.table.clone(),
                overwrites: matches!(spec.target, SinkTarget::Connector { overwrite: true, .. }),
                upkeep: sinks.get(spec).ok()?.upkeep()?,
                job: Arc::clone(job),
                clock: Arc::clone(clock),
                horizon: horizon.subscribe(),
                recorded: Mutex::default(),
                has_horizon: AtomicBool::new(false),
                has_warned: AtomicBool::new(false),
                committed: Notify::new(),
            }))
        });
        let keepers = Keepers(keepers.collect());
        let (tasks, finished) = (JoinSet::new(), CancellationToken::new());
        Self { keepers, horizon, tasks, finished, clock: Arc::clone(clock) }
    }

    pub(super) fn keepers(&self) -> Keepers {
        self.keepers.clone()
    }

    pub(super) fn set_horizon(&self, horizon: Horizon) {
        self.horizon.send_replace(Some(horizon));
    }

    /// Starts the rounds, once the tables have been rolled back to where the job starts.
    pub(super) fn start(&mut self) {
        for keeper in self.keepers.0.iter() {
            self.tasks.spawn(Arc::clone(keeper).keep(self.finished.clone()));
        }
    }

    /// Runs the last round of a finished job. A short job has no other.
    pub(super) async fn finish(&mut self) {
        self.finished.cancel();
        while self.tasks.join_next().await.is_some() {}
    }

    /// Cancels the rounds, and stores the last horizon if the tables answer in time.
    pub(super) async fn stop(&mut self) {
        self.tasks.shutdown().await;
        let pinned = self.keepers.0.iter().filter(|it| it.has_horizon.load(Ordering::Acquire));
        // After a failure, the earlier horizon stays. It protects at least the same commits.
        let records = futures::future::join_all(pinned.map(|keeper| keeper.record()));
        tokio::select! {
            biased;
            _ = records => {}
            () = self.clock.sleep(RECORD_TIMEOUT) => {}
        }
    }
}

/// The keepers of a job's tables. Cheap to clone.
#[derive(Clone)]
pub(super) struct Keepers(Arc<[Arc<Keeper>]>);

impl Keepers {
    /// Stores the horizon with the tables that need it before a commit: at a savepoint, and before
    /// their first rows. Otherwise a commit never waits for upkeep.
    pub(super) async fn before_commit(
        &self,
        committables: &BTreeMap<OperatorId, Vec<Committable>>,
        is_savepoint: bool,
    ) -> Result<()> {
        for keeper in self.0.iter() {
            let is_first = committables.contains_key(&keeper.sink)
                && !keeper.has_horizon.load(Ordering::Acquire);
            let restores = keeper.horizon.borrow().iter().any(|it| !it.checkpoints.is_empty());
            if restores && (is_first || is_savepoint) {
                keeper.record().await?;
            }
        }
        Ok(())
    }

    /// Schedules a round for each table that a commit has changed.
    pub(super) fn after_commit(&self, committables: &BTreeMap<OperatorId, Vec<Committable>>) {
        for keeper in self.0.iter() {
            if committables.get(&keeper.sink).is_some_and(|staged| !staged.is_empty()) {
                keeper.committed.notify_one();
            }
        }
    }
}

/// Runs the upkeep of one sink.
struct Keeper {
    sink: OperatorId,
    table: String,
    /// Whether the sink replaces its table when the job ends. It is then never rolled back, and
    /// earlier work on the table would be wasted.
    overwrites: bool,
    upkeep: Arc<dyn Upkeep>,
    job: Arc<Job>,
    clock: ClockRef,
    horizon: watch::Receiver<Option<Horizon>>,
    /// The horizon that was last stored. The lock keeps the writes in order.
    recorded: Mutex<Option<Horizon>>,
    /// Whether a horizon with checkpoints has been stored.
    has_horizon: AtomicBool,
    /// Whether the client has been told of a failure. Later ones are only logged.
    has_warned: AtomicBool,
    committed: Notify,
}

impl Keeper {
    async fn keep(self: Arc<Self>, finished: CancellationToken) {
        if self.overwrites {
            finished.cancelled().await;
        }
        // The first round does not wait for a commit.
        self.committed.notify_one();
        let mut pause = PAUSE_MIN;
        loop {
            finished.run_until_cancelled(self.until_due(pause)).await;
            let (is_last, started) = (finished.is_cancelled(), self.clock.instant());
            pause = match self.round().await {
                // Upkeep gets about half of a thread's time, and then has more to do at once.
                Ok(()) => self.clock.instant().since(started).clamp(PAUSE_MIN, PAUSE_MAX),
                Err(error) => {
                    self.warn(&error);
                    (pause * 2).min(PAUSE_MAX)
                }
            };
            if is_last {
                return;
            }
        }
    }

    async fn until_due(&self, pause: Duration) {
        self.clock.sleep(pause).await;
        tokio::select! {
            () = self.committed.notified() => {}
            () = self.clock.sleep(self.upkeep.idle_interval().saturating_sub(pause)) => {}
        }
    }

    /// Runs a round on a blocking thread, because the runtime's own threads serve requests.
    async fn round(&self) -> Result<()> {
        self.record().await?;
        let (upkeep, runtime) = (Arc::clone(&self.upkeep), Handle::current());
        let cancelled = CancellationToken::new();
        let _cancel_on_drop = cancelled.clone().drop_guard();
        let work = move || runtime.block_on(cancelled.run_until_cancelled(upkeep.run()));
        match spawn_blocking(&Handle::current(), work).await {
            Ok(result) => result.unwrap_or(Ok(())),
            Err(error) => Err(Error::Internal(format!("the upkeep of a table: {error}"))),
        }
    }

    /// Stores the current horizon, unless the table has it already.
    async fn record(&self) -> Result<()> {
        let mut recorded = self.recorded.lock().await;
        let horizon = self.horizon.borrow().clone();
        let is_new = |horizon: &Horizon| !self.overwrites && recorded.as_ref() != Some(horizon);
        let Some(horizon) = horizon.filter(is_new) else { return Ok(()) };
        self.upkeep.record(&horizon).await?;
        self.has_horizon.store(!horizon.checkpoints.is_empty(), Ordering::Release);
        *recorded = Some(horizon);
        Ok(())
    }

    fn warn(&self, error: &Error) {
        let table = &self.table;
        tracing::warn!(job_id = %self.job.id, table, %error, "the upkeep of a table failed");
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            self.job.warn_of_commit(format!(
                "compaction or retention of table '{table}' failed, which does not affect the \
                 job's rows: {error}"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_jobs::CheckpointRef;

    use super::*;

    fn horizon(checkpoints: &[(u64, bool)], savepoints: &[u64], is_named: bool) -> Vec<u64> {
        let at = |epoch, last| CheckpointRef { generation: 1, attempt: 1, epoch, last };
        let head = Head {
            format: 1,
            generation: 1,
            leader_epoch: 1,
            last_epoch: 9,
            checkpoints: checkpoints.iter().map(|(epoch, last)| at(*epoch, *last)).collect(),
            savepoints: savepoints.iter().map(|epoch| at(*epoch, false)).collect(),
            taken_back: [].into(),
            request_id: String::new(),
            line: String::new(),
            attempt: None,
        };
        let horizon = horizon_of(&head, &JobId::new("copy"), is_named);
        horizon.checkpoints.iter().map(|epoch| epoch.0).collect()
    }

    #[test]
    fn the_horizon_has_the_checkpoints_that_can_be_restored() {
        assert_eq!(horizon(&[(8, false), (9, false)], &[2], true), [2, 8, 9]);
        assert_eq!(horizon(&[(8, false), (9, true)], &[], true), [8, 9]);
        assert_eq!(horizon(&[(9, true)], &[2], true), [2, 9]);
        assert!(horizon(&[(1, true)], &[], true).is_empty());
        assert!(horizon(&[(8, false), (9, false)], &[], false).is_empty());
    }
}
