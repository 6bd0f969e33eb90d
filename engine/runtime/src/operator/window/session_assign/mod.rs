//! `SessionAssign`: session windows over an append-only stream.

mod earlier;
mod row_buffer;
mod updates;

use std::collections::VecDeque;

use arrow::array::{Array, ArrayRef, Int8Array, RecordBatch};
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{OperatorNode, SessionAssignSpec, WindowUpdates};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result, work};

use self::earlier::EarlierSessions;
use self::row_buffer::{RowBuffer, RowRef};
use self::updates::Updates;
use super::session_keys::SessionKeys;
use super::slicing::{Span, window_columns};
use crate::operator::late_rows::report_late_rows;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::memory::pages::Pages;
use crate::state::memory::timers::Timers;
use crate::state::table::watermarks::KeyGroupWatermarks;
use crate::state::{Counts, EventTimeStatus, SpillLayout, StateReader, StateWriter};

/// No session.
pub(super) const NONE: u32 = u32::MAX;
/// How many sessions are examined to find the one that ends next.
const SAMPLED_SESSIONS: usize = 32;

/// Buffers the rows of each key until the watermark closes their session, and emits them with its
/// start and end.
///
/// A row merges the open sessions of its key that are within the gap. It is late if it would join a
/// session that has fired, or if it joins none and its own would already be closed. A session
/// closes when the watermark reaches its end, not a millisecond earlier like other windows, because
/// a row at exactly its end still belongs to it.
///
/// State: the rows in [`RowBuffer`], the [`SessionKeys`] and [`KeyGroupWatermarks`]. Open sessions
/// are rebuilt from the rows on restore.
pub(crate) struct SessionAssign {
    spec: SessionAssignSpec,
    output: SchemaRef,
    keys: SessionKeys,
    sessions: Pages<Session>,
    free: Vec<u32>,
    /// The open sessions by key and start, except the latest of each key. That one is in `keys`,
    /// because most rows belong to it.
    earlier: EarlierSessions,
    /// How many sessions have been opened.
    opened: u64,
    /// One timer per session. The session may have grown by the time it fires.
    due: Timers,
    /// The rows that have yet to be emitted or released.
    queue: VecDeque<Run>,
    /// Present if sessions are emitted before they close.
    updates: Option<Updates>,
    rows: RowBuffer,
    watermarks: KeyGroupWatermarks,
    late_rows: u64,
    untimed_rows: u64,
    key_group_count: u16,
}

#[derive(Debug, Clone, Copy)]
struct Session {
    group: u32,
    window: Span,
    /// The first and last row of its linked list.
    rows: (RowRef, RowRef),
    /// How many sessions were opened before it.
    sequence: u64,
    /// Whether it has closed, or was merged into another session.
    is_gone: bool,
    /// Whether it is listed among the changed sessions of [`Updates`].
    is_changed: bool,
}

/// The rows that a session had at one moment. Later rows are only ever linked after them.
struct Run {
    window: Span,
    /// The next row and the last.
    rows: (RowRef, RowRef),
    /// 1 emits the rows, -1 retracts them, and 0 does neither.
    weight: i8,
    releases: bool,
}

impl SessionAssign {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if the gap is not positive or rows cannot be partitioned by the keys.
    pub(crate) fn new(
        spec: &SessionAssignSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        if spec.gap_ms <= 0 {
            return Err(Error::Invalid(format!(
                "the gap of a session must be positive, not {} ms",
                spec.gap_ms
            )));
        }
        let input = &node.inputs[0];
        let keys: Vec<_> = spec.keys.iter().map(|key| input.fields()[*key].clone()).collect();
        Ok(Self {
            spec: spec.clone(),
            output: node.output.clone(),
            keys: SessionKeys::new(&keys, spec.gap_ms, context.key_group_count)?,
            sessions: Pages::default(),
            free: Vec::new(),
            earlier: EarlierSessions::default(),
            opened: 0,
            due: Timers::default(),
            queue: VecDeque::new(),
            updates: None,
            rows: RowBuffer::new(input.clone(), spec.keys.clone()),
            watermarks: KeyGroupWatermarks::of_windows(
                context.key_groups.clone(),
                context.key_group_count,
            ),
            late_rows: 0,
            untimed_rows: 0,
            key_group_count: context.key_group_count,
        })
    }

