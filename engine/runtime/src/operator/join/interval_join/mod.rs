//! `IntervalJoin`: append-only streams joined within an interval of event time.

mod slices;

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use arrow::array::{BooleanArray, RecordBatch};
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::{IntervalJoinSpec, OperatorNode};
use rainstorm_core::hash::hash_keys;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result, work};

use self::slices::{InputRows, SliceRows, rows_by_slice};
use super::probe::cursor::Cursor;
use super::probe::keys::{
    SharedUnit, TimeColumn, split_by_mask, time_columns, without_late, without_nulls,
};
use super::probe::pairs::Pairs;
use super::probe::shape::{JoinShape, Marked, Role};
use super::store::backlog::{Backlog, CANDIDATES_AT_ONCE};
use super::store::checkpoint::{self, SideWriter};
use super::store::side_checkpoint::SideLayout;
use super::store::table::RowTable;
use crate::operator::{AT_ONCE, Operator, OperatorContext, Output};
use crate::state::table::watermarks::KeyGroupWatermarks;
use crate::state::{Counts, SpillLayout, StateReader, StateWriter};

/// The number of slices that the interval is divided into.
const SLICES: i64 = 4;
/// The minimum slice length, so that a short interval does not create many tiny tables.
const SLICE_MS_MIN: i64 = 1000;
/// A batch that reaches more slices is sorted by time, so that only the rows near a slice probe it.
const UNSORTED_SLICES_MAX: usize = 32;

/// Joins each row with the earlier-arrived rows of the other side.
///
/// Each side stores its rows in slices of event time, each a table with its own index. A new row
/// probes the slices that its interval overlaps, and a slice is dropped whole once the watermark
/// rules out further matches. Rows at or below the watermark are late: dropped and counted.
///
/// State: the keyed tables `left` and `right` (see [`SideWriter`]), the [`Backlog`] and
/// [`KeyGroupWatermarks`].
#[derive(Debug)]
pub(crate) struct IntervalJoin {
    shape: JoinShape,
    keys: [Vec<usize>; 2],
    times: [TimeColumn; 2],
    unit: SharedUnit,
    /// For each side, the times that a row can match, relative to its own. The range may be empty.
    reach: [(i64, i64); 2],
    slice: i64,
    sides: [BTreeMap<i64, SliceRows>; 2],
    watermarks: KeyGroupWatermarks,
    late_rows: u64,
    writers: [SideWriter; 2],
    probing: Option<Probing>,
    backlog: Backlog,
    /// A watermark that is deferred until the backlog before it has been joined.
    pending_watermark: Option<Watermark>,
    key_groups: u16,
}

/// A batch that is being joined.
#[derive(Debug)]
struct Probing {
    side: usize,
    incoming: InputRows,
    /// The slices of the other side that it has yet to probe, each with the rows that can match there.
    reached: Vec<(i64, Range<usize>)>,
    /// Whether it reaches so many slices that their results should be united.
    is_wide: bool,
    /// The position within the last slice of `reached`.
    cursor: Cursor,
    /// Which rows have matched, if the side is tracked.
    found: Vec<bool>,
}

impl IntervalJoin {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if the join type is not supported or a time column is not a timestamp.
    pub(crate) fn new(
        spec: &IntervalJoinSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let shape = JoinShape::new(node, spec.join_type, &spec.on, spec.filter.as_ref())?;
        let time_column =
            |side: usize, column: usize| (node.inputs[side].field(column).data_type(), column);
        let (unit, left_time, right_time) =
            time_columns(time_column(0, spec.left_time), time_column(1, spec.right_time))?;
        let (lower, upper) = (unit.of_ms(spec.lower_ms), unit.of_ms(spec.upper_ms));
        let length = upper.saturating_sub(lower);
        Ok(Self {
            shape,
            keys: [
                spec.on.iter().map(|(left, _)| *left).collect(),
                spec.on.iter().map(|(_, right)| *right).collect(),
            ],
            times: [left_time, right_time],
            reach: [(upper.saturating_neg(), lower.saturating_neg()), (lower, upper)],
            slice: (length / SLICES).max(unit.of_ms(SLICE_MS_MIN)),
            unit,
            sides: [BTreeMap::new(), BTreeMap::new()],
            watermarks: KeyGroupWatermarks::new(
                context.key_groups.clone(),
                context.key_group_count,
            ),
            late_rows: 0,
            writers: SideWriter::both(context.key_group_count),
            probing: None,
            backlog: Backlog::default(),
            pending_watermark: None,
            key_groups: context.key_group_count,
        })
    }

