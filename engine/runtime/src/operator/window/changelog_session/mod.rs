//! `ChangelogSession`: session windows over changelog records.

mod timeline;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, RecordBatch, StringViewArray, TimestampMillisecondArray, UInt32Array,
};
use arrow::compute::take_record_batch;
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::batch::{Batch, RowKind, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{ChangelogSessionSpec, OperatorNode, SortKey};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use self::timeline::Timeline;
use super::session_keys::SessionKeys;
use super::slicing::{Span, window_columns};
use crate::operator::late_rows::report_late_rows;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::memory::pages::{ArenaRef, Pages};
use crate::state::memory::timers::Timers;
use crate::state::table::ordered_groups::{Order, OrderedGroups};
use crate::state::table::watermarks::KeyGroupWatermarks;
use crate::state::{Counts, StateReader, StateWriter};

/// Stores the current rows of each key in time order, and emits the rows of a session once the
/// watermark reaches its end. A change is late only if it belongs to a session that has fired.
///
/// A retraction can split off a session whose end has long passed. That session fires with the next
/// watermark, so session ends do not bound the watermark. Each output row therefore also carries
/// the time at which its session fired.
///
/// A watermark can fall between the two records of an update. A row retracted by `-U` therefore
/// leaves a placeholder until the key's next `+U`. It keeps sessions together and is never emitted.
/// The `+U` may go to another key or be filtered out, so the placeholder is dropped once the
/// watermark is one gap past all rows seen before it.
///
/// State: the rows and placeholders in [`OrderedGroups`], the [`SessionKeys`] and
/// [`KeyGroupWatermarks`].
pub(crate) struct ChangelogSession {
    spec: ChangelogSessionSpec,
    output: SchemaRef,
    rows: OrderedGroups,
    /// Where the last session of each key ended. Its ids are not those of `rows`.
    keys: SessionKeys,
    /// The sessions that `rows` form. It is not saved, but rebuilt at a restore.
    timeline: Timeline,
    deadlines: Pages<Deadlines>,
    /// Timers for the groups. A timer may be earlier than its group's deadline.
    due: Timers,
    /// The due groups that the current watermark has yet to visit, the next one last.
    closing: Vec<u32>,
    /// The time at which their sessions fire.
    fired_at: TimestampMs,
    /// The latest time of any row.
    latest: TimestampMs,
    watermarks: KeyGroupWatermarks,
    counts: Counts,
}

/// When a group must next be examined.
#[derive(Clone, Copy)]
struct Deadlines {
    /// The time of its earliest timer.
    due_at: TimestampMs,
    /// When its placeholders expire.
    awaits_until: Option<TimestampMs>,
}

impl Deadlines {
    const EMPTY: Self = Self { due_at: TimestampMs::MAX, awaits_until: None };
}

/// The rows of several groups, in order within each group.
#[derive(Default)]
struct Listed {
    ids: Vec<u32>,
    places: Vec<ArenaRef>,
    copies: Vec<i32>,
}

impl ChangelogSession {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if rows cannot be ordered, or partitioned by the keys.
    pub(crate) fn new(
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
            rows: OrderedGroups::new(&order, input, context.key_group_count, None)?,
            keys: SessionKeys::new(&keys, sessions.gap_ms, context.key_group_count)?,
            timeline: Timeline::new(sessions.gap_ms),
            deadlines: Pages::default(),
            due: Timers::default(),
            closing: Vec::new(),
            fired_at: TimestampMs::MIN,
            latest: TimestampMs::MIN,
            watermarks: KeyGroupWatermarks::new(
                context.key_groups.clone(),
                context.key_group_count,
            ),
            counts: Counts::default(),
        })
    }

    /// Returns the ids that `keys` has for rows, and their hashes.
    fn keys_of(&mut self, rows: &RecordBatch) -> Result<(Vec<u32>, Vec<u64>)> {
        let keys: Vec<_> =
            self.spec.sessions.keys.iter().map(|it| rows.column(*it).clone()).collect();
        self.intern(rows.num_rows(), &keys)
    }

    fn intern(&mut self, rows: usize, keys: &[ArrayRef]) -> Result<(Vec<u32>, Vec<u64>)> {
        let mut hashes = Vec::new();
        hash_columns(keys, &mut hashes)?;
        let ids = self.keys.intern(rows, keys, &hashes)?;
        hashes.resize(ids.len(), 0);
        Ok((ids, hashes))
    }

    /// Adds copies of a row of the last batch, or removes them.
    fn add(&mut self, id: u32, row: usize, time: TimestampMs, copies: i32) {
        let Some(added) = self.rows.add(id, row, copies) else { return };
        match (added.copies > copies, added.copies > 0) {
            (false, true) => self.timeline.insert(id, time),
            (true, false) => self.timeline.remove(id, time),
            _ => {}
        }
    }

    /// Updates the timers and status of a changed group. `key` is its id in `keys`.
    fn settle(&mut self, id: u32, key: u32) {
        let is_open = !self.rows.group(id).is_empty();
        self.keys.set_open(key, is_open);
        let next = &mut self.deadlines[id as usize];
        if !is_open {
            *next = Deadlines::EMPTY;
            return;
        }
        let mut due_at = self.timeline.first_end(id).unwrap_or(TimestampMs::MAX);
        if self.timeline.has_placeholders(id) {
            due_at = due_at.min(next.awaits_until.unwrap_or(TimestampMs::MIN));
        }
        if due_at < next.due_at {
            next.due_at = due_at;
            self.due.set(due_at, id);
        }
    }

    /// Returns the due groups, in descending order. At the end of input that includes groups with
    /// only retractions.
    fn take_due(&mut self, passed: TimestampMs) -> Vec<u32> {
        let mut due = self.due.take_due(passed);
        if passed == TimestampMs::MAX {
            due.extend(0..self.deadlines.len() as u32);
        }
        due.sort_unstable_by(|one, other| other.cmp(one));
        due.dedup();
        due.retain(|id| {
            let next = &mut self.deadlines[*id as usize];
            let is_due = next.due_at <= passed;
            if is_due {
                next.due_at = TimestampMs::MAX;
                next.awaits_until.take_if(|until| *until <= passed);
            }
            is_due && !self.rows.group(*id).is_empty()
        });
        due
    }

    /// Returns changelog records with their kind replaced, so that a row and its retraction are
    /// equal.
    fn as_kind(&self, lines: &RecordBatch, kind: RowKind) -> Result<RecordBatch> {
        let kinds = std::iter::repeat_n(kind.symbol(), lines.num_rows());
        let mut columns = lines.columns().to_vec();
        columns[self.spec.kind] = Arc::new(StringViewArray::from_iter_values(kinds));
        RecordBatch::try_new(lines.schema(), columns)
            .map_err(|error| Error::compute("set the row kind of changes", error))
    }

    fn kinds(&self, lines: &RecordBatch) -> Result<Vec<RowKind>> {
        let kinds = lines.column(self.spec.kind).as_string_view_opt();
        let kinds = kinds
            .ok_or_else(|| Error::Internal("the row kind column is not a string".to_owned()))?;
        kinds
            .iter()
            .map(RowKind::of)
            .collect::<Result<_, _>>()
            .map_err(|error| Error::compute("read a change", error))
    }

    /// Stores placeholders for the `-U` records at the indices `befores`.
    fn hold_places(
        &mut self,
        lines: &RecordBatch,
        (befores, latest): (Vec<u32>, Vec<TimestampMs>),
        now: TimestampMs,
    ) -> Result<()> {
        let lines = take_record_batch(lines, &UInt32Array::from(befores))
            .map_err(|error| Error::compute("select the -U records", error))?;
        let times = milliseconds(lines.column(self.spec.sessions.time))?;
        let ids = self.rows.find(&self.as_kind(&lines, RowKind::UpdateBefore)?, now)?;
        for (row, id) in ids.into_iter().enumerate() {
            if let Some(added) = self.rows.add(id, row, 1) {
                self.timeline.insert_placeholder(id, times.value(row), self.rows.row(added.place));
            }
            self.await_update(id, latest[row]);
        }
        Ok(())
    }

    /// Records that a group has a placeholder.
    fn await_update(&mut self, id: u32, latest: TimestampMs) {
        let until = latest.max(self.watermarks.maximum()).saturating_add(self.spec.sessions.gap_ms);
        self.deadlines[id as usize].awaits_until = Some(until);
    }

    /// Lists the first `count` present rows of a group, and the unmatched retractions before the
    /// next.
    fn list(&self, id: u32, mut count: usize, listed: &mut Listed) {
        self.rows.group(id).visit(|row| {
            if row.copies > 0 {
                let Some(rest) = count.checked_sub(1) else { return false };
                count = rest;
            }
            listed.ids.push(id);
            listed.places.push(row.place);
            listed.copies.push(row.copies);
            true
        });
    }

    /// Takes the next due groups, and lists about one batch of rows from their closed sessions.
    fn list_closing(&mut self, passed: TimestampMs) -> (Vec<u32>, Listed) {
        let (mut ids, mut listed) = (Vec::new(), Listed::default());
        while listed.ids.len() < TARGET_BATCH_ROWS
            && let Some(id) = self.closing.pop()
        {
            ids.push(id);
            if self.deadlines[id as usize].awaits_until.is_none() {
                for row in self.timeline.take_placeholders(id) {
                    self.rows.remove_row(id, &row);
                }
            }
            let count = self.timeline.take_sessions(id, passed, TARGET_BATCH_ROWS);
            if count > 0 || passed == TimestampMs::MAX {
                self.list(id, count, &mut listed);
            }
            if self.timeline.first_end(id).is_some_and(|end| end <= passed) {
                self.closing.push(id);
            }
        }
        (ids, listed)
    }

    /// Removes the listed rows of closed sessions, and returns the ones to emit with their
    /// sessions.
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
            let stands = |row: &usize| listed.copies[*row] > 0 && !is_placeholder(row);
            let over: Vec<usize> = own.clone().filter(stands).collect();
            // A retraction waits for its insertion for as long as the insertion would be on time.
            let mut settled = if passed == TimestampMs::MAX { passed } else { TimestampMs::MIN };
            for session in over.chunk_by(is_near) {
                let copies =
                    |row: &usize| std::iter::repeat_n(*row as u32, listed.copies[*row] as usize);
                fired.extend(session.iter().flat_map(copies));
                windows.resize(fired.len(), span(session));
                self.keys.fire(key, span(session).end);
                settled = settled.max(span(session).end);
            }
            for row in own.filter(|row| times.value(*row) <= settled || is_placeholder(row)) {
                self.counts.unmatched_retractions +=
                    u64::from(listed.copies[row].min(0).unsigned_abs());
                self.rows.add(id, row, -listed.copies[row]);
            }
        }
        Ok((fired, windows))
    }

    /// Rebuilds the timeline from restored rows.
    fn index(&mut self, listed: &Listed) -> Result<()> {
        let rows = self.rows.decode(&listed.ids, &listed.places)?;
        let times = milliseconds(rows.column(self.spec.sessions.time))?;
        for (row, kind) in self.kinds(&rows)?.into_iter().enumerate() {
            let (id, time) = (listed.ids[row], times.value(row));
            self.latest = self.latest.max(time);
            if kind == RowKind::UpdateBefore {
                self.timeline.insert_placeholder(id, time, self.rows.row(listed.places[row]));
            } else if listed.copies[row] > 0 {
                self.timeline.insert(id, time);
            }
        }
        Ok(())
    }

    /// [Settles](Self::settle) groups.
    fn settle_all(&mut self, ids: &[u32]) -> Result<()> {
        let (keys, _) = self.intern(ids.len(), &self.rows.keys(ids)?)?;
        ids.iter().zip(keys).for_each(|(id, key)| self.settle(*id, key));
        Ok(())
    }

    fn emit(
        &self,
        rows: &RecordBatch,
        (fired, windows): (&[u32], &[Span]),
        out: &mut Output,
    ) -> Result<()> {
        let failed = |error| Error::compute("append the sessions of rows", error);
        let rows = take_record_batch(rows, &UInt32Array::from(fired.to_vec())).map_err(failed)?;
        let fired_at: ArrayRef =
            Arc::new(TimestampMillisecondArray::from_value(self.fired_at, fired.len()));
        let windows = window_columns(windows, &self.output.fields()[..rows.num_columns() + 3]);
        let columns = [rows.columns(), &windows, &[fired_at]].concat();
        out.push(Batch::insert(RecordBatch::try_new(self.output.clone(), columns).map_err(failed)?))
    }
}