    /// Adds rows to their sessions, and returns the indices of the late ones. Restored rows were
    /// accepted before, so they are never late.
    fn add(&mut self, rows: &RecordBatch, is_restored: bool) -> Result<Vec<u32>> {
        let times = milliseconds(rows.column(self.spec.time))?;
        let keys: Vec<ArrayRef> =
            self.spec.keys.iter().map(|key| rows.column(*key).clone()).collect();
        let mut hashes = Vec::new();
        hash_columns(&keys, &mut hashes)?;
        let ids = self.keys.intern(rows.num_rows(), &keys, &hashes)?;
        let (batch, mut late) = (self.rows.push(rows), Vec::new());
        for (row, id) in ids.iter().enumerate() {
            if times.is_null(row) {
                self.untimed_rows += 1;
                continue;
            }
            let start = times.value(row);
            let window = Span { end: start.saturating_add(self.spec.gap_ms), start };
            let hash = hashes.get(row).copied().unwrap_or(0);
            let has_fired = !is_restored
                && (self.keys.has_fired(*id, hash, start)
                    || self.watermarks.bars(start, window.end));
            let is_over = !is_restored && window.end <= self.watermarks.for_hash(hash);
            let place = RowRef { batch, row: row as u32 };
            if self.updates.is_some() && !has_fired && !is_restored {
                self.retract_touched(*id, window);
            }
            if !has_fired && self.join_session(*id, window, place, is_over) {
                self.rows.hold(place);
                if self.updates.is_some() {
                    self.note_joined(*id, window, is_restored);
                }
            } else {
                self.late_rows += 1;
                late.push(row as u32);
            }
        }
        self.rows.seal(batch);
        self.keys.free_unused(&ids);
        Ok(late)
    }

    /// Adds a row to the sessions that it touches, merging them, or to a new session unless that
    /// `is_over`. Returns whether the row was accepted.
    fn join_session(&mut self, group: u32, window: Span, place: RowRef, is_over: bool) -> bool {
        let Some(last) = self.last_touched(group, window) else {
            if !is_over {
                self.open(group, window, place);
            }
            return !is_over;
        };
        if self.sessions[last as usize].window.start <= window.start {
            self.extend(last, window, (place, place));
            return true;
        }
        // The start changes. A session is at least a gap long, so the row touches one more at most.
        self.unlist(last);
        let (mut joined, mut other) = (last, None);
        if let Some(before) = self.last_touched(group, window) {
            self.unlist(before);
            let sequence = |number: u32| self.sessions[number as usize].sequence;
            // The rows of the newer session come first.
            let is_newer = sequence(before) > sequence(last);
            (joined, other) = if is_newer { (before, Some(last)) } else { (last, Some(before)) };
        }
        self.extend(joined, window, (place, place));
        if let Some(other) = other {
            let other = &mut self.sessions[other as usize];
            other.is_gone = true;
            let Session { window, rows, .. } = *other;
            self.extend(joined, window, rows);
        }
        self.list(joined);
        true
    }

    /// Returns the last open session of a key that overlaps or adjoins `window`.
    #[inline]
    fn last_touched(&self, group: u32, window: Span) -> Option<u32> {
        work::count(1);
        let mut number = Some(self.keys.latest[group as usize]).filter(|it| *it != NONE)?;
        if self.sessions[number as usize].window.start > window.end {
            number = self.earlier.last_until(group, window.end)?.1;
        }
        (window.start <= self.sessions[number as usize].window.end).then_some(number)
    }

    /// Appends linked rows to a session and widens it to cover their window.
    #[inline]
    fn extend(&mut self, number: u32, window: Span, (first, last): (RowRef, RowRef)) {
        let session = &mut self.sessions[number as usize];
        self.rows.link(session.rows.1, first);
        session.rows.1 = last;
        session.window.start = session.window.start.min(window.start);
        session.window.end = session.window.end.max(window.end);
    }

    fn open(&mut self, group: u32, window: Span, place: RowRef) {
        let sequence = self.opened;
        self.opened += 1;
        let session = Session {
            group,
            window,
            rows: (place, place),
            sequence,
            is_gone: false,
            is_changed: false,
        };
        let number = self.free.pop().unwrap_or(self.sessions.len() as u32);
        if number as usize == self.sessions.len() {
            self.sessions.push(session);
        } else {
            self.sessions[number as usize] = session;
        }
        self.list(number);
        self.due.set(window.end, number);
    }

    /// Adds a session to the open sessions of its key.
    fn list(&mut self, mut number: u32) {
        work::count(1);
        let start = |number: u32| self.sessions[number as usize].window.start;
        let group = self.sessions[number as usize].group;
        let latest = &mut self.keys.latest[group as usize];
        if *latest == NONE || start(*latest) < start(number) {
            std::mem::swap(latest, &mut number);
        }
        if number != NONE {
            self.earlier.insert(group, start(number), number);
        }
    }

    /// Removes a session from the open sessions of its key.
    fn unlist(&mut self, number: u32) {
        work::count(1);
        let Session { group, window, .. } = self.sessions[number as usize];
        let latest = &mut self.keys.latest[group as usize];
        if *latest == number {
            let before = self.earlier.last_until(group, window.start);
            *latest =
                before.and_then(|(start, _)| self.earlier.remove(group, start)).unwrap_or(NONE);
        } else {
            self.earlier.remove(group, window.start);
        }
    }

