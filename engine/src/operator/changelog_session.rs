//! Sessions of rows that come and go.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, RecordBatch, StringViewArray, TimestampMillisecondArray, UInt32Array,
};
use arrow::compute::{max, take_record_batch};
use arrow::datatypes::SchemaRef;

use super::ordered_groups::{Order, OrderedGroups};
use super::passed::Passed;
use super::session_assign::keys::SessionKeys;
use super::window::{Span, milliseconds, window_columns};
use super::{Operator, OperatorContext, Output};
use crate::batch::{Batch, TARGET_BATCH_ROWS};
use crate::graph::{ChangelogSessionSpec, OperatorNode, SortKey};
use crate::hash::hash_columns;
use crate::row_kind::RowKind;
use crate::state::pages::{Pages, Place};
use crate::state::timers::Timers;
use crate::state::{Counts, StateReader, StateWriter};
use crate::time::{TimestampMs, Watermark};
use crate::{Error, Result};

/// Keeps the rows that stand of each key in the order of time, and emits those of a session once the watermark has
/// reached its end. A change is late only where it would be of a session that has fired.
///
/// A row that goes may cut off a session whose end has long passed. That fires with the next watermark, so the end of a
/// session says nothing of the watermark: each row is told the time at which its session has fired as well.
///
/// A watermark may come between the two lines of an update. So a row that a -U takes back leaves a placeholder, which
/// keeps sessions together and is never emitted, until the key's next +U. That may go to another key or be filtered
/// out: it is given up once the watermark is a gap beyond all rows that had come.
pub(super) struct ChangelogSession {
    spec: ChangelogSessionSpec,
    output: SchemaRef,
    rows: OrderedGroups,
    /// Where the last session of each key ended. Its ids are not those of `rows`.
    keys: SessionKeys,
    outlooks: Pages<Outlook>,
    /// Groups by when they are due, or by earlier times.
    due: Timers,
    /// The latest time of any row.
    latest: TimestampMs,
    passed: Passed,
    counts: Counts,
}

/// What is known of a group without a look at its rows.
#[derive(Clone, Copy)]
struct Outlook {
    /// Where its first session begins, and ends at the earliest.
    first: Span,
    /// Until when its placeholders count.
    awaits_until: Option<TimestampMs>,
}

impl Outlook {
    const EMPTY: Self =
        Self { first: Span { start: TimestampMs::MAX, end: TimestampMs::MAX }, awaits_until: None };

    fn due_at(self) -> TimestampMs {
        self.awaits_until.map_or(self.first.end, |until| until.min(self.first.end))
    }
}

/// The rows of some groups, each group's in their order.
#[derive(Default)]
struct Listed {
    ids: Vec<u32>,
    places: Vec<Place>,
    copies: Vec<i32>,
}

impl ChangelogSession {
    /// Makes the operator.
    ///
    /// # Errors
    /// `Invalid` where rows cannot be ordered, or divided by the keys.
    pub(super) fn new(
        spec: &ChangelogSessionSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let (input, sessions) = (&node.inputs[0], &spec.sessions);
        let by = [SortKey { column: sessions.time, descending: false, nulls_first: false }];
        let order = Order { keys: &sessions.keys, by: &by, has_peers: false };
        let keys: Vec<_> = sessions.keys.iter().map(|key| input.fields()[*key].clone()).collect();
        Ok(Self {
            spec: spec.clone(),
            output: node.output.clone(),
            rows: OrderedGroups::new(&order, input, context, false)?,
            keys: SessionKeys::new(&keys, sessions.gap_ms, context.key_group_count)?,
            outlooks: Pages::default(),
            due: Timers::default(),
            latest: TimestampMs::MIN,
            passed: Passed::new(context),
            counts: Counts::default(),
        })
    }

    /// Returns the ids that `keys` has for rows, and their hashes.
    fn keys_of(&mut self, rows: &RecordBatch) -> Result<(Vec<u32>, Vec<u64>)> {
        let keys: Vec<_> =
            self.spec.sessions.keys.iter().map(|it| rows.column(*it).clone()).collect();
        let mut hashes = Vec::new();
        hash_columns(&keys, &mut hashes)?;
        let ids = self.keys.intern(rows.num_rows(), &keys, &hashes)?;
        hashes.resize(ids.len(), 0);
        Ok((ids, hashes))
    }

