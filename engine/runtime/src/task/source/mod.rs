//! Drives the source of a task: chooses the next split to read and generates watermarks.

pub(super) mod alignment;
mod checkpointed_reader;
mod enumerated;
mod idle_advance;
mod indexed;
pub(super) mod local_sources;
pub(super) mod pool;
pub(super) mod prepare;
mod progress;
mod rules;
mod shared_split;
mod split;
pub(super) mod task_source;
pub(super) mod ticks;
pub(super) mod watermark_splits;

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use futures::FutureExt;
use futures::future::BoxFuture;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::{
    Read, RowDetails, SourceRef, Split, SplitReader, SplitState, named,
};
use rainstorm_core::graph::WatermarkSpec;
use rainstorm_core::time::{ClockRef, Instant, TimestampMs, Watermark};
use rainstorm_core::{Epoch, Error, Result};
use tokio::sync::watch;

use self::alignment::{Member, UNCONSTRAINED};
use self::indexed::Indexed;
use self::pool::{SplitPool, Taken};
use self::prepare::{Prepared, Preparer};
use self::rules::WatermarkRules;
use self::split::{OpenSplit, SplitIndex};
use super::{TaskMetrics, TaskSplits};
use crate::operator::StrayGuard;

/// An event from a source.
#[derive(Debug)]
pub(crate) enum SourceEvent {
    /// Prepared rows, and the task's watermark after them if it has advanced.
    Rows(Batch, Option<Watermark>),
    /// No rows: all were filtered out, or time has advanced without input.
    NoRows {
        /// The task's watermark if it has advanced, for example because a split ended or became
        /// idle.
        watermark: Option<Watermark>,
        /// Whether the last split that held the watermark back has become idle.
        idle: bool,
    },
    /// All splits have ended.
    Ended,
}

/// Reads the splits of one subtask. The split furthest behind in event time goes first, so that two
/// files of one stream do not make each other's rows late.
pub(crate) struct SourceDriver {
    source: SourceRef,
    /// The name of its table.
    table: String,
    clock: ClockRef,
    metrics: Arc<TaskMetrics>,
    splits: Indexed<OpenSplit, SplitIndex>,
    /// The shared splits that it reads pieces of; `reader` is its index among their readers.
    pool: Option<Arc<SplitPool>>,
    reader: usize,
    /// Signals that other readers of the pool have made progress.
    progress: Option<watch::Receiver<()>>,
    /// Since when a monitored table has had nothing to read.
    nothing_since: Option<Instant>,
    /// The latest checkpoint whose barrier it has emitted.
    epoch: Epoch,
    preparer: Preparer,
    watermark: Option<WatermarkSpec>,
    rules: WatermarkRules,
    strays: StrayGuard,
    /// See [`ScanRequest`](rainstorm_core::graph::ScanRequest).
    feeds_lookups: bool,
    /// Whether it reads stored files, whose present end is known, unlike that of a pipe or generator.
    reads_files: bool,
    idle_timeout: Option<Duration>,
    /// How long splits stay open after their last row.
    stays_open: Option<Duration>,
    limit: Option<u64>,
    emitted_watermark: Watermark,
    said_idle: bool,
    /// The subtask's place in the alignment group of its table.
    member: Option<Member>,
    /// Splits with a higher watermark are paused.
    ceiling: TimestampMs,
    /// The malformed rows that were skipped in pieces that have ended.
    skipped_rows: u64,
    /// The split being read and the pending read. Without a split, a piece is being cut.
    reading: Option<(Option<usize>, BoxFuture<'static, Result<Found>>)>,
    /// Since when the task has not been polling for the next event.
    unpolled_since: Option<Instant>,
}

/// The outcome of a wait.
enum Waited {
    /// A read of a split, or the cutting of a piece, has finished.
    Read(Option<usize>, Result<Found>),
    /// There may be new splits, or the watermark of the pool or the group may have advanced.
    Changed,
    /// The deadline passed.
    TimedOut,
}

enum Found {
    Read(Box<dyn SplitReader>, Read),
    /// There may be a piece to take.
    Piece,
}

/// Reads the next batch of a split, opening it first if necessary.
async fn read(
    source: SourceRef,
    split: Split,
    reader: Option<Box<dyn SplitReader>>,
) -> Result<Found> {
    let mut reader = match reader {
        Some(reader) => reader,
        None => source.open(&split).await?,
    };
    let read = reader.read().await?;
    Ok(Found::Read(reader, read))
}

/// A guard that records when the task stops polling the driver.
struct PollGuard<'a>(&'a mut SourceDriver);