    fn side(&self, number: usize) -> SideLayout<'_> {
        let (schema, keys) = (&self.shape.schemas[number], &self.keys[number]);
        SideLayout { number, schema, keys, key_groups: self.key_groups }
    }

    fn now(&self) -> i64 {
        self.unit.of_ms(self.watermarks.minimum())
    }

    /// Removes late rows, and rows that cannot match because of a NULL.
    fn admit(&mut self, side: usize, rows: &RecordBatch, out: &mut Output) -> Result<InputRows> {
        let (mut rows, late) = self.without_late(side, rows, out)?;
        self.late_rows += late;
        let columns = self.keys[side].iter().copied().chain([self.times[side].column()]);
        if let Some(valid) = without_nulls(&rows, columns) {
            let (valid, alone) =
                split_by_mask(&rows, &BooleanArray::new(valid.into_inner(), None))?;
            if self.shape.roles[side].emits_unmatched() {
                out.push(Batch::insert(self.shape.alone(side, &alone)?))?;
            }
            rows = valid;
        }
        let hashes = hash_keys(&rows, &self.keys[side])?;
        let times = self.times[side].values(&rows)?;
        Ok(InputRows { rows, hashes, times })
    }

    fn without_late(
        &self,
        side: usize,
        rows: &RecordBatch,
        out: &mut Output,
    ) -> Result<(RecordBatch, u64)> {
        let (now, column) = (self.now(), self.times[side]);
        if self.watermarks.is_uniform() {
            return without_late(rows, column, |_, time| time <= now, out);
        }
        let hashes = hash_keys(rows, &self.keys[side])?;
        let passed = |row: usize| self.unit.of_ms(self.watermarks.for_hash(hashes[row]));
        without_late(rows, column, |row, time| time <= passed(row), out)
    }

    /// Returns the range of the other side's slices that rows with these times can match.
    fn reached(&self, side: usize, times: &[i64]) -> RangeInclusive<i64> {
        let (from, to) = self.reach[side];
        let span = times.iter().min().zip(times.iter().max()).filter(|_| from <= to);
        let Some((first, last)) = span else {
            // `BTreeMap` rejects inverted ranges, so this is a range that contains no slice.
            return i64::MIN..=i64::MIN;
        };
        let slice_of = |time: i64| time.div_euclid(self.slice);
        slice_of(first.saturating_add(from))..=slice_of(last.saturating_add(to))
    }

    /// Returns the rows that can match in a slice of the other side. Their times must be sorted.
    fn rows_near(&self, side: usize, times: &[i64], number: i64) -> Range<usize> {
        let (from, to) = self.reach[side];
        let slice_of = |time: i64| time.div_euclid(self.slice);
        times.partition_point(|time| slice_of(time.saturating_add(to)) < number)
            ..times.partition_point(|time| slice_of(time.saturating_add(from)) <= number)
    }

    /// Returns how many of the first rows have about [`CANDIDATES_AT_ONCE`] candidates.
    fn rows_at_once(&self, Probing { side, incoming, reached, is_wide, .. }: &Probing) -> usize {
        let table = |number: &i64| &self.sides[1 - side][number].table;
        if !is_wide {
            let tables: Vec<_> = reached.iter().map(|(number, _)| table(number)).collect();
            return RowTable::probes_until(&tables, &incoming.hashes, CANDIDATES_AT_ONCE);
        }
        let mut candidates = 0;
        let last = reached.iter().rev().find_map(|(number, rows)| {
            let table = table(number);
            rows.clone().find(|row| {
                table.find(incoming.hashes[*row], |_| candidates += 1);
                candidates >= CANDIDATES_AT_ONCE
            })
        });
        last.map_or(incoming.hashes.len(), |last| last + 1)
    }

    /// Begins to join the oldest rows of the backlog.
    fn begin(&mut self, out: &mut Output) -> Result<()> {
        let Some((side, batch)) = self.backlog.batches.pop_front() else { return Ok(()) };
        let mut incoming = self.admit(side, batch.rows(), out)?;
        let (all, numbers) = (incoming.rows.num_rows(), self.reached(side, &incoming.times));
        if all == 0 {
            return Ok(());
        }
        let numbers: Vec<i64> =
            self.sides[1 - side].range(numbers).rev().map(|(number, _)| *number).collect();
        let is_wide = numbers.len() > UNSORTED_SLICES_MAX;
        if is_wide {
            incoming = incoming.sorted()?;
        }
        let mut reached = Vec::with_capacity(numbers.len());
        for number in numbers {
            let near = if is_wide { self.rows_near(side, &incoming.times, number) } else { 0..all };
            self.sides[1 - side].entry(number).and_modify(|slice| slice.table.prepare(near.len()));
            reached.push((number, near));
        }
        let cursor = Cursor::default();
        let mut probing = Probing { side, incoming, reached, is_wide, cursor, found: Vec::new() };
        let rows = self.rows_at_once(&probing);
        if rows < all {
            let rest = probing.incoming.rows.slice(rows, all - rows);
            self.backlog.batches.push_front((side, Batch::insert(rest)));
            probing.incoming = probing.incoming.take(&(0..rows as u32).collect::<Vec<_>>())?;
            probing.reached.iter_mut().for_each(|(_, near)| near.end = near.end.min(rows));
        }
        if self.shape.roles[side].is_tracked() {
            probing.found = vec![false; rows];
        }
        self.probing = Some(probing);
        Ok(())
    }

    /// Applies the pending watermark unless the backlog has earlier rows. Returns the output
    /// watermark.
    fn pass(&mut self, out: &mut Output) -> Result<Option<Watermark>> {
        let Some(watermark) = self.pending_watermark.take_if(|_| self.backlog.batches.is_empty())
        else {
            return Ok(None);
        };
        self.watermarks.advance(watermark.0);
        (0..2).try_for_each(|side| self.expire(side, out))?;
        Ok(Some(Watermark(watermark.0.saturating_sub(self.unit.to_ms(self.delay())))))
    }

    /// Joins the next candidates, and returns whether more may follow.
    fn probe(&mut self, probing: &mut Probing, out: &mut Output) -> Result<bool> {
        let Probing { side, incoming, reached, is_wide, cursor, found } = probing;
        let InputRows { rows, hashes, times } = incoming;
        let (from, to) = self.reach[*side];
        while let Some((number, near)) = reached.last()
            && let Some(slice) = self.sides[1 - *side].get_mut(number)
        {
            let find = |index: usize, pairs: &mut Pairs| {
                work::count(1);
                let row = near.start + index;
                let (first, end) = (times[row].saturating_add(from), times[row].saturating_add(to));
                if slice.last.is_some_and(|last| last >= first) {
                    slice.table.find(hashes[row], |candidate| {
                        if (first..=end).contains(&slice.times[candidate as usize]) {
                            pairs.push(row as u32, candidate);
                        }
                    });
                }
            };
            if let Some(pairs) = cursor.next(near.len(), find) {
                self.backlog.candidates += pairs.len();
                let table = Marked { table: &slice.table, marks: &mut slice.marks };
                self.shape.settle(*side, rows, table, pairs, found, out)?;
                if !*is_wide || out.is_full() {
                    return Ok(true);
                }
            } else {
                reached.pop();
                *cursor = Cursor::default();
            }
        }
        Ok(false)
    }

    /// Stores the rows that can still match, and emits any final output for the others.
    fn keep(
        &mut self,
        side: usize,
        incoming: &InputRows,
        found: &[bool],
        out: &mut Output,
    ) -> Result<()> {
        let (now, (_, to)) = (self.now(), self.reach[side]);
        let role = self.shape.roles[side];
        let is_over = |time: i64| time.saturating_add(to) <= now;
        let rows = &incoming.rows;
        self.shape.settle_alone(side, rows, found, |row| is_over(incoming.times[row]), out)?;
        let is_settled =
            |row: usize| is_over(incoming.times[row]) || (found_counts_once(role) && found[row]);
        if !(0..rows.num_rows()).any(is_settled) {
            return self.insert(side, incoming, found);
        }
        let kept: Vec<u32> =
            (0..rows.num_rows()).filter(|row| !is_settled(*row)).map(|row| row as u32).collect();
        let found: Vec<bool> =
            kept.iter().filter_map(|row| found.get(*row as usize)).copied().collect();
        let incoming = incoming.take(&kept)?;
        self.insert(side, &incoming, &found)
    }

    /// Puts rows into the slices of their times.
    fn insert(&mut self, side: usize, incoming: &InputRows, found: &[bool]) -> Result<()> {
        let slice_of = |time: i64| time.div_euclid(self.slice);
        let (Some(first), Some(last)) = (incoming.times.iter().min(), incoming.times.iter().max())
        else {
            return Ok(());
        };
        if slice_of(*first) == slice_of(*last) {
            let number = slice_of(*first);
            return self.sides[side].entry(number).or_default().push(incoming, found);
        }
        for (number, rows) in rows_by_slice(&incoming.times, self.slice) {
            let found: Vec<bool> =
                rows.iter().filter_map(|row| found.get(*row as usize)).copied().collect();
            let part = incoming.take(&rows)?;
            self.sides[side].entry(number).or_default().push(&part, &found)?;
        }
        Ok(())
    }

    /// Drops the slices of a side that no future row can match.
    fn expire(&mut self, side: usize, out: &mut Output) -> Result<()> {
        let (now, (_, to)) = (self.now(), self.reach[side]);
        let mut unmatched = Output::default();
        while let Some(slice) = self.sides[side].first_entry() {
            if slice.get().last.is_some_and(|last| last.saturating_add(to) > now) {
                break;
            }
            let SliceRows { table, marks, .. } = slice.remove();
            self.shape.settle_table(side, &table, &marks, &mut unmatched)?;
            if unmatched.is_full() {
                out.append_united(&mut unmatched)?;
            }
        }
        out.append_united(&mut unmatched)
    }

    /// Returns how far output times can lag behind the watermark. A future row can match one as old
    /// as the interval, and an unmatched row is emitted only with its slice.
    fn delay(&self) -> i64 {
        let reached_back = self.reach.iter().map(|(from, _)| from.saturating_neg()).max();
        let waits = self.shape.roles.iter().any(|role| role.emits_unmatched());
        let waiting = if waits {
            // A row waits until its match interval has passed, then until the end of its slice.
            let reached_on = self.reach.iter().map(|(_, to)| *to).max();
            reached_on.unwrap_or(0).max(0).saturating_add(self.slice)
        } else {
            0
        };
        reached_back.unwrap_or(0).max(waiting).max(0)
    }
}