    /// Closes the sessions that are over.
    fn close(&mut self, passed: TimestampMs) {
        let mut closed = Vec::new();
        for number in self.due.take_due(passed) {
            let session = self.sessions[number as usize];
            if !session.is_gone && session.window.end > passed {
                self.due.set(session.window.end, number);
                continue;
            }
            self.free.push(number);
            if session.is_gone {
                continue;
            }
            closed.push((session.window, session.rows));
            self.sessions[number as usize].is_gone = true;
            self.unlist(number);
            self.keys.fire(session.group, session.window.end);
        }
        self.keys.forget(passed);
        closed.sort_by_key(|(window, _)| *window);
        let weight = i8::from(self.updates.is_none());
        for (window, rows) in closed {
            self.watermarks.note_fired(window.start, window.end);
            self.queue.push_back(Run { window, rows, weight, releases: true });
        }
    }

    /// Makes the keys ignore the sessions that lie beyond a reset watermark. Their times are barred instead.
    fn limit_fired_ends(&mut self) {
        self.keys.valid_until =
            if self.watermarks.is_reset() { self.watermarks.maximum() } else { TimestampMs::MAX };
    }

    fn with_windows(&mut self, places: &[RowRef], windows: &[Span]) -> Result<RecordBatch> {
        let mut columns = self.rows.gather(places)?.columns().to_vec();
        columns.extend(window_columns(windows, self.output.fields()));
        RecordBatch::try_new(self.output.clone(), columns)
            .map_err(|error| Error::compute("append the sessions of rows", error))
    }
}

impl Operator for SessionAssign {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let (rows, weights) = batch.into_parts();
        if weights.is_some_and(|weights| weights.values().contains(&-1)) {
            return Err(Error::Internal("SessionAssign does not accept retractions".to_owned()));
        }
        let late = self.add(&rows, false)?;
        report_late_rows(&rows, late, out)
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        let watermark = Watermark(self.fire_updates(watermark.0));
        self.watermarks.advance(watermark.0);
        self.limit_fired_ends();
        self.queue_changes();
        self.close(self.watermarks.minimum());
        self.resume(out)?;
        // A future session's rows have the time end - 1 ms, which can equal the current watermark.
        Ok(if watermark == Watermark::MAX {
            watermark
        } else {
            Watermark(watermark.0.saturating_sub(1))
        })
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        self.queue_changes();
        self.resume(out)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let mut places = Vec::new();
        let mut windows = Vec::new();
        let mut weights = Vec::new();
        let mut released = Vec::new();
        while places.len().max(released.len()) < TARGET_BATCH_ROWS
            && let Some(run) = self.queue.front_mut()
        {
            let (place, last) = run.rows;
            if run.weight != 0 {
                places.push(place);
                windows.push(run.window);
                weights.push(run.weight);
            }
            if run.releases {
                released.push(place);
            }
            match (place != last).then(|| self.rows.next(place)).flatten() {
                Some(next) => run.rows.0 = next,
                None => drop(self.queue.pop_front()),
            }
        }
        if !self.queue.is_empty() {
            out.pause();
        }
        if !places.is_empty() {
            let rows = self.with_windows(&places, &windows)?;
            out.push(match self.updates {
                Some(_) => Batch::changes(rows, Int8Array::from(weights))?,
                None => Batch::insert(rows),
            })?;
        }
        self.rows.release(&released);
        Ok(())
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.rows.write(self.key_group_count, writer)?;
        self.keys.write(writer)?;
        self.watermarks.write(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.watermarks.restore(state)?;
        self.limit_fired_ends();
        self.keys.restore(state)?;
        for rows in self.rows.read(state)? {
            self.add(&rows, true)?;
        }
        Ok(())
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        let SessionAssignSpec { time, gap_ms, .. } = self.spec;
        let policy =
            self.updates.as_ref().map_or(WindowUpdates::OF_INPUT, |updates| updates.policy);
        let rows = self.rows.layout().due_by(move |rows, passed| {
            let due = |time: TimestampMs| policy.next_due(time.saturating_add(gap_ms), passed);
            Ok(milliseconds(rows.column(time))?.iter().map(|time| time.map(due)).collect())
        });
        let tables = vec![rows, self.keys.layout(self.spec.keys.len(), policy.lateness_ms)];
        SpillLayout::new(std::slice::from_ref(&self.spec.keys), tables)
    }

    fn memory_bytes(&self) -> usize {
        self.keys.memory_bytes()
            + self.sessions.memory_bytes()
            + self.earlier.memory_bytes()
            + self.due.memory_bytes()
            + self.updates.as_ref().map_or(0, Updates::memory_bytes)
            + self.rows.memory_bytes()
    }

    fn event_time(&self) -> EventTimeStatus {
        // A timer may be earlier than the end of its session, so it does not tell which session is next.
        let ends = self
            .due
            .ids()
            .map(|number| &self.sessions[number as usize])
            .filter(|session| !session.is_gone)
            .map(|session| session.window.end);
        let next_window_end = ends.take(SAMPLED_SESSIONS).min().filter(|_| self.updates.is_none());
        EventTimeStatus { late_rows: self.late_rows, partly_late_rows: 0, next_window_end }
    }

    fn counts(&self) -> Counts {
        Counts { late_rows: self.late_rows, untimed_rows: self.untimed_rows, ..Counts::default() }
    }
}

#[cfg(test)]
mod tests;
