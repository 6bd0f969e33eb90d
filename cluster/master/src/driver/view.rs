//! Connects the job of a view with the timeline, which sends its ticks and commits its checkpoints.
//!
//! The checkpoint store gets a copy of a checkpoint only if something there depends on it: the
//! collection of garbage, a savepoint, a sink without an outbox, or the end of the job.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::threads::spawn_blocking;
use rainstorm_base::time::Instant;
use rainstorm_core::connector::Committable;
use rainstorm_core::connector::share::DividedTick;
use rainstorm_core::{Epoch, Error, Result};
use rainstorm_jobs::{
    CheckpointRef, CheckpointStore, Failure, HeldHead, JobManager, JobState, Kept, Manifest,
    Message, OperatorKey, Trigger,
};
use rainstorm_relation::{ErrorChanges, Part, check_shares};
use rainstorm_timeline::{Opener, Timeline, Timestamp, ViewCommit, ViewJob};
use tokio::runtime::Handle;

use super::division::Divisible;
use super::outboxes::Outboxes;
use super::view_plan::ViewPlan;
use super::worker_channel::Tick;
use crate::registry::job::Job;

/// The shortest time between two copies that only let garbage be collected.
const COPY_INTERVAL: Duration = Duration::from_secs(10);
/// More output is decoded outside the threads that serve requests.
const SMALL_BYTES: usize = 64 << 10;

/// The driver's state of a view.
pub(super) struct View {
    pub(super) plan: Arc<ViewPlan>,
    pub(super) divisible: Divisible,
    opener: Arc<Opener>,
    job: Arc<Job>,
    /// Set while the job is running.
    attached: Option<(Arc<Timeline>, ViewJob)>,
    /// The tick whose checkpoint has yet to be triggered.
    due: Option<Timestamp>,
    /// The checkpoint that was triggered last.
    triggered: Triggered,
    /// The manifest that was last given to the timeline.
    manifest: Option<Arc<Manifest>>,
    /// The checkpoint that the timeline has committed last, which the store may lack.
    pub(super) committed: Option<CheckpointRef>,
    /// Whether state files have been replaced since the last copy.
    has_garbage: bool,
    /// The earliest time of the next copy that is not required.
    next_copy: Instant,
    /// Whether the last checkpoint has been copied.
    pub(super) is_copied: bool,
}

#[derive(Default)]
struct Triggered {
    epoch: Epoch,
    tick: Option<Timestamp>,
    divided: Option<DividedTick>,
    is_restless: bool,
    /// Whether it is a checkpoint of the running attempt.
    is_current: bool,
    /// Whether it has equaled the checkpoint before it.
    is_unchanged: bool,
}

/// The committables of a view's checkpoint, which its manifest lacks.
pub(super) struct ViewOutput {
    rows: Vec<Committable>,
    errors: Vec<Committable>,
}

impl ViewOutput {
    pub(super) fn take(manager: &mut JobManager) -> Self {
        Self { rows: manager.take_output(), errors: manager.take_errors() }
    }
}

/// A checkpoint that is to be copied to the store.
pub(super) struct StoreCopy {
    manifest: Arc<Manifest>,
    is_required: bool,
}

/// Waits for the next tick of a running view, and forever for any other job. It is cancel safe.
pub(super) async fn next_tick(view: Option<&mut View>) {
    let Some(View { attached: Some((_, job)), due, .. }) = view else { return pending().await };
    *due = Some(job.next_tick().await);
}

impl View {
    pub(super) fn new(plan: ViewPlan, opener: &Arc<Opener>, job: &Arc<Job>) -> Self {
        Self {
            plan: Arc::new(plan),
            divisible: Divisible::default(),
            opener: Arc::clone(opener),
            job: Arc::clone(job),
            attached: None,
            due: None,
            triggered: Triggered::default(),
            manifest: None,
            committed: None,
            // Resuming the job has copied a manifest, which outdates an earlier one.
            has_garbage: true,
            next_copy: Instant::MIN,
            is_copied: false,
        }
    }