impl Drop for PollGuard<'_> {
    fn drop(&mut self) {
        self.0.unpolled_since = Some(self.0.clock.instant());
    }
}

impl SourceDriver {
    pub(crate) fn new(
        source: SourceRef,
        clock: ClockRef,
        splits: TaskSplits,
        preparer: Preparer,
        spec: &rainstorm_core::graph::SourceSpec,
        idle_timeout: Option<Duration>,
    ) -> Self {
        let (splits, pool, reader) = match splits {
            TaskSplits::Own(splits) => (splits, None, 0),
            TaskSplits::Shared(pool, reader) => (Vec::new(), Some(pool), reader),
        };
        let is_pipe = source.bounded() && source.waits();
        let has_files =
            named(&spec.connector).is_some_and(|connector| connector.files().has_files());
        Self {
            reads_files: has_files && spec.query.is_none() && !is_pipe,
            source,
            table: spec.table.clone(),
            clock,
            metrics: Arc::default(),
            splits: splits.into_iter().map(OpenSplit::new).collect(),
            progress: pool.as_ref().map(|pool| pool.progress()),
            nothing_since: None,
            pool,
            reader,
            epoch: Epoch::default(),
            preparer,
            watermark: spec.watermark.clone(),
            rules: WatermarkRules::default(),
            strays: StrayGuard::default(),
            feeds_lookups: spec.request().feeds_lookups,
            idle_timeout,
            stays_open: None,
            limit: spec.limit,
            emitted_watermark: Watermark::MIN,
            said_idle: false,
            member: None,
            ceiling: UNCONSTRAINED,
            skipped_rows: 0,
            reading: None,
            unpolled_since: None,
        }
    }

    /// Makes splits stay open for a while after their last row.
    pub(crate) fn staying_open(self, stays_open: Option<Duration>) -> Self {
        Self { stays_open, ..self }
    }

    /// Makes the subtask a member of an alignment group.
    pub(crate) fn aligned_as(self, member: Option<Member>) -> Self {
        Self { member, ..self }
    }

    /// Publishes the splits that determine the watermark in these metrics.
    pub(crate) fn reporting_to(self, metrics: Arc<TaskMetrics>) -> Self {
        Self { metrics, ..self }
    }

    /// Returns the next event. It is cancellation safe: a pending read is kept for the next call.
    ///
    /// # Errors
    /// Errors of the connector or of a computed column.
    pub(crate) async fn next(&mut self) -> Result<SourceEvent> {
        if let Some(since) = self.unpolled_since.take()
            && let Some((Some(index), _)) = &self.reading
        {
            // The read may have become ready in the meantime, or would have with more polls.
            let unpolled = self.clock.instant().since(since);
            self.splits.update(*index, |split| split.forget(unpolled));
        }
        PollGuard(self).0.next_event().await
    }

    async fn next_event(&mut self) -> Result<SourceEvent> {
        loop {
            let now = self.clock.instant();
            while let Some(&(due, index)) = self.splits.index().waiting.first()
                && due <= now
            {
                self.splits.update(index, OpenSplit::wake);
            }
            self.align(now);
            self.ask(now)?;
            if self.splits.index().by_watermark.is_empty() && self.has_ended() {
                self.metrics.lock_watermark_splits().held_by = None;
                // Other subtasks of its pool may still advance, and it would not report that.
                self.member = None;
                return Ok(SourceEvent::Ended);
            }
            let mut waited = self.wait_until(None).await;
            if matches!(waited, Waited::TimedOut) {
                // Idleness is checked only now, just after the read was found to be pending.
                if let Some(event) = self.idle_event() {
                    return Ok(event);
                }
                waited = self.wait_until(Some(self.next_look(now))).await;
            }
            if let Waited::Read(index, found) = waited
                && let Some(event) = self.take(index, found?)?
            {
                return Ok(event);
            }
        }
    }

    /// Starts a read unless one is pending.
    fn ask(&mut self, now: Instant) -> Result<()> {
        if self.reading.is_some() {
            return Ok(());
        }
        let is_without =
            self.splits.is_empty() && self.pool.as_ref().is_some_and(|it| it.is_idle());
        self.nothing_since = is_without.then(|| self.nothing_since.unwrap_or(now));
        let own = self.choose();
        let index = match self.take_piece(own)? {
            Taken::Nothing => own,
            Taken::Piece(piece) => {
                // Another subtask may have waited for the same cut, and can now begin the next.
                super::wake::release_woken_task();
                Some(self.splits.push(OpenSplit::of_piece(piece)))
            }
            Taken::Cut(cut) => {
                self.reading = Some((None, cut.map(|()| Ok(Found::Piece)).boxed()));
                None
            }
        };
        let begin = |split: &mut OpenSplit| {
            split.ask(now);
            read(Arc::clone(&self.source), split.state.split.clone(), split.reader.take()).boxed()
        };
        if let Some(read) = index.and_then(|index| self.splits.update(index, begin)) {
            self.reading = Some((index, read));
        }
        Ok(())
    }