    /// Notes that a session of a group may be over at a time.
    fn may_end(&mut self, id: u32, time: TimestampMs) {
        let end = &mut self.outlooks[id as usize].first.end;
        if time < *end {
            *end = time;
            self.due.set(time, id);
        }
    }

    /// Notes that a group has got a row.
    fn has_got(&mut self, id: u32, time: TimestampMs) {
        let end = time.saturating_add(self.spec.sessions.gap_ms);
        let first = &mut self.outlooks[id as usize].first;
        let start = first.start;
        first.start = start.min(time);
        if end < start {
            self.may_end(id, end);
        } else if time <= first.end {
            first.end = first.end.max(end);
        }
    }

    /// Returns the groups to look at: in the end also those that have nothing but retractions.
    fn take_due(&mut self, passed: TimestampMs) -> Vec<u32> {
        let mut due = self.due.take_due(passed);
        if passed == TimestampMs::MAX {
            due.extend(0..self.outlooks.len() as u32);
        }
        due.sort_unstable();
        due.dedup();
        due.retain(|id| {
            let outlook = &mut self.outlooks[*id as usize];
            let is_due = outlook.due_at() <= passed;
            if is_due {
                outlook.first = Outlook::EMPTY.first;
                outlook.awaits_until.take_if(|until| *until <= passed);
            }
            if outlook.due_at() < TimestampMs::MAX {
                self.due.set(outlook.due_at(), *id);
            }
            is_due
        });
        due
    }

    /// Returns lines as rows of one kind: a row and its retraction differ in nothing else.
    fn as_kind(&self, lines: &RecordBatch, kind: RowKind) -> Result<RecordBatch> {
        let kinds = std::iter::repeat_n(kind.symbol(), lines.num_rows());
        let mut columns = lines.columns().to_vec();
        columns[self.spec.kind] = Arc::new(StringViewArray::from_iter_values(kinds));
        RecordBatch::try_new(lines.schema(), columns)
            .map_err(|error| Error::compute("make rows of changes", error))
    }

    fn kinds(&self, lines: &RecordBatch) -> Result<Vec<RowKind>> {
        let kinds = lines.column(self.spec.kind).as_string_view_opt();
        let kinds =
            kinds.ok_or_else(|| Error::Internal("kinds of changes are no texts".to_owned()))?;
        kinds
            .iter()
            .map(RowKind::of)
            .collect::<Result<_, _>>()
            .map_err(|error| Error::compute("read a change", error))
    }

    /// Keeps placeholders for these lines.
    fn hold_places(
        &mut self,
        lines: &RecordBatch,
        (befores, latest): (Vec<u32>, Vec<TimestampMs>),
        now: TimestampMs,
    ) -> Result<()> {
        let lines = take_record_batch(lines, &UInt32Array::from(befores))
            .map_err(|error| Error::compute("pick the first lines of updates", error))?;
        let times = milliseconds(lines.column(self.spec.sessions.time))?;
        let ids = self.rows.find(&self.as_kind(&lines, RowKind::UpdateBefore)?, now)?;
        for (row, id) in ids.into_iter().enumerate() {
            self.rows.add(id, row, 1);
            self.await_update(id, times.value(row), latest[row]);
        }
        Ok(())
    }

    /// Notes that a group has got a placeholder.
    fn await_update(&mut self, id: u32, time: TimestampMs, latest: TimestampMs) {
        let until = latest.max(self.passed.for_some()).saturating_add(self.spec.sessions.gap_ms);
        self.outlooks[id as usize].awaits_until = Some(until);
        self.may_end(id, time);
    }

    /// Calls `take` with the rows of groups, about a batch of them at a time.
    fn each_listed(
        &mut self,
        ids: &[u32],
        mut take: impl FnMut(&mut Self, &Listed, RecordBatch) -> Result<()>,
    ) -> Result<()> {
        let mut listed = Listed::default();
        for (index, id) in ids.iter().enumerate() {
            self.rows.group(*id).visit(|row| {
                listed.ids.push(*id);
                listed.places.push(row.place);
                listed.copies.push(row.copies);
                true
            });
            let is_last = index + 1 == ids.len() && !listed.ids.is_empty();
            if is_last || listed.ids.len() >= TARGET_BATCH_ROWS {
                let rows = self.rows.decode(&listed.ids, &listed.places)?;
                take(self, &std::mem::take(&mut listed), rows)?;
            }
        }
        Ok(())
    }

