//! Runs the background work on a job's tables, beside its commits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rainstorm_base::backoff::Backoff;
use rainstorm_base::threads::spawn_heavy;
use rainstorm_base::time::ClockRef;
use rainstorm_core::connector::Committable;
use rainstorm_core::connector::maintenance::{BackgroundMaintenance, RetainedCheckpoints};
use rainstorm_core::graph::{JobGraph, SinkTarget};
use rainstorm_core::{Epoch, Error, JobId, OperatorId, Result};
use rainstorm_jobs::Head;
use tokio::sync::{Mutex, Notify, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::committer::{Committer, tables};
use crate::registry::job::Job;

/// The shortest pause between two rounds.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause between two rounds while the job commits. It also follows a failed round.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// How long a stopped job waits for its tables to store its retained checkpoints.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the checkpoints to which a job can be restored. A job without a name has none.
pub(super) fn retained_checkpoints(
    head: &Head,
    job: &JobId,
    is_named: bool,
) -> RetainedCheckpoints {
    let is_over = matches!(head.checkpoints.as_slice(), [only] if only.last);
    let restores = is_named && !(is_over && head.savepoints.is_empty());
    let all = head.checkpoints.iter().chain(&head.savepoints).filter(|_| restores);
    RetainedCheckpoints {
        job: head.writes_as(job),
        checkpoints: all.map(|it| Epoch(it.epoch)).collect(),
    }
}

/// The background maintenance of all tables of a job. Dropping it cancels the rounds in progress.
pub(super) struct TableMaintenance {
    compactors: Compactors,
    retained: watch::Sender<Option<RetainedCheckpoints>>,
    tasks: JoinSet<()>,
    /// Cancelled when the job has finished, which starts the last round.
    finished: CancellationToken,
    clock: ClockRef,
}

impl TableMaintenance {
    pub(super) fn new(
        sinks: &Committer,
        graph: &JobGraph,
        job: &Arc<Job>,
        clock: &ClockRef,
    ) -> Self {
        let retained = watch::Sender::new(None);
        let compactors = tables(graph).filter_map(|spec| {
            Some(Arc::new(Compactor {
                sink: spec.id,
                table: spec.table.clone(),
                overwrites: matches!(spec.target, SinkTarget::Connector { overwrite: true, .. }),
                maintenance: sinks.get(spec).ok()?.upkeep()?,
                job: Arc::clone(job),
                clock: Arc::clone(clock),
                retained: retained.subscribe(),
                recorded: Mutex::default(),
                has_record: AtomicBool::new(false),
                has_warned: AtomicBool::new(false),
                committed: Notify::new(),
            }))
        });
        let compactors = Compactors(compactors.collect());
        let (tasks, finished) = (JoinSet::new(), CancellationToken::new());
        Self { compactors, retained, tasks, finished, clock: Arc::clone(clock) }
    }

    pub(super) fn compactors(&self) -> Compactors {
        self.compactors.clone()
    }

    pub(super) fn set_retained(&self, retained: RetainedCheckpoints) {
        self.retained.send_replace(Some(retained));
    }

    /// Starts the rounds, once the tables have been rolled back to where the job starts.
    pub(super) fn start(&mut self) {
        for compactor in self.compactors.0.iter() {
            self.tasks.spawn(Arc::clone(compactor).run(self.finished.clone()));
        }
    }

    /// Runs the last round of a finished job. A short job has no other.
    pub(super) async fn finish(&mut self) {
        self.finished.cancel();
        while self.tasks.join_next().await.is_some() {}
    }

    /// Cancels the rounds, and stores the retained checkpoints if the tables answer in time.
    pub(super) async fn stop(&mut self) {
        self.tasks.shutdown().await;
        let pinned = self.compactors.0.iter().filter(|it| it.has_record.load(Ordering::Acquire));
        // After a failure, the earlier record stays. It protects at least the same commits.
        let records = futures::future::join_all(pinned.map(|compactor| compactor.record()));
        tokio::select! {
            biased;
            _ = records => {}
            () = self.clock.sleep(RECORD_TIMEOUT) => {}
        }
    }
}

/// The compactors of a job's tables. Cheap to clone.
#[derive(Clone)]
pub(super) struct Compactors(Arc<[Arc<Compactor>]>);

impl Compactors {
    /// Stores the retained checkpoints with the tables that need them before a commit: at a
    /// savepoint, and before their first rows. Otherwise a commit never waits for maintenance.
    pub(super) async fn before_commit(
        &self,
        committables: &BTreeMap<OperatorId, Vec<Committable>>,
        is_savepoint: bool,
    ) -> Result<()> {
        for compactor in self.0.iter() {
            let is_first = committables.contains_key(&compactor.sink)
                && !compactor.has_record.load(Ordering::Acquire);
            let restores = compactor.retained.borrow().iter().any(|it| !it.checkpoints.is_empty());
            if restores && (is_first || is_savepoint) {
                compactor.record().await?;
            }
        }
        Ok(())
    }

    /// Schedules a round for each table that a commit has changed.
    pub(super) fn after_commit(&self, committables: &BTreeMap<OperatorId, Vec<Committable>>) {
        for compactor in self.0.iter() {
            if committables.get(&compactor.sink).is_some_and(|staged| !staged.is_empty()) {
                compactor.committed.notify_one();
            }
        }
    }
}

/// Runs compaction and retention on one sink's table.
struct Compactor {
    sink: OperatorId,
    table: String,
    /// Whether the sink replaces its table when the job ends. It is then never rolled back, and
    /// earlier work on the table would be wasted.
    overwrites: bool,
    maintenance: Arc<dyn BackgroundMaintenance>,
    job: Arc<Job>,
    clock: ClockRef,
    retained: watch::Receiver<Option<RetainedCheckpoints>>,
    /// The checkpoints that were last stored. The lock keeps the writes in order.
    recorded: Mutex<Option<RetainedCheckpoints>>,
    /// Whether the table has a record with at least one checkpoint.
    has_record: AtomicBool,
    /// Whether the client has been told of a failure. Later ones are only logged.
    has_warned: AtomicBool,
    committed: Notify,
}

impl Compactor {
    async fn run(self: Arc<Self>, finished: CancellationToken) {
        if self.overwrites {
            finished.cancelled().await;
        }
        // The first round does not wait for a commit.
        self.committed.notify_one();
        let (mut pause, mut backoff) = (PAUSE_MIN, None);
        loop {
            finished.run_until_cancelled(self.until_due(pause)).await;
            let (is_last, started) = (finished.is_cancelled(), self.clock.instant());
            pause = match self.round().await {
                // Pausing as long as the round took limits maintenance to half of a thread's time.
                Ok(()) => {
                    backoff = None;
                    self.clock.instant().since(started).clamp(PAUSE_MIN, PAUSE_MAX)
                }
                Err(error) => {
                    self.warn(&error);
                    backoff.get_or_insert_with(|| Backoff::new(pause, PAUSE_MAX)).next_delay()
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
            () = self.clock.sleep(self.maintenance.idle_interval().saturating_sub(pause)) => {}
        }
    }

    /// Runs a round on a blocking thread, because the runtime's own threads serve requests.
    async fn round(&self) -> Result<()> {
        self.record().await?;
        let maintenance = Arc::clone(&self.maintenance);
        let cancelled = CancellationToken::new();
        let _cancel_on_drop = cancelled.clone().drop_guard();
        let work = async move { cancelled.run_until_cancelled(maintenance.run()).await };
        match spawn_heavy(work).await {
            Ok(result) => result.unwrap_or(Ok(())),
            Err(error) => Err(Error::Internal(format!("the maintenance of a table: {error}"))),
        }
    }

    /// Stores the retained checkpoints, unless the table has them already.
    async fn record(&self) -> Result<()> {
        let mut recorded = self.recorded.lock().await;
        let retained = self.retained.borrow().clone();
        let is_new = |retained: &RetainedCheckpoints| {
            !self.overwrites && recorded.as_ref() != Some(retained)
        };
        let Some(retained) = retained.filter(is_new) else { return Ok(()) };
        self.maintenance.record(&retained).await?;
        self.has_record.store(!retained.checkpoints.is_empty(), Ordering::Release);
        *recorded = Some(retained);
        Ok(())
    }

    fn warn(&self, error: &Error) {
        let table = &self.table;
        tracing::warn!(job_id = %self.job.id, table, %error, "the maintenance of a table failed");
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

    fn retained(checkpoints: &[(u64, bool)], savepoints: &[u64], is_named: bool) -> Vec<u64> {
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
        let retained = retained_checkpoints(&head, &JobId::new("copy"), is_named);
        retained.checkpoints.iter().map(|epoch| epoch.0).collect()
    }

    #[test]
    fn checkpoints_are_retained_if_they_can_be_restored() {
        assert_eq!(retained(&[(8, false), (9, false)], &[2], true), [2, 8, 9]);
        assert_eq!(retained(&[(8, false), (9, true)], &[], true), [8, 9]);
        assert_eq!(retained(&[(9, true)], &[2], true), [2, 9]);
        assert!(retained(&[(1, true)], &[], true).is_empty());
        assert!(retained(&[(8, false), (9, false)], &[], false).is_empty());
    }
}