    /// Takes a piece of a shared split, if one should be read before the subtask's split `own`.
    fn take_piece(&self, own: Option<usize>) -> Result<Taken> {
        let Some(pool) = &self.pool else { return Ok(Taken::Nothing) };
        // If all its pieces are paused, it needs room for a piece of the split that they wait for.
        if own.is_some() && self.splits.index().ready_by_time.len() >= pool.pieces_max() {
            return Ok(Taken::Nothing);
        }
        let own = own.and_then(|index| self.splits.get(index));
        let below = own.map(|split| split.state.watermark).or(self.ceiling.checked_add(1));
        pool.take(self.reader, self.epoch, below)
    }

    /// Returns whether the shared splits are exhausted.
    fn has_ended(&self) -> bool {
        self.pool.as_ref().is_none_or(|pool| pool.has_ended())
    }

    /// Waits until `time` for the pending read or for new splits. Without a time it only polls.
    async fn wait_until(&mut self, time: Option<Instant>) -> Waited {
        let look = self.pool.as_ref().and_then(SplitPool::look);
        let look = async {
            match look {
                Some(look) => look.await,
                None => std::future::pending().await,
            }
        };
        let progress = self.progress.as_mut().filter(|_| self.reading.is_none());
        let progress = async {
            match progress {
                // The sender lives as long as the pool does.
                Some(progress) => drop(progress.changed().await),
                None => std::future::pending().await,
            }
        };
        let group = alignment::changed(self.member.as_mut().filter(|_| self.reading.is_none()));
        let time = async {
            if let Some(time) = time {
                self.clock.sleep_until(time).await;
            }
        };
        let index = self.reading.as_ref().and_then(|(index, _)| *index);
        let read = async {
            match &mut self.reading {
                Some((_, reading)) => reading.await,
                None => std::future::pending().await,
            }
        };
        let found = tokio::select! {
            biased;
            // Checked first, or splits that always have rows would starve split discovery.
            () = look => return Waited::Changed,
            () = progress => return Waited::Changed,
            found = read => found,
            () = group => return Waited::Changed,
            () = time => return Waited::TimedOut,
        };
        self.reading = None;
        Waited::Read(index, found)
    }

    /// Returns the next time at which a split becomes readable or idle.
    fn next_look(&self, now: Instant) -> Instant {
        let waiting = &self.splits.index().waiting;
        let reading = self.reading.as_ref().map(|(index, _)| *index);
        let ready = waiting.first().map(|(due, _)| *due).filter(|_| reading.is_none());
        // A split that is neither waiting nor being read cannot become idle.
        let silent = waiting.iter().map(|(_, index)| *index).chain(reading.flatten());
        let silent = self.idle_timeout.map(|_| silent).into_iter().flatten();
        let idle = silent.filter_map(|index| self.idle_at(index, now));
        let idle = idle.chain(self.without_until()).filter(|due| *due > now);
        let step = self.rules.idle_advance.as_ref().map(|_| now + idle_advance::STEP);
        idle.chain(ready).chain(step).min().unwrap_or(Instant::MAX)
    }

    fn take(&mut self, index: Option<usize>, found: Found) -> Result<Option<SourceEvent>> {
        let (Some(index), Found::Read(mut reader, read)) = (index, found) else { return Ok(None) };
        let (details, skipped) = (reader.take_details(), self.skipped_rows());
        self.metrics.batch_tables.note(&self.table, reader.take_notes());
        self.splits.update(index, |split| {
            split.reader_bytes = reader.memory_bytes();
            split.reader = Some(reader);
        });
        match read {
            Read::Rows(rows) => return self.take_rows(index, rows, details).map(Some),
            Read::NotBefore(time) => {
                self.splits.update(index, |split| {
                    split.note_position();
                    split.found_none_before(time);
                });
            }
            Read::End => self.end(index),
        }
        self.preparer.reject(details.rejected, self.clock.now_ms())?;
        // No further event may follow, and the rejected rows must be counted.
        Ok((self.skipped_rows() > skipped)
            .then(|| SourceEvent::NoRows { watermark: self.risen_watermark(), idle: false }))
    }