    /// Takes ticks while the job is running.
    pub(super) fn enter(&mut self, state: JobState) {
        (self.attached, self.due) = (None, None);
        self.triggered.is_current = false;
        let Some(timeline) = self.opener.if_open().filter(|_| state == JobState::Running) else {
            return;
        };
        match timeline.attach(self.plan.relation.url(), false) {
            Ok(job) => {
                self.attached = Some((timeline, job.taking_each_refresh(self.plan.notifies)));
            }
            Err(_) => self.job.send(Message::Cancel),
        }
        // The first checkpoint shows that the attempt works, and whether it is restless. Adopted
        // tasks may also be waiting for a barrier.
        self.request_tick();
    }

    /// Asks for a tick although no input has changed.
    pub(super) fn request_tick(&self) {
        self.attached.iter().for_each(|(_, job)| job.request_tick());
    }

    /// Notes that a checkpoint is triggered on a worker, and returns its tick.
    pub(super) fn trigger(&mut self, trigger: Trigger, manager: &JobManager) -> Option<Tick> {
        let epoch = trigger.epoch;
        if self.triggered.epoch != epoch {
            // The last rows of a source that finishes from now on may follow the barrier.
            let is_restless = self.plan.has_timers || manager.has_unticked_source();
            let tick = self.due.take();
            let divided = tick.and_then(|tick| self.division(tick, trigger.committed));
            self.triggered = Triggered {
                epoch,
                tick,
                divided,
                is_restless,
                is_current: true,
                is_unchanged: false,
            };
            self.triggered.tick.inspect(|tick| self.job.tick_begun(*tick));
            if let Some(warning) = self.attached.as_ref().and_then(|(_, job)| job.take_warning()) {
                self.job.warn(warning);
            }
        }
        Some(Tick { at: self.triggered.tick?, divided: self.triggered.divided.clone() })
    }

    /// Returns how the next tick is divided. That needs all tasks to be at the same point.
    fn division(&self, at: Timestamp, committed: Epoch) -> Option<DividedTick> {
        let (timeline, _) = self.attached.as_ref()?;
        let last = &self.triggered;
        if !last.is_current {
            let is_first = timeline.checkpoint(self.plan.relation.url()).is_none();
            return self.divisible.first_tick().filter(|_| is_first);
        }
        let previous = last.tick.filter(|_| last.is_unchanged || committed == last.epoch)?;
        self.divisible.later_tick(timeline, previous, at)
    }

    /// Gives up the tick of an aborted checkpoint.
    pub(super) fn abandon(&self) {
        if let (Some((_, job)), Some(_)) = (&self.attached, self.triggered.tick) {
            job.abandon();
            job.request_tick();
        }
    }

    /// Completes the tick of a checkpoint that equals the last one.
    pub(super) fn unchanged(&mut self) {
        self.triggered.is_unchanged = true;
        let Triggered { tick, is_restless, .. } = self.triggered;
        if let (Some((_, job)), Some(tick)) = (&self.attached, tick) {
            job.unchanged(tick, is_restless);
            self.job.tick_completed(is_restless);
        }
    }