    /// Drops the sessions that are over by `passed`, and returns their rows with their bounds.
    fn close(
        &mut self,
        listed: &Listed,
        rows: &RecordBatch,
        passed: TimestampMs,
    ) -> Result<(Vec<u32>, Vec<Span>)> {
        let times = milliseconds(rows.column(self.spec.sessions.time))?;
        let ((keys, _), kinds) = (self.keys_of(rows)?, self.kinds(rows)?);
        self.rows.find(rows, passed)?;
        let gap_ms = self.spec.sessions.gap_ms;
        let end_of = |row: usize| times.value(row).saturating_add(gap_ms);
        let is_near = |one: &usize, next: &usize| times.value(*next) <= end_of(*one);
        let span = |rows: &[usize]| Span {
            start: times.value(rows[0]),
            end: end_of(rows[rows.len() - 1]),
        };
        let is_placeholder = |row: &usize| kinds[*row] == RowKind::UpdateBefore;
        let (mut fired, mut windows, mut first) = (Vec::new(), Vec::new(), 0);
        for group in listed.ids.chunk_by(|one, next| one == next) {
            let (id, key, own) = (group[0], keys[first], first..first + group.len());
            first = own.end;
            let awaits = self.outlooks[id as usize].awaits_until.is_some();
            let counts = |row: &usize| listed.copies[*row] > 0 && (awaits || !is_placeholder(row));
            let mut over: Vec<usize> = own.clone().filter(counts).collect();
            let open = over.chunk_by(is_near).map(span).find(|it| it.end > passed);
            if let Some(open) = open {
                self.outlooks[id as usize].first = open;
                self.due.set(open.end, id);
            }
            let is_over = |row: &usize| open.is_none_or(|open| times.value(*row) < open.start);
            over.retain(|row| is_over(row) && !is_placeholder(row));
            // A retraction waits for its row as long as that would not be late.
            let mut settled = if passed == TimestampMs::MAX { passed } else { TimestampMs::MIN };
            for session in over.chunk_by(is_near) {
                let copies =
                    |row: &usize| std::iter::repeat_n(*row as u32, listed.copies[*row] as usize);
                fired.extend(session.iter().flat_map(copies));
                windows.resize(fired.len(), span(session));
                self.keys.fire(key, span(session).end);
                settled = settled.max(span(session).end);
            }
            let goes = |row: &usize| {
                times.value(*row) <= settled || is_placeholder(row) && (!awaits || is_over(row))
            };
            for row in own.filter(goes) {
                self.counts.unmatched_retractions +=
                    u64::from(listed.copies[row].min(0).unsigned_abs());
                self.rows.add(id, row, -listed.copies[row]);
            }
            self.keys.set_open(key, !self.rows.group(id).is_empty());
        }
        Ok((fired, windows))
    }

    fn emit(
        &self,
        rows: &RecordBatch,
        (fired, windows): (&[u32], &[Span]),
        fired_at: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let failed = |error| Error::compute("append the sessions of rows", error);
        let rows = take_record_batch(rows, &UInt32Array::from(fired.to_vec())).map_err(failed)?;
        let fired_at: ArrayRef =
            Arc::new(TimestampMillisecondArray::from_value(fired_at, fired.len()));
        let columns = [rows.columns(), &window_columns(windows), &[fired_at]].concat();
        out.push(Batch::insert(RecordBatch::try_new(self.output.clone(), columns).map_err(failed)?))
    }
}