    /// Finishes a split whose reader has ended, or keeps it open for `stays_open`. A piece is
    /// forgotten, unless it is the last of its split and so stands for the whole.
    fn end(&mut self, index: usize) {
        if let Some(pool) = &self.pool {
            self.metrics.batch_tables.note(&self.table, pool.take_notes());
        }
        let now = self.clock.instant();
        let end = |split: &mut OpenSplit| {
            let piece = self.pool.as_ref().zip(split.piece_of.take());
            let ended = piece.map(|(pool, key)| pool.end_piece(key));
            let own = split.state.watermark.max(split.deferred_watermark);
            split.state.watermark = ended.flatten().unwrap_or(own);
            let stays_open = self.stays_open.filter(|_| ended != Some(None));
            match stays_open {
                Some(stays_open) => split.finish_after(stays_open, now),
                None => split.finish(),
            }
            piece.is_some() && stays_open.is_none()
        };
        if self.splits.update(index, end) == Some(true) {
            self.skipped_rows += self.splits.remove(index).map_or(0, |piece| piece.skipped_rows);
        }
    }

    /// Handles a barrier. Returns the positions of the subtask's splits, plus the untaken parts of
    /// shared splits if it is the first subtask at this barrier.
    pub(crate) fn pass(&mut self, epoch: Epoch) -> Vec<SplitState> {
        self.epoch = epoch;
        let untaken = self.pool.as_ref().map(|pool| pool.pass(epoch));
        let own = self.splits.values().map(|split| split.state.clone());
        own.chain(untaken.into_iter().flatten()).collect()
    }

    /// Returns an estimate of the bytes that open readers hold.
    pub(crate) fn memory_bytes(&self) -> usize {
        let untaken = self.pool.as_ref().map_or(0, |pool| pool.memory_bytes());
        self.splits.index().reader_bytes + untaken
    }

    /// Returns the number of malformed rows that were skipped.
    pub(crate) fn skipped_rows(&self) -> u64 {
        self.preparer.rejected_rows_with(self.splits.index().skipped_rows + self.skipped_rows)
    }

    fn choose(&self) -> Option<usize> {
        let splits = self.splits.index();
        if self.watermark.is_some() {
            let lowest = splits.ready_by_watermark.first();
            lowest.filter(|(watermark, _)| *watermark <= self.ceiling).map(|(_, index)| *index)
        } else {
            // Without a watermark, splits are read in sequence, so that few files are open at a
            // time. Rate-limited splits take turns by their deadlines.
            splits.ready_by_time.first().map(|(_, index)| *index)
        }
    }

    fn take_rows(
        &mut self,
        index: usize,
        rows: RecordBatch,
        details: RowDetails,
    ) -> Result<SourceEvent> {
        self.said_idle = false;
        self.rules.idle_advance.iter_mut().for_each(idle_advance::IdleAdvance::interrupt);
        let Prepared { batch, accepted_rows } =
            self.preparer.prepare(rows, details, self.clock.now_ms())?;
        let advance = |split: &mut OpenSplit| {
            split.note_position();
            split.found_rows();
            split.rows += accepted_rows;
            if let Some(known) = split.reader.as_ref().and_then(|reader| reader.watermark()) {
                split.state.watermark = split.state.watermark.max(known);
            } else if let (Some(spec), Some(batch)) = (&self.watermark, &batch) {
                let of_pool = self.pool.as_ref().and_then(|pool| pool.reached());
                let reached =
                    split.state.watermark.max(of_pool.map_or(TimestampMs::MIN, |(time, _)| time));
                let watermark = self.strays.watermark(
                    &spec.expr,
                    batch.rows(),
                    reached,
                    self.clock.now_ms(),
                )?;
                self.metrics.batch_tables.note(&self.table, self.strays.take_notes());
                let is_deferred = split.reader.as_ref().is_some_and(|it| it.joins_inputs());
                split.advance(watermark, is_deferred);
                match self.pool.as_ref().zip(split.piece_of) {
                    Some((pool, key)) if is_deferred => pool.defer(key, watermark),
                    Some((pool, key)) => pool.rise(key, watermark),
                    None => {}
                }
            }
            if self.limit.is_some_and(|limit| split.rows >= limit) {
                split.finish();
            }
            Ok::<_, Error>(())
        };
        self.splits.update(index, advance).transpose()?;
        let watermark = self.risen_watermark();
        Ok(match batch {
            Some(batch) => SourceEvent::Rows(batch, watermark),
            None => SourceEvent::NoRows { watermark, idle: false },
        })
    }
}

#[cfg(test)]
mod tests;
