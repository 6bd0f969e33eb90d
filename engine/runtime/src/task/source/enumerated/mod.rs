//! Drives a source that has a [`SplitEnumerator`]: one reader reads all splits of a subtask.

mod discovery;
mod schedule;

use std::sync::Arc;
use std::time::Duration;

use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::connector::{Fetch, Split, SplitEnumerator, SplitState};
use rainstorm_core::graph::{SourceSpec, WatermarkSpec};
use rainstorm_core::time::{ClockRef, Instant, TimestampMs, Watermark};
use rainstorm_core::{Epoch, Error, Result};
use tokio::sync::{OwnedMutexGuard, watch};

use self::discovery::Discovery;
use self::schedule::{Advance, Schedule, ScheduledSplit};
use super::SourceEvent;
use super::alignment::{self, Member, UNCONSTRAINED};
use super::checkpointed_reader::CheckpointedReader;
use super::local_sources::LocalSources;
use super::prepare::Preparer;
use super::rules::WatermarkRules;
use super::ticks::Ticks;
use crate::task::{SplitWatermark, TaskId, TaskMetrics};

/// How often a waiting subtask checks its lag, its idleness and whether discovery is due.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The circumstances of one source subtask.
pub(crate) struct Subtask<'a> {
    pub(crate) id: TaskId,
    pub(crate) parallelism: usize,
    pub(crate) spec: &'a SourceSpec,
    pub(crate) idle_timeout: Option<Duration>,
    /// How long a bounded source stays open after its last row.
    pub(crate) stays_open: Option<Duration>,
    pub(crate) sources: &'a LocalSources,
    pub(crate) clock: ClockRef,
    pub(crate) metrics: Arc<TaskMetrics>,
}

/// Reads the splits of one subtask side by side, and generates its watermark.
pub(crate) struct EnumeratedDriver {
    reader: OwnedMutexGuard<CheckpointedReader>,
    schedule: Schedule,
    /// The splits that had finished before the restore. The reader does not know them.
    finished: Vec<SplitState>,
    discovery: Discovery,
    member: Option<Member>,
    /// `None` unless the source is ticked.
    ticks: Option<Ticks>,
    commits: watch::Receiver<Epoch>,
    pub(super) preparer: Preparer,
    watermark: Option<WatermarkSpec>,
    pub(super) rules: WatermarkRules,
    /// The count that the reader had when its silence was last measured.
    confirmations: Option<u64>,
    /// See [`ScanRequest`](rainstorm_core::graph::ScanRequest).
    feeds_lookups: bool,
    emitted_watermark: Watermark,
    said_idle: bool,
    /// How long the subtask outlasts its splits; `None` if the source is unbounded.
    ends_after: Option<Duration>,
    finished_at: Option<Instant>,
    clock: ClockRef,
    metrics: Arc<TaskMetrics>,
    table: String,
}

/// The outcome of a wait.
enum Waited {
    Fetched(Result<Fetch>),
    Discovered(Result<Vec<Split>>),
    Committed,
    /// A paused split may be readable again.
    GroupChanged,
    TimedOut,
}

impl EnumeratedDriver {
    /// Creates the subtask's reader and adds its unfinished splits.
    ///
    /// # Errors
    /// Errors of the connector. `Invalid` if the subtask cannot tell new splits from those of other
    /// subtasks.
    pub(crate) async fn open(
        enumerator: Arc<dyn SplitEnumerator>,
        splits: Vec<SplitState>,
        preparer: Preparer,
        subtask: Subtask<'_>,
    ) -> Result<Self> {
        let Subtask { id, parallelism, spec, sources, clock, metrics, .. } = subtask;
        let known = sources.known_splits(id.stage);
        if known.is_none() && parallelism > 1 && !enumerator.bounded() {
            return Err(Error::Invalid(format!(
                "the subtasks of table '{}' discover splits, so they must run with `LocalSources` \
                 that list the known splits",
                spec.table
            )));
        }
        let own = splits.iter().map(|state| &state.split.id);
        let known = known.into_iter().flatten().chain(own).cloned().collect();
        let (finished, open): (Vec<_>, Vec<_>) = splits.into_iter().partition(|it| it.finished);
        let reader = sources.keep(enumerator.reader().await?).await;
        let mut driver = Self {
            reader,
            schedule: Schedule::new(subtask.idle_timeout, spec.limit, clock.instant()),
            finished,
            ends_after: enumerator.bounded().then_some(subtask.stays_open.unwrap_or_default()),
            ticks: enumerator.is_ticked().then(|| Ticks::new(spec.id, sources.triggers())),
            discovery: Discovery::new(enumerator, known, id.subtask, parallelism),
            member: sources.alignment().member(id),
            commits: sources.commits(),
            preparer,
            watermark: spec.watermark.clone(),
            rules: WatermarkRules::default(),
            confirmations: None,
            feeds_lookups: spec.request().feeds_lookups,
            emitted_watermark: Watermark::MIN,
            said_idle: false,
            finished_at: None,
            clock,
            metrics,
            table: spec.table.clone(),
        };
        open.into_iter().try_for_each(|state| driver.add(state))?;
        Ok(driver)
    }