/// Returns whether a row needs no further match after its first.
fn found_counts_once(role: Role) -> bool {
    matches!(role, Role::Semi | Role::Anti)
}

impl Operator for IntervalJoin {
    fn process(
        &mut self,
        port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        if batch.weights().is_some() {
            return Err(Error::Internal("IntervalJoin does not accept retractions".to_owned()));
        }
        if self.backlog.push(port, batch) {
            self.begin(out)?;
        }
        self.resume(out)
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        self.pending_watermark = Some(watermark);
        if watermark == Watermark::MAX {
            return self.resume(out).map(|()| watermark);
        }
        Ok(self.pass(out)?.unwrap_or(Watermark::MIN))
    }

    fn processing_time(
        &mut self,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<Option<Watermark>> {
        if self.backlog.batches.is_empty() {
            return self.pass(out);
        }
        self.backlog.candidates = 0;
        self.begin(out)?;
        self.resume(out).map(|()| None)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        (!self.backlog.batches.is_empty() || self.pending_watermark.is_some()).then_some(AT_ONCE)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        if let Some(mut probing) = self.probing.take() {
            let has_more = self.probe(&mut probing, out)?;
            if probing.is_wide {
                out.coalesce()?;
            }
            if has_more {
                out.pause();
                self.probing = Some(probing);
                return Ok(());
            }
            self.keep(probing.side, &probing.incoming, &probing.found, out)?;
        }
        let is_ending = self.pending_watermark == Some(Watermark::MAX);
        if self.backlog.is_full() || is_ending && !self.backlog.batches.is_empty() {
            out.pause();
            self.begin(out)?;
        } else if is_ending {
            self.pass(out)?;
        }
        Ok(())
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        for side in 0..2 {
            let tables = self.sides[side].values_mut().map(SliceRows::for_snapshot).collect();
            self.writers[side].write(tables, &self.keys[side], writer)?;
            self.backlog.write(self.side(side), writer)?;
        }
        self.watermarks.write(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.watermarks.restore(state)?;
        for side in 0..2 {
            let mut backlog = Backlog::default();
            backlog.read(self.side(side), state)?;
            self.backlog.batches.extend(backlog.batches);
            let is_tracked = self.shape.roles[side].is_tracked();
            for (rows, found) in checkpoint::read(side, &self.shape.schemas[side], state)? {
                let hashes = hash_keys(&rows, &self.keys[side])?;
                let times = self.times[side].values(&rows)?;
                let found = if is_tracked { found } else { Vec::new() };
                self.insert(side, &InputRows { rows, hashes, times }, &found)?;
            }
        }
        Ok(())
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        let tables = self.keys.iter().enumerate().flat_map(|(side, keys)| {
            let (slice, (_, to)) = (self.slice, self.reach[side]);
            let end = move |time: i64| (time - time.rem_euclid(slice)).saturating_add(slice - 1);
            let due = move |time: i64| end(time).saturating_add(to);
            [
                checkpoint::layout(side, keys, self.times[side], self.unit, due).ignored_by(side),
                Backlog::layout(side, keys),
            ]
        });
        SpillLayout::new(&self.keys, tables.collect())
    }

    fn memory_bytes(&self) -> usize {
        self.sides.iter().flat_map(BTreeMap::values).map(SliceRows::memory_bytes).sum::<usize>()
            + self.backlog.memory_bytes()
    }

    fn counts(&self) -> Counts {
        Counts { late_rows: self.late_rows, ..Counts::default() }
    }
}

#[cfg(test)]
mod tests;