impl Operator for ChangelogSession {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let lines = batch.rows();
        let times = milliseconds(lines.column(self.spec.sessions.time))?;
        let (kinds, rows) = (self.kinds(lines)?, self.as_kind(lines, RowKind::Insert)?);
        let (keys, hashes) = self.keys_of(&rows)?;
        let ids = self.rows.find(&rows, now)?;
        self.deadlines.grow(self.rows.bound(), || Deadlines::EMPTY);
        // The last -U of each group that no +U has followed, with the latest time before it.
        let (mut befores, mut late) = (BTreeMap::new(), Vec::new());
        for (row, (&id, &key)) in ids.iter().zip(&keys).enumerate() {
            let time = times.value(row);
            if kinds[row] == RowKind::UpdateAfter {
                befores.remove(&id);
                self.deadlines[id as usize].awaits_until = None;
            }
            if times.is_null(row) {
                self.counts.untimed_rows += 1;
            } else if self.keys.has_fired(key, hashes[row], time) {
                self.counts.late_rows += 1;
                late.push(row as u32);
            } else if kinds[row].adds() {
                self.latest = self.latest.max(time);
                self.add(id, row, time, 1);
            } else {
                self.add(id, row, time, -1);
                if kinds[row] == RowKind::UpdateBefore {
                    befores.insert(id, (row as u32, self.latest));
                }
            }
        }
        if !befores.is_empty() {
            self.hold_places(lines, befores.into_values().unzip(), now)?;
        }
        for (id, key) in ids.iter().zip(&keys) {
            self.settle(*id, *key);
        }
        self.keys.free_unused(&keys);
        self.rows.tidy(ids.into_iter());
        report_late_rows(lines, late, out)
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        let earliest = self.watermarks.maximum().saturating_add(1);
        self.fired_at = earliest.max(if watermark == Watermark::MAX { 0 } else { watermark.0 });
        self.watermarks.advance(watermark.0);
        self.closing = self.take_due(self.watermarks.minimum());
        self.resume(out)?;
        Ok(watermark)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let passed = self.watermarks.minimum();
        let (ids, listed) = self.list_closing(passed);
        if !listed.ids.is_empty() {
            let rows = self.rows.decode(&listed.ids, &listed.places)?;
            let (fired, windows) = self.close(&listed, &rows, passed)?;
            let mut pieces = fired.chunks(TARGET_BATCH_ROWS).zip(windows.chunks(TARGET_BATCH_ROWS));
            pieces.try_for_each(|piece| self.emit(&rows, piece, out))?;
        }
        if !ids.is_empty() {
            self.settle_all(&ids)?;
            self.rows.tidy(ids.into_iter());
        }
        if self.closing.is_empty() {
            self.keys.forget(passed);
        } else {
            out.pause();
        }
        Ok(())
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.rows.write(writer)?;
        self.keys.write(writer)?;
        self.watermarks.write(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.watermarks.restore(state)?;
        self.keys.restore(state)?;
        let ids = self.rows.restore(state)?;
        self.deadlines.grow(ids.last().map_or(0, |id| *id as usize + 1), || Deadlines::EMPTY);
        let mut listed = Listed::default();
        for (index, id) in ids.iter().enumerate() {
            self.list(*id, usize::MAX, &mut listed);
            if index + 1 == ids.len() || listed.ids.len() >= TARGET_BATCH_ROWS {
                self.index(&std::mem::take(&mut listed))?;
            }
        }
        // Any group may have placeholders.
        for id in &ids {
            self.await_update(*id, self.latest);
        }
        ids.chunks(TARGET_BATCH_ROWS).try_for_each(|ids| self.settle_all(ids))
    }

    fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes()
            + self.keys.memory_bytes()
            + self.timeline.memory_bytes()
            + self.deadlines.memory_bytes()
            + self.due.memory_bytes()
    }

    fn counts(&self) -> Counts {
        self.counts
    }
}

#[cfg(test)]
mod tests;