    /// See [`SourceReader::expect_filter`](rainstorm_core::connector::SourceReader::expect_filter).
    pub(crate) fn expect_filter(&mut self, filter: PhysicalExprRef) {
        self.reader.reader.expect_filter(filter);
    }

    fn add(&mut self, state: SplitState) -> Result<()> {
        self.reader.reader.add(&state.split)?;
        self.schedule.add(state);
        Ok(())
    }

    /// Returns the next event. It is cancel safe.
    ///
    /// # Errors
    /// Errors of the connector or of a computed column.
    pub(crate) async fn next(&mut self) -> Result<SourceEvent> {
        loop {
            let now = self.observe();
            let aligned =
                self.member.as_mut().map(|it| it.report(self.schedule.aligned_watermark()));
            // A ticked source holds its group back, but is never paused: it must reach its tick.
            self.schedule.plan(
                aligned
                    .filter(|_| self.ticks.is_none() && self.rules.hold.is_none())
                    .unwrap_or(UNCONSTRAINED),
            );
            if self.has_ended(now) {
                self.metrics.lock_watermark_splits().held_by = None;
                return Ok(SourceEvent::Ended);
            }
            self.discovery.start_if_due(now);
            // Idleness is announced only after the reader has been polled once more.
            let has_news = self.has_news();
            match self.wait_until((!has_news).then(|| self.next_check(now))).await {
                Waited::Fetched(fetch) => return self.take(fetch?),
                Waited::Discovered(reply) => {
                    for split in self.discovery.accept(reply, self.clock.instant())? {
                        tracing::info!(split = split.id, "a new split is read");
                        self.add(SplitState::unread(split))?;
                    }
                }
                Waited::Committed => {
                    let epoch = *self.commits.borrow_and_update();
                    self.reader.committed(epoch);
                }
                Waited::TimedOut if has_news => return Ok(self.news()),
                Waited::TimedOut => {
                    self.publish_holder();
                    if self.ticks.is_none() {
                        self.advance_if_quiet();
                    }
                }
                Waited::GroupChanged => {}
            }
        }
    }

    /// Returns the event for a watermark that has advanced without rows, or for idleness.
    fn news(&mut self) -> SourceEvent {
        self.observe();
        let watermark = self.risen_watermark();
        self.said_idle = self.is_idle();
        SourceEvent::NoRows { watermark, idle: self.said_idle }
    }

    /// Returns when a waiting subtask looks at its reader again. Between ticks, only an idle timeout
    /// can change anything.
    fn next_check(&self, now: Instant) -> Instant {
        let may_become_idle = self.schedule.has_idle_timeout() && !self.said_idle;
        let is_at_rest = self.ticks.is_some() && !self.is_reading_tick() && !may_become_idle;
        if is_at_rest { Instant::MAX } else { now + CHECK_INTERVAL }
    }

    /// Announces the next barrier, so that a ticked reader returns the changes up to its tick.
    /// Returns false if the barrier has been superseded, and must be dropped.
    pub(crate) fn expect_barrier(&mut self, epoch: Epoch) -> bool {
        let reader = (!self.schedule.is_finished()).then_some(&mut self.reader.reader);
        self.ticks.as_mut().is_none_or(|ticks| ticks.begin(epoch, reader))
    }