    /// Commits a checkpoint with its output. The future fails with `Storage` if nothing is committed,
    /// and with `Invalid` if the job must end.
    pub(super) fn commit(
        &mut self,
        manifest: &Arc<Manifest>,
        output: ViewOutput,
        held: Option<&HeldHead>,
    ) -> impl Future<Output = Result<()>> + Send + use<> {
        let Triggered { tick, is_restless, .. } = self.triggered;
        let (tick, number) =
            (tick.filter(|_| !manifest.checkpoint.last), manifest.checkpoint.epoch);
        let commit = self.attached.as_ref().zip(held).map(|((timeline, job), held)| {
            let (timeline, plan) = (Arc::clone(timeline), Arc::clone(&self.plan));
            let json = manifest.to_json(held);
            let divided =
                plan.ticked.iter().filter_map(|id| manifest.sources.get(&OperatorKey(*id)));
            let shares = divided
                .filter(|source| source.splits.len() > 1)
                .try_for_each(|source| check_shares(&source.splits));
            job.commit_with_errors(async move {
                shares?;
                let parts = changes_of(output.rows, &plan, &timeline).await?;
                let commit =
                    ViewCommit { tick, number, manifest: json?.into(), parts, is_restless };
                Ok((commit, errors_of(&output.errors)?))
            })
        });
        if let Some(earlier) = self.manifest.replace(Arc::clone(manifest)) {
            let files: BTreeSet<_> = manifest.files().collect();
            self.has_garbage |= earlier.files().any(|file| !files.contains(file));
        }
        let job = Arc::clone(&self.job);
        async move {
            let detached = || Error::Invalid("the view is not on the timeline".to_owned());
            match commit.ok_or_else(detached)?.await {
                Ok(()) => {
                    tick.inspect(|_| job.tick_completed(is_restless));
                    Ok(())
                }
                Err(error @ Error::Storage { .. }) => Err(error),
                Err(error) => Err(Error::Invalid(Failure::from(error).text())),
            }
        }
    }

    /// Decides whether the store gets a copy of the checkpoint that has been committed.
    pub(super) fn copy(
        &mut self,
        held: &HeldHead,
        kept: Kept,
        outboxes: &Outboxes,
        now: Instant,
    ) -> Option<StoreCopy> {
        let manifest = self.manifest.clone()?;
        self.committed = Some(manifest.checkpoint);
        // An outbox has its own ledger. Other sinks rely on the checkpoints that `head` retains.
        let needs_head = !manifest.sinks.is_empty() && outboxes.has_direct_sinks();
        let is_required = kept == Kept::ForGood || manifest.checkpoint.last || needs_head;
        let is_useful = self.has_garbage || !held.has_own_checkpoint();
        self.is_copied = is_required || is_useful && now >= self.next_copy;
        if self.is_copied {
            (self.has_garbage, self.next_copy) = (false, now + COPY_INTERVAL);
        }
        self.is_copied.then_some(StoreCopy { manifest, is_required })
    }
}

impl StoreCopy {
    /// Writes the copy, and returns the new `head` if there is one.
    pub(super) async fn write(
        self,
        store: &CheckpointStore,
        held: &HeldHead,
        kept: Kept,
    ) -> Result<Option<HeldHead>> {
        match store.copy_in(held, &self.manifest, kept).await {
            Err(error) if !self.is_required => {
                tracing::warn!(%error, "a view keeps its old state files until a later checkpoint");
                Ok(None)
            }
            copied => copied.map(Some),
        }
    }
}

/// Returns the changes of a view's rows, given the committables of its sink.
async fn changes_of(
    output: Vec<Committable>,
    plan: &ViewPlan,
    timeline: &Arc<Timeline>,
) -> Result<Vec<Part>> {
    let is_small = output.iter().map(|text| text.0.len()).sum::<usize>() <= SMALL_BYTES;
    let decode = move || {
        let parts = output.iter().map(|text| serde_json::from_str::<Part>(&text.0));
        let parts: Result<Vec<_>, _> = parts.collect();
        parts.map_err(|error| Error::unreadable("the output of a view", error))
    };
    let parts = if is_small {
        decode()?
    } else {
        spawn_blocking(&Handle::current(), decode).await.map_err(|_| Error::Cancelled)??
    };
    if !plan.has_upserts || parts.is_empty() {
        return Ok(parts);
    }
    let rows = timeline.latest(plan.relation.url())?;
    Box::pin(timeline.resolve_upserts(&rows, parts)).await
}

/// Sums the committables of the sink of a view's errors.
fn errors_of(output: &[Committable]) -> Result<ErrorChanges> {
    let mut sum = ErrorChanges::default();
    for Committable(json) in output {
        let changes: ErrorChanges = serde_json::from_str(json)
            .map_err(|error| Error::unreadable("the errors of a view", error))?;
        sum.parts.extend(changes.parts);
        sum.counts = sum.counts.after(changes.counts);
    }
    Ok(sum)
}
