//! Sessions of rows that come and go.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, Int64Array, RecordBatch, TimestampMillisecondArray, UInt32Array,
};
use arrow::compute::take_record_batch;
use arrow::datatypes::SchemaRef;

use super::ordered_groups::{Order, OrderedGroups};
use super::passed::Passed;
use super::session_assign::keys::SessionKeys;
use super::window::{Span, milliseconds, window_columns};
use super::window_slices::numbers;
use super::{Operator, OperatorContext, Output};
use crate::batch::{Batch, TARGET_BATCH_ROWS};
use crate::graph::{ChangelogSessionSpec, OperatorNode, SortKey};
use crate::hash::hash_columns;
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
pub(super) struct ChangelogSession {
    spec: ChangelogSessionSpec,
    output: SchemaRef,
    rows: OrderedGroups,
    /// Where the last session of each key ended. Its ids are not those of `rows`.
    keys: SessionKeys,
    /// When a session of each group may be over at the earliest, and the groups by these times.
    next_end: Pages<TimestampMs>,
    due: Timers,
    passed: Passed,
    counts: Counts,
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
            next_end: Pages::default(),
            due: Timers::default(),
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

    fn look_again(&mut self, id: u32, time: TimestampMs) {
        self.next_end.grow(self.rows.bound(), || TimestampMs::MAX);
        if time < self.next_end[id as usize] {
            self.next_end[id as usize] = time;
            self.due.set(time, id);
        }
    }

    /// Returns the groups to look at: in the end also those that have nothing but retractions.
    fn take_due(&mut self, passed: TimestampMs) -> Vec<u32> {
        let mut due = self.due.take_due(passed);
        if passed == TimestampMs::MAX {
            due.extend(0..self.next_end.len() as u32);
        }
        due.sort_unstable();
        due.dedup();
        due.retain(|id| self.next_end[*id as usize] <= passed);
        for id in &due {
            self.next_end[*id as usize] = TimestampMs::MAX;
        }
        due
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
        let (keys, _) = self.keys_of(rows)?;
        self.rows.find(rows, passed)?;
        let (mut fired, mut windows, mut first) = (Vec::new(), Vec::new(), 0);
        let gap_ms = self.spec.sessions.gap_ms;
        for group in listed.ids.chunk_by(|one, next| one == next) {
            let (id, key, own) = (group[0], keys[first], first..first + group.len());
            first = own.end;
            let standing: Vec<usize> = own.clone().filter(|row| listed.copies[*row] > 0).collect();
            let end_of = |row: usize| times.value(row).saturating_add(gap_ms);
            let mut settled = if passed == TimestampMs::MAX { passed } else { TimestampMs::MIN };
            for session in standing.chunk_by(|one, next| times.value(*next) <= end_of(*one)) {
                let (start, end) = (times.value(session[0]), end_of(session[session.len() - 1]));
                if end > passed {
                    self.look_again(id, end);
                    break;
                }
                let copies =
                    |row: &usize| std::iter::repeat_n(*row as u32, listed.copies[*row] as usize);
                fired.extend(session.iter().flat_map(copies));
                windows.resize(fired.len(), Span { end, start });
                self.keys.fire(key, end);
                settled = settled.max(end);
            }
            // A retraction waits for its row as long as that would not be late.
            for row in own.take_while(|row| times.value(*row) <= settled) {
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
        let weights = numbers(lines, self.spec.weight)?;
        // A row and its retraction differ in nothing else.
        let mut columns = lines.columns().to_vec();
        columns[self.spec.weight] = Arc::new(Int64Array::from_value(1, lines.num_rows()));
        let rows = RecordBatch::try_new(lines.schema(), columns)
            .map_err(|error| Error::compute("make rows of changes", error))?;
        let (keys, hashes) = self.keys_of(&rows)?;
        let ids = self.rows.find(&rows, now)?;
        for (row, (id, key)) in ids.iter().zip(&keys).enumerate() {
            if times.is_null(row) {
                self.counts.untimed_rows += 1;
            } else if self.keys.has_fired(*key, hashes[row], times.value(row)) {
                self.counts.late_rows += 1;
            } else {
                let comes = weights.value(row) > 0;
                self.rows.add(*id, row, if comes { 1 } else { -1 });
                self.keys.set_open(*key, true);
                // The session that a retraction cuts off ends at its row at the earliest.
                let gap_ms = if comes { self.spec.sessions.gap_ms } else { 0 };
                self.look_again(*id, times.value(row).saturating_add(gap_ms));
            }
        }
        for (id, key) in ids.iter().zip(&keys) {
            self.keys.set_open(*key, !self.rows.group(*id).is_empty());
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
        for id in &ids {
            self.look_again(*id, TimestampMs::MIN);
        }
        self.each_listed(&ids, |this, _, rows| {
            this.keys_of(&rows)?.0.into_iter().for_each(|key| this.keys.set_open(key, true));
            Ok(())
        })
    }

    fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes()
            + self.keys.memory_bytes()
            + self.next_end.memory_bytes()
            + self.due.memory_bytes()
    }

    fn counts(&self) -> Counts {
        self.counts
    }
}

#[cfg(test)]
mod tests;