impl Operator for ChangelogSession {
    fn accepts(&self, _port: usize) -> bool {
        true
    }

    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        _out: &mut Output,
    ) -> Result<()> {
        let lines = batch.rows();
        let times = milliseconds(lines.column(self.spec.sessions.time))?;
        let (kinds, rows) = (self.kinds(lines)?, self.as_kind(lines, RowKind::Insert)?);
        let (keys, hashes) = self.keys_of(&rows)?;
        let ids = self.rows.find(&rows, now)?;
        self.outlooks.grow(self.rows.bound(), || Outlook::EMPTY);
        let comes = |row: usize| kinds.get(row).is_some_and(|kind| kind.adds());
        // The last -U of each group that no +U has followed, with the latest time before it.
        let mut befores = BTreeMap::new();
        for (row, (&id, &key)) in ids.iter().zip(&keys).enumerate() {
            let time = times.value(row);
            if kinds[row] == RowKind::UpdateAfter {
                befores.remove(&id);
                if self.outlooks[id as usize].awaits_until.take().is_some() {
                    self.may_end(id, TimestampMs::MIN);
                }
            }
            if times.is_null(row) {
                self.counts.untimed_rows += 1;
            } else if self.keys.has_fired(key, hashes[row], time) {
                self.counts.late_rows += 1;
            } else if comes(row) {
                self.latest = self.latest.max(time);
                self.rows.add(id, row, 1);
                if self.rows.contains(id, row) {
                    self.has_got(id, time);
                }
            } else {
                self.rows.add(id, row, -1);
                if kinds[row] == RowKind::UpdateBefore {
                    befores.insert(id, (row as u32, self.latest));
                }
                let is_filled = |next| {
                    comes(next)
                        && ids[next] == id
                        && times.is_valid(next)
                        && times.value(next) == time
                };
                // The session that is cut off ends here at the earliest, unless the next line fills the place.
                if !is_filled(row + 1) {
                    self.may_end(id, time);
                }
            }
        }
        if !befores.is_empty() {
            self.hold_places(lines, befores.into_values().unzip(), now)?;
        }
        for (id, key) in ids.iter().zip(&keys) {
            let is_open = !self.rows.group(*id).is_empty();
            self.keys.set_open(*key, is_open);
            if !is_open {
                self.outlooks[*id as usize] = Outlook::EMPTY;
            }
        }
        self.keys.free_unused(&keys);
        self.rows.tidy(ids.into_iter());
        Ok(())
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        let earliest = self.passed.for_some().saturating_add(1);
        let fired_at = earliest.max(if watermark == Watermark::MAX { 0 } else { watermark.0 });
        self.passed.advance(watermark.0);
        let passed = self.passed.for_all();
        let due = self.take_due(passed);
        self.each_listed(&due, |this, listed, rows| {
            let (fired, windows) = this.close(listed, &rows, passed)?;
            let mut pieces = fired.chunks(TARGET_BATCH_ROWS).zip(windows.chunks(TARGET_BATCH_ROWS));
            pieces.try_for_each(|piece| this.emit(&rows, piece, fired_at, out))
        })?;
        self.rows.tidy(due.into_iter());
        self.keys.forget(passed);
        Ok(watermark)
    }

    fn processing_time(
        &mut self,
        _now: TimestampMs,
        _out: &mut Output,
    ) -> Result<Option<Watermark>> {
        Ok(None)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        None
    }

    fn end(&mut self, _port: usize, _out: &mut Output) -> Result<()> {
        Ok(())
    }

    fn flush(&mut self, _out: &mut Output) -> Result<()> {
        Ok(())
    }

    fn resume(&mut self, _out: &mut Output) -> Result<()> {
        Ok(())
    }

    fn is_satisfied(&self) -> bool {
        false
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.rows.write(writer)?;
        self.keys.write(writer)?;
        self.passed.write(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.passed.restore(state)?;
        self.keys.restore(state)?;
        let ids = self.rows.restore(state)?;
        self.outlooks.grow(self.rows.bound(), || Outlook::EMPTY);
        self.each_listed(&ids, |this, _, rows| {
            this.keys_of(&rows)?.0.into_iter().for_each(|key| this.keys.set_open(key, true));
            let latest = max(&milliseconds(rows.column(this.spec.sessions.time))?);
            this.latest = latest.map_or(this.latest, |time| time.max(this.latest));
            Ok(())
        })?;
        // Any group may have placeholders, and a session that is over.
        for id in ids {
            self.await_update(id, TimestampMs::MIN, self.latest);
        }
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes()
            + self.keys.memory_bytes()
            + self.outlooks.memory_bytes()
            + self.due.memory_bytes()
    }

    fn counts(&self) -> Counts {
        self.counts
    }
}

#[cfg(test)]
mod tests;
