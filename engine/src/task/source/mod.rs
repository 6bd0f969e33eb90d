//! The source of a task: which split is read next, and the watermark that follows.

mod batch_watermark;
mod indexed;
pub(super) mod pool;
mod shared_split;
mod split;
pub(super) mod watermark_splits;

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::watch;

use self::batch_watermark::batch_watermark;
use self::indexed::Indexed;
use self::pool::{SplitPool, Taken};
use self::split::{OpenSplit, SplitIndex};
use super::chain::{Chain, Step};
use super::{SplitWatermark, TaskMetrics, TaskSplits};
use crate::batch::Batch;
use crate::connector::{Read, SourceRef, Split, SplitReader, SplitState};
use crate::graph::WatermarkSpec;
use crate::time::{ClockRef, Instant, TimestampMs, Watermark};
use crate::{Epoch, Error, Result};

/// What a source has to say.
#[derive(Debug)]
pub(crate) enum SourceEvent {
    /// Prepared rows, and the task's watermark after them where it has risen.
    Rows(Batch, Option<Watermark>),
    /// No rows: all that were read have been left out, or time goes on without any.
    NoRows {
        /// The task's watermark where it has risen: a split has ended or become idle.
        watermark: Option<Watermark>,
        /// Whether the last split that held the watermark back has become idle.
        idle: bool,
    },
    /// All splits have ended.
    Ended,
}

/// Reads the splits of one subtask, the one that is furthest behind in event time first, so that
/// two files of one stream do not make each other's rows late.
pub(crate) struct SourceDriver {
    source: SourceRef,
    clock: ClockRef,
    metrics: Arc<TaskMetrics>,
    splits: Indexed<OpenSplit, SplitIndex>,
    /// The splits of which it reads pieces, and which of their readers it is.
    pool: Option<Arc<SplitPool>>,
    reader: usize,
    /// Tells that the others have read on.
    progress: Option<watch::Receiver<()>>,
    /// Since when there has been nothing to read of a table to which more is added.
    nothing_since: Option<Instant>,
    /// The latest barrier that it has passed.
    epoch: Epoch,
    prepare: Chain,
    watermark: Option<WatermarkSpec>,
    idle_timeout: Option<Duration>,
    /// How long splits stay open after their last row.
    stays_open: Option<Duration>,
    limit: Option<u64>,
    emitted_watermark: Watermark,
    said_idle: bool,
    /// The malformed rows that were skipped in pieces that have ended.
    skipped_rows: u64,
    /// The split that is being read, and the read; without one a piece is being cut.
    reading: Option<(Option<usize>, BoxFuture<'static, Result<Found>>)>,
    /// Since when nobody has asked for what comes next.
    unasked_since: Option<Instant>,
}

/// What came first.
enum Waited {
    /// The read of a split, or of none, is done.
    Read(Option<usize>, Result<Found>),
    /// There may be more splits, or time may be further.
    Looked,
    /// The time.
    InVain,
}

enum Found {
    Read(Box<dyn SplitReader>, Read),
    /// There may be a piece to take.
    Piece,
}

/// Reads on, opening the split where that has not been done.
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

/// A driver that is asked for what comes next, until this is dropped.
struct Asked<'a>(&'a mut SourceDriver);

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        self.0.unasked_since = Some(self.0.clock.instant());
    }
}

impl SourceDriver {
    pub(crate) fn new(
        source: SourceRef,
        clock: ClockRef,
        splits: TaskSplits,
        prepare: Chain,
        spec: &crate::graph::SourceSpec,
        idle_timeout: Option<Duration>,
    ) -> Self {
        let (splits, pool, reader) = match splits {
            TaskSplits::Own(splits) => (splits, None, 0),
            TaskSplits::Shared(pool, reader) => (Vec::new(), Some(pool), reader),
        };
        Self {
            source,
            clock,
            metrics: Arc::default(),
            splits: splits.into_iter().map(OpenSplit::new).collect(),
            progress: pool.as_ref().map(|pool| pool.progress()),
            nothing_since: None,
            pool,
            reader,
            epoch: Epoch::default(),
            prepare,
            watermark: spec.watermark.clone(),
            idle_timeout,
            stays_open: None,
            limit: spec.limit,
            emitted_watermark: Watermark::MIN,
            said_idle: false,
            skipped_rows: 0,
            reading: None,
            unasked_since: None,
        }
    }

    /// Makes splits stay open for a while after their last row.
    pub(crate) fn staying_open(self, stays_open: Option<Duration>) -> Self {
        Self { stays_open, ..self }
    }

    /// Publishes the splits that determine the watermark in these metrics.
    pub(crate) fn reporting_to(self, metrics: Arc<TaskMetrics>) -> Self {
        Self { metrics, ..self }
    }