    /// Returns the watermark or idleness that a ticked source must send before its barrier. Otherwise
    /// their effect would wait for the next tick.
    pub(crate) fn news_before_barrier(&mut self) -> Option<SourceEvent> {
        if self.ticks.is_some() {
            self.advance_if_quiet();
        } else {
            self.rules.hold?;
        }
        self.observe();
        self.has_news().then(|| self.news())
    }

    /// Advances the splits by the clock if all of them are known to have no unread records.
    fn advance_if_quiet(&mut self) {
        let confirmations = self.reader.reader.confirmations();
        let now = self.observe();
        let is_quiet = self.metrics.lag() == Some(0);
        let known = std::mem::replace(&mut self.confirmations, confirmations);
        if is_quiet && confirmations.is_some() && confirmations == known {
            return;
        }
        if let Some(ms) =
            self.rules.idle_advance.as_mut().and_then(|idle| idle.observe(is_quiet, now))
        {
            self.schedule.advance_by(ms);
        }
    }

    /// Returns whether a ticked reader has yet to return some changes. A limit may end its split first.
    fn is_reading_tick(&self) -> bool {
        self.ticks.is_some() && !self.schedule.is_finished() && !self.reader.reader.can_checkpoint()
    }

    /// Reads the clock, the lag of the splits and the reader's obstacle.
    fn observe(&mut self) -> Instant {
        let (now, reader) = (self.clock.instant(), &self.reader.reader);
        let lag = if let Some(ticks) = &mut self.ticks {
            self.schedule.observe(now, reader.as_ref(), |_| ticks.lag(reader.as_ref()));
            if self.schedule.is_finished() { Some(0) } else { reader.lag(0) }
        } else {
            self.schedule.observe(now, reader.as_ref(), |split| reader.lag(split));
            self.schedule.lag()
        };
        // A blocked reader cannot know that it has caught up, or how the log has grown.
        let obstacle = reader.obstacle();
        self.metrics.set_lag(lag.filter(|lag| *lag > 0 || obstacle.is_none()));
        self.metrics.set_retained_bytes(reader.retained_bytes().filter(|_| obstacle.is_none()));
        self.metrics.set_obstacle(obstacle);
        self.rules
            .hold
            .take_if(|_| !self.discovery.is_first_pending() && self.schedule.has_read_backlog());
        now
    }

    fn has_ended(&mut self, now: Instant) -> bool {
        let ends_after = self.ends_after.filter(|_| self.schedule.is_finished());
        ends_after.is_some_and(|after| *self.finished_at.get_or_insert(now) + after <= now)
    }

    /// Waits for something to do until `deadline`. Without a deadline it only polls.
    async fn wait_until(&mut self, deadline: Option<Instant>) -> Waited {
        let Self { reader, schedule, discovery, member, commits, clock, .. } = self;
        let (reader, wanted) = (&mut reader.reader, schedule.wanted());
        let member = member.as_mut().filter(|_| schedule.has_paused_splits());
        let time = async {
            match deadline {
                Some(Instant::MAX) => std::future::pending().await,
                Some(deadline) => clock.sleep_until(deadline).await,
                None => {}
            }
        };
        tokio::select! {
            biased;
            // The rare events come first, or splits that always have rows would starve them.
            Ok(()) = commits.changed() => Waited::Committed,
            reply = discovery.reply() => Waited::Discovered(reply),
            fetch = async { reader.read(wanted).await }, if !wanted.is_empty() => {
                Waited::Fetched(fetch)
            }
            () = alignment::changed(member) => Waited::GroupChanged,
            () = time => Waited::TimedOut,
        }
    }

    fn take(&mut self, fetch: Fetch) -> Result<SourceEvent> {
        let Fetch { split, rows, details, is_last } = fetch;
        // The split need not be wanted any more: an earlier call may have started the fetch.
        if split >= self.schedule.splits().len() {
            return Err(Error::Internal(format!("a reader returned the unknown split {split}")));
        }
        self.metrics.batch_tables.note(&self.table, details.notes());
        let has_input = rows.num_rows() > 0 || !details.rejected.is_empty();
        let prepared = self.preparer.prepare(rows, details, self.clock.now_ms())?;
        let watermark = match (&self.watermark, &prepared.batch) {
            (Some(spec), Some(batch)) => {
                let ScheduledSplit { strays, state, .. } = self.schedule.split_mut(split);
                let watermark = strays.watermark(
                    &spec.expr,
                    batch.rows(),
                    state.watermark,
                    self.clock.now_ms(),
                )?;
                self.metrics.batch_tables.note(&self.table, strays.take_notes());
                watermark
            }
            _ => TimestampMs::MIN,
        };
        if let Some(idle) = self.rules.idle_advance.as_mut().filter(|_| has_input) {
            idle.interrupt();
        }
        self.schedule.count(split, prepared.accepted_rows);
        self.observe();
        self.schedule.advance(split, Advance { watermark, has_input, is_last });
        let watermark = self.risen_watermark();
        // Both rows and a watermark end the idleness that receivers know of.
        self.said_idle &= prepared.batch.is_none() && watermark.is_none();
        Ok(match prepared.batch {
            Some(batch) => SourceEvent::Rows(batch, watermark),
            None => SourceEvent::NoRows { watermark, idle: false },
        })
    }

