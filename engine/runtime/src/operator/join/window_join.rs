//! `WindowJoin`: rows of the same window, joined when the window closes.

use std::collections::BTreeMap;

use arrow::array::{BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::{OperatorNode, WindowJoinSpec};
use rainstorm_core::hash::hash_keys;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use super::probe::cursor::Cursor;
use super::probe::keys::{
    SharedUnit, TimeColumn, split_by_mask, time_columns, without_late, without_nulls,
};
use super::probe::match_counts::MatchCounts;
use super::probe::pairs::Pairs;
use super::probe::shape::{JoinShape, Marked};
use super::store::checkpoint::{self, SideWriter};
use super::store::table::RowTable;
use crate::operator::output::SMALL_BATCH_BYTES;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::table::watermarks::KeyGroupWatermarks;
use crate::state::{Counts, EventTimeStatus, SpillLayout, StateReader, StateWriter};

/// Joins rows with the same window and equal keys. A window's rows are buffered until the watermark
/// reaches its end - 1 ms, then joined, emitted and dropped. Rows that arrive after that are late.
///
/// Rows are grouped by window end. Equal window starts are an extra join key, since only sessions
/// can share an end but not a start.
///
/// State: the keyed tables `left` and `right` (see [`SideWriter`]), and [`KeyGroupWatermarks`].
#[derive(Debug)]
pub(crate) struct WindowJoin {
    shape: JoinShape,
    keys: [Vec<usize>; 2],
    /// The columns that determine a row's key group: the keys or, without any, the window bounds.
    group_keys: [Vec<usize>; 2],
    ends: [TimeColumn; 2],
    unit: SharedUnit,
    windows: BTreeMap<i64, [RowTable; 2]>,
    watermarks: KeyGroupWatermarks,
    late_rows: u64,
    writers: [SideWriter; 2],
    firing: Firing,
    /// For NOT IN, the index by which a window is joined without forming pairs.
    counts: Option<MatchCounts>,
    /// The memory used by `windows`.
    held_bytes: usize,
}

/// The overhead of a window beyond its row buffers, per column and fixed. With `HOP` there can be
/// as many windows as rows.
const COLUMN_BYTES: usize = 256;
const WINDOW_BYTES: usize = 2 * size_of::<[RowTable; 2]>();

fn bytes_of(tables: &[RowTable; 2]) -> usize {
    let columns = |table: &RowTable| table.batches().first().map_or(0, RecordBatch::num_columns);
    let of_table = |table: &RowTable| table.memory_bytes() + columns(table) * COLUMN_BYTES;
    WINDOW_BYTES + tables.iter().map(of_table).sum::<usize>()
}

/// The progress of joining the earliest window.
#[derive(Debug, Default)]
struct Firing {
    /// Which right rows have matched, if that side is tracked.
    marks: Vec<bool>,
    /// The current left batch, the position in it, and which of its rows have matched.
    batch: usize,
    cursor: Cursor,
    found: Vec<bool>,
}

impl Firing {
    /// Emits the next part of a window, and returns whether the window is finished.
    fn emit_next(
        &mut self,
        shape: &JoinShape,
        [left, right]: &mut [RowTable; 2],
        out: &mut Output,
    ) -> Result<bool> {
        let tracked = |side: usize, rows| if shape.roles[side].is_tracked() { rows } else { 0 };
        self.marks.resize(tracked(1, right.len()), false);
        while let Some(rows) = left.batches().get(self.batch) {
            self.found.resize(tracked(0, rows.num_rows()), false);
            right.prepare(left.len());
            let hashes = left.batch_hashes(self.batch);
            let find = |row: usize, pairs: &mut Pairs| {
                right.find(hashes[row], |stored| pairs.push(row as u32, stored));
            };
            if let Some(pairs) = self.cursor.next(hashes.len(), find) {
                let table = Marked { table: right, marks: &mut self.marks };
                shape.settle(0, rows, table, pairs, &mut self.found, out)?;
                return Ok(false);
            }
            shape.settle_alone(0, rows, &std::mem::take(&mut self.found), |_| true, out)?;
            (self.batch, self.cursor) = (self.batch + 1, Cursor::default());
        }
        shape.settle_table(1, right, &std::mem::take(self).marks, out)?;
        Ok(true)
    }

    /// Like [`emit_next`](Self::emit_next), but counts matches instead of forming pairs. Emits one
    /// left batch per call.
    fn emit_next_by_counting(
        &mut self,
        shape: &JoinShape,
        counts: &mut MatchCounts,
        tables: &[RowTable; 2],
        out: &mut Output,
    ) -> Result<bool> {
        if let Some(rows) = tables[0].batches().get(self.batch) {
            let found = counts.matched_among(rows, tables[1].batches())?;
            shape.settle_alone(0, rows, &found, |_| true, out)?;
            self.batch += 1;
            return Ok(false);
        }
        counts.clear();
        self.batch = 0;
        Ok(true)
    }
}

impl WindowJoin {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if the join type is not supported or a window end is not a timestamp.
    pub(crate) fn new(
        spec: &WindowJoinSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let starts = (spec.left_window.0, spec.right_window.0);
        let compared: Vec<_> = spec.on.iter().copied().chain([starts]).collect();
        let shape = JoinShape::new(node, spec.join_type, &compared, spec.filter.as_ref())?;
        let end_column =
            |side: usize, column: usize| (node.inputs[side].field(column).data_type(), column);
        let (unit, left_end, right_end) =
            time_columns(end_column(0, spec.left_window.1), end_column(1, spec.right_window.1))?;
        let keys = [
            spec.on.iter().map(|(left, _)| *left).collect(),
            spec.on.iter().map(|(_, right)| *right).collect(),
        ];
        let windows = [spec.left_window, spec.right_window].map(|(start, end)| vec![start, end]);
        Ok(Self {
            counts: spec.filter.as_ref().and_then(|it| shape.match_counts(Some(it))),
            held_bytes: 0,
            shape,
            group_keys: if spec.on.is_empty() { windows } else { keys.clone() },
            keys,
            ends: [left_end, right_end],
            unit,
            windows: BTreeMap::new(),
            watermarks: KeyGroupWatermarks::of_windows(
                context.key_groups.clone(),
                context.key_group_count,
            ),
            late_rows: 0,
            writers: SideWriter::both(context.key_group_count),
            firing: Firing::default(),
        })
    }

    /// Returns whether a window that ends at `end` is closed at the given watermark.
    fn is_over(&self, end: i64, passed: TimestampMs) -> bool {
        end.saturating_sub(self.unit.of_ms(1)) <= self.unit.of_ms(passed)
    }

    fn without_late(
        &self,
        side: usize,
        rows: &RecordBatch,
        out: &mut Output,
    ) -> Result<(RecordBatch, u64)> {
        let (all, column) = (self.watermarks.minimum(), self.ends[side]);
        if self.watermarks.is_uniform() && !self.watermarks.is_reset() {
            return without_late(rows, column, |_, end| self.is_over(end, all), out);
        }
        let hashes = hash_keys(rows, &self.group_keys[side])?;
        let is_late = |row: usize, end: i64| {
            let time = end.div_euclid(self.unit.of_ms(1)) - 1;
            self.is_over(end, self.watermarks.for_hash(hashes[row]))
                || self.watermarks.bars(time, time)
        };
        without_late(rows, column, is_late, out)
    }

    fn add(&mut self, side: usize, rows: &RecordBatch) -> Result<()> {
        let ends = self.ends[side].values(rows)?;
        let (Some(first), Some(last)) = (ends.iter().min(), ends.iter().max()) else {
            return Ok(());
        };
        if first == last {
            return self.add_to_window(side, *first, rows);
        }
        let mut by_end: BTreeMap<i64, Vec<u32>> = BTreeMap::new();
        for (row, end) in ends.iter().enumerate() {
            by_end.entry(*end).or_default().push(row as u32);
        }
        for (end, indices) in by_end {
            let rows = take_record_batch(rows, &UInt32Array::from(indices))
                .map_err(|error| Error::compute("divide rows by their windows", error))?;
            self.add_to_window(side, end, &rows)?;
        }
        Ok(())
    }

    fn add_to_window(&mut self, side: usize, end: i64, rows: &RecordBatch) -> Result<()> {
        let hashes = hash_keys(rows, &self.keys[side])?;
        self.held_bytes -= self.windows.get(&end).map_or(0, bytes_of);
        let tables = self.windows.entry(end).or_default();
        let pushed = tables[side].push(rows, &hashes);
        self.held_bytes += bytes_of(tables);
        pushed
    }
}

impl Operator for WindowJoin {
    fn process(
        &mut self,
        port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        if batch.weights().is_some() {
            return Err(Error::Internal("WindowJoin does not accept retractions".to_owned()));
        }
        let (rows, late) = self.without_late(port, batch.rows(), out)?;
        self.late_rows += late;
        let keys = self.keys[port].iter().copied();
        let Some(valid) = without_nulls(&rows, keys.chain([self.ends[port].column()])) else {
            return self.add(port, &rows);
        };
        // Rows with a NULL key never match, so they are not buffered.
        let valid = BooleanArray::new(valid.into_inner(), None);
        let (rows, alone) = split_by_mask(&rows, &valid)?;
        if self.shape.roles[port].emits_unmatched() {
            out.push(Batch::insert(self.shape.alone(port, &alone)?))?;
        }
        self.add(port, &rows)
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        self.watermarks.advance(watermark.0);
        self.resume(out)?;
        Ok(watermark)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        while self
            .windows
            .keys()
            .next()
            .is_some_and(|end| self.is_over(*end, self.watermarks.minimum()))
            && let Some(mut window) = self.windows.first_entry()
        {
            let bytes = bytes_of(window.get());
            self.held_bytes -= bytes;
            let is_done = match &mut self.counts {
                Some(counts) => {
                    self.firing.emit_next_by_counting(&self.shape, counts, window.get(), out)?
                }
                None => self.firing.emit_next(&self.shape, window.get_mut(), out)?,
            };
            if is_done {
                let time = window.remove_entry().0.div_euclid(self.unit.of_ms(1)) - 1;
                self.watermarks.note_fired(time, time);
            } else {
                self.held_bytes += bytes_of(window.get());
            }
            // A large window lets the task yield even if it has no match.
            if out.is_full() || !is_done && bytes > SMALL_BATCH_BYTES {
                out.pause();
                break;
            }
        }
        out.coalesce()
    }

    fn event_time(&self) -> EventTimeStatus {
        let next_window_end =
            self.windows.keys().next().map(|end| end.div_euclid(self.unit.of_ms(1)));
        EventTimeStatus { late_rows: self.late_rows, partly_late_rows: 0, next_window_end }
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        for side in 0..2 {
            let tables = self.windows.values_mut().map(|tables| (&mut tables[side], &[][..]));
            self.writers[side].write(tables.collect(), &self.group_keys[side], writer)?;
        }
        self.watermarks.write(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.watermarks.restore(state)?;
        for side in 0..2 {
            for (rows, _) in checkpoint::read(side, &self.shape.schemas[side], state)? {
                self.add(side, &rows)?;
            }
        }
        Ok(())
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        let millisecond = self.unit.of_ms(1);
        let tables = self.keys.iter().enumerate().map(|(side, keys)| {
            let due = move |end: i64| end.saturating_sub(millisecond);
            checkpoint::layout(side, keys, self.ends[side], self.unit, due)
        });
        SpillLayout::new(&self.keys, tables.collect())
    }

    fn memory_bytes(&self) -> usize {
        self.held_bytes + self.counts.as_ref().map_or(0, MatchCounts::memory_bytes)
    }

    fn counts(&self) -> Counts {
        Counts { late_rows: self.late_rows, ..Counts::default() }
    }
}

#[cfg(test)]
mod tests {
    use datafusion::common::JoinType;
    use rainstorm_core::graph::OperatorSpec;
    use rainstorm_core::work;

    use super::*;
    use crate::operator::join::testing::{compare, greater, may_equal};
    use crate::operator::testing::{Harness, own_key};

    fn spec(join_type: JoinType, on: Vec<(usize, usize)>) -> WindowJoinSpec {
        WindowJoinSpec { join_type, on, left_window: (2, 3), right_window: (2, 3), filter: None }
    }

    fn join(spec: WindowJoinSpec) -> Harness {
        let join_type = spec.join_type;
        compare::harness(OperatorSpec::WindowJoin(spec), join_type)
    }

    #[test]
    fn a_window_is_joined_when_the_watermark_reaches_its_last_millisecond() {
        let mut test = join(spec(JoinType::Inner, vec![(0, 0)]));
        test.rows_at(0, "+ 1 5 0 10\n + 2 6 0 10\n + 1 7 10 20");
        test.rows_at(1, "+ 1 8 0 10\n + 1 9 10 20\n + ~ 3 0 10");
        assert_eq!(test.watermark(8), 8);
        test.expect("");
        test.watermark(9);
        test.expect("+ 1 5 0 10 1 8 0 10");
        test.watermark(19);
        test.expect("+ 1 7 10 20 1 9 10 20");
        assert_eq!(test.operator().memory_bytes(), 0);
    }

    #[test]
    fn late_rows_are_dropped_and_counted() {
        let mut test = join(spec(JoinType::Inner, vec![(0, 0)]));
        test.watermark(9);
        test.rows_at(0, "+ 1 5 0 10\n + 1 6 10 20\n + ~ 7 0 10");
        test.rows_at(1, "+ 1 8 0 10\n + 1 8 10 20");
        test.watermark(100);
        test.expect("+ 1 6 10 20 1 8 10 20");
        assert_eq!(test.operator().counts().late_rows, 3);
    }

    #[test]
    fn windows_of_one_end_and_different_starts_do_not_join() {
        let mut test = join(spec(JoinType::Full, vec![(0, 0)]));
        test.rows_at(0, "+ 1 5 0 10");
        test.rows_at(1, "+ 1 8 5 10");
        test.watermark(9);
        test.expect("+ 1 5 0 10 ~ ~ ~ ~\n + ~ ~ ~ ~ 1 8 5 10");
    }

    #[test]
    fn null_keys_have_no_match() {
        let mut test = join(spec(JoinType::Full, vec![(0, 0)]));
        test.rows_at(0, "+ ~ 5 0 10");
        test.rows_at(1, "+ ~ 8 0 10");
        test.watermark(9);
        test.expect("+ ~ 5 0 10 ~ ~ ~ ~\n + ~ ~ ~ ~ ~ 8 0 10");
    }

    #[test]
    fn without_keys_a_window_is_joined_by_the_filter_alone() {
        let filter = Some(greater("n", 1, "n", 5));
        let mut test = join(WindowJoinSpec { filter, ..spec(JoinType::Inner, vec![]) });
        test.rows_at(0, "+ 1 5 0 10\n + 2 9 0 10\n + 3 9 10 20");
        test.rows_at(1, "+ 7 8 0 10");
        test.watermark(19);
        test.expect("+ 2 9 0 10 7 8 0 10");
    }

    #[test]
    fn state_is_restored_at_another_parallelism() {
        let mut test = join(spec(JoinType::Full, vec![(0, 0)]));
        let rows = |n: i64| {
            let line = |key: i64| format!("+ {key} {n} 0 10\n + {key} {n} 10 20\n");
            (0..50).map(line).collect::<String>()
        };
        test.rows_at(0, &rows(1));
        test.rows_at(1, &rows(2));
        test.watermark(9);
        test.lines();
        let state = test.snapshot();
        let mut lines = vec![];
        for subtask in 0..3 {
            let mut restored = test.restored(&state, subtask, 3);
            restored.watermark(19);
            lines.extend(restored.lines());
        }
        lines.sort();
        let mut expected: Vec<_> =
            (0..50).map(|key| format!("+ {key} 1 10 20 {key} 2 10 20")).collect();
        expected.sort();
        assert_eq!(lines, expected);
    }

    #[test]
    fn a_window_that_was_joined_before_a_restore_is_not_joined_again() {
        let test = join(spec(JoinType::Full, vec![(0, 0)]));
        for (before, after) in [(1, 3), (3, 1)] {
            let mut state = vec![];
            for subtask in 0..before {
                let mut running = test.restored(&[], subtask, before);
                running.watermark(9);
                state.extend(running.snapshot());
            }
            for subtask in 0..after {
                let key = own_key(subtask, after);
                let mut restored = test.restored(&state, subtask, after);
                restored.rows_at(0, &format!("+ {key} 1 0 10\n + {key} 2 10 20"));
                restored.watermark(19);
                restored.expect(&format!("+ {key} 2 10 20 ~ ~ ~ ~"));
                assert_eq!(restored.operator().counts().late_rows, 1);
            }
        }
    }

    #[test]
    fn a_window_is_joined_once_for_each_key_though_subtasks_were_not_equally_far() {
        let test = join(spec(JoinType::Full, vec![(0, 0)]));
        let (slow, fast) = (own_key(0, 2), own_key(1, 2));
        let mut state = vec![];
        for (subtask, watermark) in [(0, 5), (1, 9)] {
            let mut running = test.restored(&[], subtask, 2);
            running.rows_at(0, &format!("+ {} 1 0 10", [slow, fast][subtask]));
            running.watermark(watermark);
            state.extend(running.snapshot());
        }
        let mut merged = test.restored(&state, 0, 1);
        merged.rows_at(1, &format!("+ {slow} 2 0 10\n + {fast} 2 0 10"));
        merged.watermark(9);
        merged.expect(&format!("+ {slow} 1 0 10 {slow} 2 0 10"));
        assert_eq!(merged.operator().counts().late_rows, 1);
    }

    #[tokio::test]
    async fn the_answer_is_that_of_a_batch_join() {
        for join_type in compare::JOIN_TYPES {
            for (on, condition) in [(vec![(0, 0)], "l.k = r.k"), (vec![], "true")] {
                for (seed, filtered) in [(1, false), (2, true), (3, true)] {
                    let case = compare::Case::random(seed, 60);
                    let filter = filtered.then(|| greater("n", 5, "n", 1));
                    let mut test = join(WindowJoinSpec { filter, ..spec(join_type, on.clone()) });
                    for (left, right) in case.split(0, seed).into_iter().zip(case.split(1, seed)) {
                        test.batch_at(0, Batch::insert(left));
                        test.batch_at(1, Batch::insert(right));
                    }
                    test.end(1);
                    let filter = if filtered { "l.n < r.n" } else { "true" };
                    let window = "l.ws = r.ws AND l.we = r.we";
                    let condition = format!("{condition} AND {window} AND {filter}");
                    case.check(&mut test, join_type, &condition).await;
                }
            }
        }
    }

    #[test]
    fn not_in_is_decided_within_each_window_without_forming_pairs() {
        work::assert_near_linear(50, |count| {
            let filter = Some(may_equal(&[(1, 5)], false));
            let mut test = join(WindowJoinSpec { filter, ..spec(JoinType::LeftAnti, vec![]) });
            for n in 0..count {
                test.rows_at(0, &format!("+ 0 {n} 0 10\n + 0 ~ 0 10\n + 0 {n} 10 20"));
                test.rows_at(1, &format!("+ 0 {} 0 10\n + 0 ~ 10 20", n + 1));
            }
            test.rows_at(0, "+ 0 ~ 20 30");
            test.watermark(29);
            test.expect("+ 0 0 0 10\n + 0 ~ 20 30");
            assert_eq!(test.operator().memory_bytes(), 0);
        });
    }

    #[test]
    fn small_windows_are_emitted_together_with_pauses_in_between() {
        let mut test = join(spec(JoinType::Left, vec![(0, 0)]));
        let rows: Vec<_> = (0..3000).map(|start| format!("+ 1 5 {start} {}", start + 1)).collect();
        test.rows_at(0, &rows.join("\n"));
        test.watermark(3000);
        let sizes: Vec<_> = test.batches().iter().map(Batch::num_rows).collect();
        assert_eq!((sizes.len(), sizes.iter().sum::<usize>()), (3, 3000));
        assert!(test.most_rows_at_once() < 1500);
    }
}