    /// Returns what comes next. Dropping the future before it is done loses nothing: a read that
    /// is under way is kept and gone on with.
    ///
    /// # Errors
    /// What the connector or a computed column fails with.
    pub(crate) async fn next(&mut self) -> Result<SourceEvent> {
        if let Some(since) = self.unasked_since.take()
            && let Some((Some(index), _)) = &self.reading
        {
            // The read may have become ready in the meantime, or would have with more polls.
            let unasked = self.clock.instant().since(since);
            self.splits.update(*index, |split| split.forget(unasked));
        }
        Asked(self).0.go_on().await
    }

    async fn go_on(&mut self) -> Result<SourceEvent> {
        loop {
            let now = self.clock.instant();
            while let Some(&(due, index)) = self.splits.index().waiting.first()
                && due <= now
            {
                self.splits.update(index, OpenSplit::wake);
            }
            self.ask(now)?;
            if self.splits.index().by_watermark.is_empty() && self.has_ended() {
                self.metrics.lock_watermark_splits().held_by = None;
                return Ok(SourceEvent::Ended);
            }
            let mut waited = self.wait_until(None).await;
            if matches!(waited, Waited::InVain) {
                // Only now, when the read has just been found without rows.
                if let Some(event) = self.news() {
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

    /// Begins a read unless one is under way.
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
            Taken::Piece(piece) => Some(self.splits.push(OpenSplit::of_piece(piece))),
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

    /// Takes a piece of a shared split where that comes before the subtask's own split `own`.
    fn take_piece(&self, own: Option<usize>) -> Result<Taken> {
        let Some(pool) = &self.pool else { return Ok(Taken::Nothing) };
        if self.splits.index().ready_by_time.len() >= pool.pieces_max() {
            return Ok(Taken::Nothing);
        }
        let own = own.and_then(|index| self.splits.get(index));
        pool.take(self.reader, self.epoch, own.map(|split| split.state.watermark))
    }

    /// Tells whether nothing is left of shared splits.
    fn has_ended(&self) -> bool {
        self.pool.as_ref().is_none_or(|pool| pool.has_ended())
    }

    /// Waits for the read that is under way and for splits that are added, but not beyond a time,
    /// without which not at all.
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
            // First, or splits that always have rows would hide those that are added.
            () = look => return Waited::Looked,
            () = progress => return Waited::Looked,
            found = read => found,
            () = time => return Waited::InVain,
        };
        self.reading = None;
        Waited::Read(index, found)
    }

    /// Returns when something follows from the time alone: a split may be read or becomes idle.
    fn next_look(&self, now: Instant) -> Instant {
        let waiting = &self.splits.index().waiting;
        let reading = self.reading.as_ref().map(|(index, _)| *index);
        let ready = waiting.first().map(|(due, _)| *due).filter(|_| reading.is_none());
        // A split that is neither waiting nor being read cannot become idle.
        let silent = waiting.iter().map(|(_, index)| *index).chain(reading.flatten());
        let silent = self.idle_timeout.map(|_| silent).into_iter().flatten();
        let idle = silent.filter_map(|index| self.idle_at(index, now));
        let idle = idle.chain(self.without_until()).filter(|due| *due > now);
        idle.chain(ready).min().unwrap_or(Instant::MAX)
    }

    fn take(&mut self, index: Option<usize>, found: Found) -> Result<Option<SourceEvent>> {
        let (Some(index), Found::Read(reader, read)) = (index, found) else { return Ok(None) };
        self.splits.update(index, |split| {
            split.reader_bytes = reader.memory_bytes();
            split.reader = Some(reader);
        });
        match read {
            Read::Rows(rows) => return self.take_rows(index, rows).map(Some),
            Read::NotBefore(time) => {
                self.splits.update(index, |split| split.found_none_before(time));
            }
            Read::End => {
                let skipped = self.skipped_rows();
                self.end(index);
                if self.skipped_rows() > skipped {
                    // Nothing more may come, and they are to be counted.
                    let watermark = self.risen_watermark();
                    return Ok(Some(SourceEvent::NoRows { watermark, idle: false }));
                }
            }
        }
        Ok(None)
    }

    /// Ends a split whose reader has, or lets it stay open for a while. A piece is forgotten, but
    /// that with which its split ends stands for the whole.
    fn end(&mut self, index: usize) {
        let now = self.clock.instant();
        let end = |split: &mut OpenSplit| {
            let piece = self.pool.as_ref().zip(split.piece_of.take());
            let ended = piece.map(|(pool, key)| pool.end_piece(key));
            split.state.watermark = ended.flatten().unwrap_or(split.state.watermark);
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

    /// Returns what follows from splits that have ended or become idle.
    fn news(&mut self) -> Option<SourceEvent> {
        let watermark = self.risen_watermark();
        let is_idle = self.is_all_idle(self.clock.instant());
        let idle = is_idle && !std::mem::replace(&mut self.said_idle, is_idle);
        (idle || watermark.is_some()).then_some(SourceEvent::NoRows { watermark, idle })
    }

    /// Returns the watermark over all splits where it has risen since it was last asked for:
    /// the least over those that have not ended and are not idle.
    pub(crate) fn risen_watermark(&mut self) -> Option<Watermark> {
        self.watermark.as_ref()?;
        let held = self.lowest_split();
        let (watermark, id) = match &held {
            Some((watermark, id)) => (*watermark, Some(id.clone())),
            None => self
                .pool
                .as_ref()
                .and_then(|pool| pool.reached())
                .unwrap_or((TimestampMs::MIN, None)),
        };
        let named = |(watermark, id): (TimestampMs, Arc<str>)| SplitWatermark {
            split: self.source.split_name(&id),
            watermark,
        };
        let mut splits = self.metrics.lock_watermark_splits();
        splits.held_by = held.map(named);
        if Watermark(watermark) <= self.emitted_watermark {
            return None;
        }
        splits.advanced_by = id.map(|id| named((watermark, id)));
        self.emitted_watermark = Watermark(watermark);
        Some(self.emitted_watermark)
    }

    /// Returns the watermark and the id of the split that holds the watermark back.
    fn lowest_split(&self) -> Option<(TimestampMs, Arc<str>)> {
        let now = self.clock.instant();
        let mut open = self.splits.index().by_watermark.iter();
        let own = open.find(|(_, index)| !self.is_idle(*index, now));
        let own = own.and_then(|(_, index)| self.splits.get(*index));
        let own = own.map(|split| (split.state.watermark, split.state.split.id.as_str().into()));
        own.into_iter().chain(self.pool.as_ref().and_then(|pool| pool.watermark())).min()
    }

    /// Tells whether no split holds the watermark back, though some have not ended.
    fn is_all_idle(&self, now: Instant) -> bool {
        let mut open = self.splits.index().by_watermark.iter().map(|(_, index)| *index);
        match &self.pool {
            Some(pool) if pool.is_idle() => {
                self.without_until().is_some_and(|since| since <= now)
                    && open.all(|index| self.is_idle(index, now))
            }
            Some(pool) if !pool.has_ended() => false,
            _ => open.clone().next().is_some() && open.all(|index| self.is_idle(index, now)),
        }
    }

    /// Returns when a table to which nothing is added counts as idle, or since when it does.
    fn without_until(&self) -> Option<Instant> {
        let timeout = self.idle_timeout?;
        Some(self.nothing_since? + timeout)
    }

    fn is_idle(&self, index: usize, now: Instant) -> bool {
        self.idle_at(index, now).is_some_and(|since| since <= now)
    }

    fn idle_at(&self, index: usize, now: Instant) -> Option<Instant> {
        let is_being_read = matches!(&self.reading, Some((reading, _)) if *reading == Some(index));
        // What is only slow to be read is there.
        let is_being_read = is_being_read && self.source.waits();
        let split = self.splits.get(index).filter(|split| !split.state.finished);
        split?.idle_at(self.idle_timeout?, is_being_read, now)
    }

    /// Passes a barrier. Returns the positions of the splits, and of what nobody has taken of shared
    /// ones if no other subtask has.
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
        self.splits.index().skipped_rows + self.skipped_rows
    }

    fn choose(&self) -> Option<usize> {
        let splits = self.splits.index();
        if self.watermark.is_some() {
            splits.ready_by_watermark.first().map(|(_, index)| *index)
        } else {
            // Without a watermark one after the other, so that few files are open at a time;
            // paced splits take turns by their own deadlines.
            splits.ready_by_time.first().map(|(_, index)| *index)
        }
    }

    fn take_rows(&mut self, index: usize, rows: RecordBatch) -> Result<SourceEvent> {
        let (now, count) = (self.clock.now_ms(), rows.num_rows() as u64);
        self.said_idle = false;
        let batch = self.prepare.run(Step::Rows(0, Batch::insert(rows)), now)?.pop();
        let advance = |split: &mut OpenSplit| {
            split.note_position();
            split.found_rows();
            split.rows += count;
            if let Some(known) = split.reader.as_ref().and_then(|reader| reader.watermark()) {
                split.state.watermark = split.state.watermark.max(known);
            } else if let (Some(spec), Some(batch)) = (&self.watermark, &batch) {
                let watermark = batch_watermark(spec, batch.rows())?;
                split.state.watermark = split.state.watermark.max(watermark);
                if let (Some(pool), Some(key)) = (&self.pool, split.piece_of) {
                    pool.rise(key, watermark);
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

impl SplitState {
    /// Makes the state of a split that has not been read yet.
    #[must_use]
    pub fn unread(split: Split) -> Self {
        Self { split, watermark: TimestampMs::MIN, finished: false }
    }
}

#[cfg(test)]
mod tests;