    /// Returns whether the watermark has advanced or the subtask has become idle, without rows.
    fn has_news(&self) -> bool {
        self.rising_split().is_some()
            || self.rising_progress().is_some()
            || (!self.said_idle && self.is_idle())
    }

    /// Returns the watermark that does not come from the rows, if it is above the emitted one.
    fn rising_progress(&self) -> Option<Watermark> {
        let progress = if self.feeds_lookups {
            let has_all = !self.discovery.is_first_pending() && self.schedule.has_read_backlog();
            has_all.then_some(Watermark::MAX)
        } else {
            let minimum = self.rules.minimum().filter(|_| !self.is_reading_tick());
            self.reader.reader.progress().map(Watermark).max(minimum)
        };
        progress.filter(|progress| *progress > self.emitted_watermark)
    }

    /// See [`SourceReader::can_checkpoint`](rainstorm_core::connector::SourceReader::can_checkpoint).
    pub(crate) fn can_checkpoint(&self) -> bool {
        if self.ticks.is_some() {
            !self.is_reading_tick()
        } else {
            self.reader.reader.can_checkpoint()
        }
    }

    /// Returns whether no split holds the watermark back. That includes having no splits.
    fn is_idle(&self) -> bool {
        !self.discovery.is_first_pending()
            && !self.is_reading_tick()
            && self.schedule.lowest().is_none()
    }

    /// Returns the split that determines the watermark, if that is above the emitted one. When all
    /// splits are idle it is the highest, so the order in which they became idle does not matter.
    fn rising_split(&self) -> Option<&SplitState> {
        // The backlog of a split that appeared while the job was stopped must not be late.
        let is_held = self.discovery.is_first_pending()
            || self.reader.reader.holds_watermark()
            || self.rules.hold.is_some()
            || self.rules.holds_ticks && self.is_reading_tick();
        if self.watermark.is_none() || is_held {
            return None;
        }
        let split = self.schedule.lowest().or_else(|| self.schedule.highest());
        split.filter(|state| Watermark(state.watermark) > self.emitted_watermark)
    }

    /// Returns the subtask's watermark, if it has advanced since the last call.
    pub(crate) fn risen_watermark(&mut self) -> Option<Watermark> {
        if let Some(progress) = self.rising_progress() {
            self.emitted_watermark = progress;
            return Some(progress);
        }
        self.publish_holder();
        let split = self.rising_split().map(named)?;
        self.emitted_watermark = Watermark(split.watermark);
        self.metrics.lock_watermark_splits().advanced_by = Some(split);
        Some(self.emitted_watermark)
    }

    fn publish_holder(&self) {
        if self.watermark.is_some() {
            self.metrics.lock_watermark_splits().held_by = self.schedule.lowest().map(named);
        }
    }

    /// Handles a barrier, and returns the positions of the subtask's splits.
    pub(crate) fn pass(&mut self, epoch: Epoch) -> Vec<SplitState> {
        let mut states = self.finished.clone();
        for (index, split) in self.schedule.splits().iter().enumerate() {
            let mut state = split.state.clone();
            state.split.position = self.reader.reader.position(index);
            states.push(state);
        }
        self.reader.passed(epoch, states.iter().map(|state| state.split.clone()).collect());
        states
    }

    /// Returns an estimate of the bytes that the reader holds.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.reader.reader.memory_bytes()
    }
}

fn named(state: &SplitState) -> SplitWatermark {
    SplitWatermark { split: state.split.id.clone(), watermark: state.watermark }
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
