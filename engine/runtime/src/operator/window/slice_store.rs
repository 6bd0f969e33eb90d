//! The partial aggregates of each slice, and how windows are computed from them.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::size::held_bytes;
use rainstorm_core::hash::{hash_columns, key_group};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::partial_groups::{Grouping, PartialGroups};
use super::slicing::{RowSelection, Span, divide_by_span};
use crate::operator::aggregate::call::Arguments;
use crate::operator::failures::{Failures, OnFailure};
use crate::state::spill::layout::TableLayout;
use crate::state::table::columns::{int64_column, unnamed_batch};
use crate::state::table::lists::{AppendLists, ListProgress};
use crate::state::{StateReader, StateWriter};

const VERSION: u16 = 2;
/// Columns of the state before those of a part: the slice's start and end.
const SPAN_COLUMNS: usize = 2;
/// A slice gains one sealed part per barrier. More than this many are merged into one.
const PARTS_MAX: usize = 16;
/// The overhead of a slice, fixed and per key or state column. Sessions and `HOP` can have about as
/// many slices as rows.
const SLICE_BYTES: usize = 384;
const COLUMN_BYTES: usize = 256;

/// The groups of one slice: sealed parts, oldest first, and the open part that takes new rows.
#[derive(Default)]
struct SliceGroups {
    parts: Vec<RecordBatch>,
    /// The size of `parts`, measured when each is added rather than per batch.
    parts_bytes: usize,
    saved: ListProgress,
    open: Option<PartialGroups>,
    held_bytes: usize,
}

impl SliceGroups {
    fn open(&mut self, grouping: &Grouping) -> Result<&mut PartialGroups> {
        match &mut self.open {
            Some(groups) => Ok(groups),
            open => Ok(open.insert(PartialGroups::new(grouping)?)),
        }
    }

    fn seal(&mut self, grouping: &Grouping) -> Result<()> {
        if let Some(open) = self.open.take() {
            self.add_part(open.seal(grouping)?);
        }
        if self.parts.len() > PARTS_MAX {
            let merged = merge(grouping, self.parts.drain(..))?.seal(grouping)?;
            (self.parts_bytes, self.saved) = (0, ListProgress::Nothing);
            self.add_part(merged);
        }
        Ok(())
    }

    fn add_part(&mut self, part: RecordBatch) {
        self.parts_bytes += held_bytes(&part);
        self.parts.push(part);
    }

    /// Measures the memory again and returns the change.
    fn measure(&mut self) -> isize {
        let open = self.open.as_ref().map_or(0, PartialGroups::memory_bytes);
        let before = std::mem::replace(&mut self.held_bytes, self.parts_bytes + open);
        self.held_bytes as isize - before as isize
    }
}

/// Merges parts, releasing each owned one once it is read.
fn merge<P: Borrow<RecordBatch>>(
    grouping: &Grouping,
    parts: impl Iterator<Item = P>,
) -> Result<PartialGroups> {
    merge_into(PartialGroups::new(grouping)?, grouping, parts)
}

fn merge_into<P: Borrow<RecordBatch>>(
    mut merged: PartialGroups,
    grouping: &Grouping,
    parts: impl Iterator<Item = P>,
) -> Result<PartialGroups> {
    for part in parts {
        let part: &RecordBatch = part.borrow();
        merged.merge(grouping, part.num_rows(), part.columns())?;
    }
    Ok(merged)
}

/// The slices of a window aggregate, by span.
///
/// Reading DataFusion's accumulators consumes them, so a slice is first *sealed* into an immutable
/// *part* of keys and partial states, unless it is read for the last time.
///
/// State: the keyed table `slices`, version 2, written through [`AppendLists`]. Columns: the start
/// and end of the slice, the keys, then the partial state of each aggregate.
pub(crate) struct Slices {
    grouping: Grouping,
    by_span: BTreeMap<Span, SliceGroups>,
    lists: AppendLists,
    held_bytes: usize,
    bytes_per_slice: usize,
    fired_bytes: usize,
    /// If present, a group whose result fails is left out, and is listed here with its key.
    pub(crate) skipped: Option<Vec<(Vec<ArrayRef>, Error)>>,
}

impl Slices {
    /// Creates an instance without slices.
    pub(crate) fn new(grouping: Grouping) -> Self {
        let lists = AppendLists::new("slices", VERSION);
        let bytes_per_slice = SLICE_BYTES + COLUMN_BYTES * grouping.num_columns();
        let by_span = BTreeMap::new();
        Self {
            grouping,
            by_span,
            lists,
            held_bytes: 0,
            bytes_per_slice,
            fired_bytes: 0,
            skipped: None,
        }
    }

    /// Returns the keys and aggregates.
    pub(crate) fn grouping(&self) -> &Grouping {
        &self.grouping
    }

    /// Returns the slices in order.
    pub(crate) fn spans(&self) -> impl Iterator<Item = Span> {
        self.by_span.keys().copied()
    }

    /// Adds rows to a slice.
    pub(crate) fn update(
        &mut self,
        span: Span,
        rows: &RowSelection,
        keys: &[ArrayRef],
        arguments: &[Arguments],
    ) -> Result<()> {
        let keys = keys.iter().map(|key| rows.pick(key)).collect::<Result<Vec<_>>>()?;
        let arguments =
            arguments.iter().map(|argument| argument.pick(rows)).collect::<Result<Vec<_>>>()?;
        self.change(span, |slice, grouping| {
            slice.open(grouping)?.update(grouping, rows.len(), &keys, &arguments)
        })
    }

    /// Merges sealed groups, given as keys and partial states, into a slice.
    pub(crate) fn merge(
        &mut self,
        span: Span,
        rows: &RowSelection,
        part: &[ArrayRef],
    ) -> Result<()> {
        let part = part.iter().map(|column| rows.pick(column)).collect::<Result<Vec<_>>>()?;
        self.change(span, |slice, grouping| {
            slice.open(grouping)?.merge(grouping, rows.len(), &part)
        })
    }

    /// Adds a sealed part to a slice.
    fn add_part(&mut self, span: Span, part: RecordBatch) -> Result<()> {
        self.change(span, |slice, _| {
            slice.add_part(part);
            Ok(())
        })
    }

    fn change(
        &mut self,
        span: Span,
        change: impl FnOnce(&mut SliceGroups, &Grouping) -> Result<()>,
    ) -> Result<()> {
        let slice = self.by_span.entry(span).or_default();
        change(slice, &self.grouping)?;
        self.held_bytes = self.held_bytes.saturating_add_signed(slice.measure());
        Ok(())
    }

    fn remove_one(&mut self, span: Span) -> Option<SliceGroups> {
        let slice = self.by_span.remove(&span)?;
        self.held_bytes -= slice.held_bytes;
        Some(slice)
    }

    /// Returns the slices that lie within a window, in order.
    pub(crate) fn within(&self, window: Span) -> Vec<Span> {
        let after = Span { end: window.start.saturating_add(1), start: i64::MIN };
        let last = Span { end: window.end, start: i64::MAX };
        let found = self.by_span.range(after..=last).map(|(span, _)| *span);
        found.filter(|span| span.start >= window.start).collect()
    }

    /// Returns the extra memory that computing a window's results takes.
    pub(crate) fn bytes_to_fire(&self, window: Span) -> usize {
        // A whole window that a checkpoint has sealed is merged again before it is evaluated.
        if let Some(whole) = self.by_span.get(&window).filter(|slice| !slice.parts.is_empty()) {
            return 2 * whole.held_bytes;
        }
        let slices = self.within(window).into_iter().filter_map(|span| self.by_span.get(&span));
        slices.map(|slice| slice.held_bytes).sum()
    }

    /// Returns the first slice.
    pub(crate) fn first(&self) -> Option<Span> {
        self.by_span.first_key_value().map(|(span, _)| *span)
    }

    /// Merges slices that are read for the last time into columns of keys and results, with their
    /// number of rows.
    pub(crate) fn take(&mut self, spans: &[Span]) -> Result<(Vec<ArrayRef>, usize)> {
        let merged = self.take_groups(spans)?;
        // The merged groups, plus their input or output.
        self.fired_bytes = 2 * merged.memory_bytes();
        self.finish(merged)
    }

    /// Returns the keys and results of groups, and their number.
    fn finish(&mut self, groups: PartialGroups) -> Result<(Vec<ArrayRef>, usize)> {
        let grouping = &self.grouping;
        let Some(skipped) = &mut self.skipped else { return groups.finish(grouping) };
        // Evaluating consumes the groups, so each attempt starts from their state.
        let state = Batch::insert(groups.seal(grouping)?);
        let mut failures = Failures::default();
        failures.policy = OnFailure::Skip { expires: false };
        let results = failures.evaluate(state, |state| {
            merge(grouping, [state.rows()].into_iter())?.finish(grouping)
        })?;
        skipped.extend(failures.skipped.into_iter().filter_map(|group| {
            Some((group.row.columns()[..grouping.num_keys()].to_vec(), group.error?))
        }));
        Ok(results.map_or_default(|(_, results)| results))
    }

    /// Removes a slice and returns it as one sealed part.
    pub(crate) fn take_part(&mut self, span: Span) -> Result<RecordBatch> {
        let merged = self.take_groups(&[span])?;
        merged.seal(&self.grouping)
    }

    fn take_groups(&mut self, spans: &[Span]) -> Result<PartialGroups> {
        let mut taken: Vec<SliceGroups> =
            spans.iter().filter_map(|span| self.remove_one(*span)).collect();
        // Merges into the first slice's open groups, which are the largest with `CUMULATE`. That
        // requires it to have no parts: they are older, which matters to `FIRST_VALUE`.
        let first = taken.first_mut().filter(|slice| slice.parts.is_empty());
        let open = first.and_then(|slice| slice.open.take());
        for slice in &mut taken {
            slice.seal(&self.grouping)?;
        }
        let parts = taken.into_iter().flat_map(|slice| slice.parts);
        match open {
            Some(open) => merge_into(open, &self.grouping, parts),
            None => merge(&self.grouping, parts),
        }
    }

    /// Merges slices that will be read again into columns of keys and results, with their number
    /// of rows.
    pub(crate) fn read(&mut self, spans: &[Span]) -> Result<(Vec<ArrayRef>, usize)> {
        for span in spans {
            self.change(*span, SliceGroups::seal)?;
        }
        let parts = spans.iter().filter_map(|span| self.by_span.get(span));
        let merged = merge(&self.grouping, parts.flat_map(|slice| &slice.parts))?;
        // The merged groups, plus their input or output.
        self.fired_bytes = 2 * merged.memory_bytes();
        self.finish(merged)
    }

    /// Returns and resets the memory used to compute the last results.
    pub(crate) fn take_fired_bytes(&mut self) -> usize {
        std::mem::take(&mut self.fired_bytes)
    }

    /// Merges slices into the first of them, for `CUMULATE`, where all later windows contain them.
    /// Returns the key and result columns and their number of rows.
    pub(crate) fn cumulate(&mut self, spans: &[Span]) -> Result<(Vec<ArrayRef>, usize)> {
        let Some(first) = spans.first() else { return self.take(spans) };
        if self.skipped.is_some() {
            let part = self.take_groups(spans)?.seal(&self.grouping)?;
            self.add_part(*first, part)?;
            return self.read(&[*first]);
        }
        let mut merged = self.take_groups(spans)?;
        let result = merged.read(&self.grouping)?;
        self.fired_bytes = merged.memory_bytes();
        self.change(*first, |slice, _| {
            slice.open = Some(merged);
            Ok(())
        })?;
        Ok(result)
    }

    /// Drops slices.
    pub(crate) fn remove(&mut self, spans: &[Span]) {
        for span in spans {
            self.remove_one(*span);
        }
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.held_bytes + self.by_span.len() * self.bytes_per_slice
    }

    /// Seals all slices and writes their new parts, in order.
    pub(crate) fn snapshot(
        &mut self,
        writer: &mut StateWriter,
        key_group_count: u16,
    ) -> Result<()> {
        let spans: Vec<Span> = self.by_span.keys().copied().collect();
        spans.into_iter().try_for_each(|span| self.change(span, SliceGroups::seal))?;
        self.lists.begin(self.by_span.values_mut().map(|slice| &mut slice.saved), writer)?;
        for (span, SliceGroups { parts, saved, .. }) in &mut self.by_span {
            for part in &parts[saved.take_unsaved(parts.len())] {
                let groups = key_groups(part, self.grouping.num_keys(), key_group_count)?;
                self.lists.write(*saved, with_span(*span, part)?, Some(groups), writer)?;
            }
        }
        writer.gather()
    }

    /// Returns the layout of the state. `due` returns the time of a slice's first window after a
    /// watermark.
    pub(crate) fn layout(
        &self,
        due: impl Fn(Span, TimestampMs) -> Option<TimestampMs> + Send + Sync + 'static,
    ) -> TableLayout {
        let keys = SPAN_COLUMNS..SPAN_COLUMNS + self.grouping.num_keys();
        TableLayout::new("slices", VERSION, keys).due_by(move |rows, passed| {
            let (starts, ends) = (int64_column(rows, 0)?, int64_column(rows, 1)?);
            let spans = starts.values().iter().zip(ends.values());
            Ok(spans.map(|(start, end)| due(Span { end: *end, start: *start }, passed)).collect())
        })
    }

    /// Restores the slices that were written.
    pub(crate) fn restore(&mut self, state: &StateReader) -> Result<()> {
        for rows in state.keyed("slices", VERSION)? {
            let (starts, ends) = (int64_column(&rows, 0)?, int64_column(&rows, 1)?);
            let (spans, _) = divide_by_span(rows.num_rows(), |row, _| {
                Some(Span { end: ends.value(row), start: starts.value(row) })
            });
            for (span, picked) in spans {
                let columns = rows.columns()[SPAN_COLUMNS..].iter();
                // Copied, so that a dropped slice does not stay in memory through a shared buffer.
                let columns = columns.map(|column| picked.copy(column)).collect::<Result<_>>()?;
                self.add_part(span, unnamed_batch(columns, picked.len())?)?;
            }
        }
        Ok(())
    }
}

/// Returns the key groups of a part whose first columns are keys.
fn key_groups(part: &RecordBatch, keys: usize, count: u16) -> Result<Vec<u16>> {
    if keys == 0 {
        return Ok(vec![0; part.num_rows()]);
    }
    let mut hashes = Vec::new();
    hash_columns(&part.columns()[..keys], &mut hashes)?;
    Ok(hashes.into_iter().map(|hash| key_group(hash, count)).collect())
}

/// Puts the span before a part's columns.
fn with_span(span: Span, rows: &RecordBatch) -> Result<RecordBatch> {
    let count = rows.num_rows();
    let mut columns: Vec<ArrayRef> = vec![
        Arc::new(Int64Array::from_value(span.start, count)),
        Arc::new(Int64Array::from_value(span.end, count)),
    ];
    columns.extend(rows.columns().iter().cloned());
    unnamed_batch(columns, count)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::operator::testing::schema;

    #[test]
    fn what_is_held_is_what_the_parts_hold_however_they_came() {
        let grouping = Grouping::new(&[0], &[], &schema("k:int")).expect("a grouping");
        let mut slices = Slices::new(grouping);
        let keys = |range: Range<i64>| {
            unnamed_batch(vec![Arc::new(Int64Array::from_iter_values(range))], 100).expect("keys")
        };
        let spans = [Span { end: 10, start: 0 }, Span { end: 20, start: 10 }];
        for turn in 0..=PARTS_MAX as i64 {
            slices.add_part(spans[0], keys(turn * 50..turn * 50 + 100)).expect("is added");
        }
        slices.add_part(spans[1], keys(0..100)).expect("is added");
        let held = |slices: &Slices| -> usize {
            let parts = slices.by_span.values().flat_map(|slice| &slice.parts);
            parts.map(held_bytes).sum::<usize>() + slices.by_span.len() * slices.bytes_per_slice
        };
        assert_eq!(slices.memory_bytes(), held(&slices));
        slices.read(&spans[..1]).expect("is read");
        assert_eq!(slices.by_span[&spans[0]].parts.len(), 1, "too many parts are merged");
        assert_eq!(slices.memory_bytes(), held(&slices));
        let (_, groups) = slices.cumulate(&spans).expect("is read");
        assert_eq!(groups, PARTS_MAX * 50 + 100);
        slices.read(&spans[..1]).expect("is read");
        assert_eq!(slices.memory_bytes(), held(&slices));
        slices.remove(&spans);
        assert_eq!(slices.memory_bytes(), 0);
    }

    #[test]
    fn large_parts_are_written_as_they_are_and_come_back_with_the_small_ones() {
        let grouping = || Grouping::new(&[0], &[], &schema("k:int")).expect("a grouping");
        let mut slices = Slices::new(grouping());
        let sizes = [60_000, 50_000, 30, 10];
        let span = |index: usize| Span { end: index as i64 * 10 + 10, start: index as i64 * 10 };
        for (index, size) in sizes.into_iter().enumerate() {
            let keys = Arc::new(Int64Array::from_iter_values(0..size));
            slices
                .add_part(span(index), unnamed_batch(vec![keys], size as usize).expect("keys"))
                .unwrap();
        }
        let mut writer = StateWriter::default();
        slices.snapshot(&mut writer, 256).expect("is written");
        let tables = writer.finish().0;
        assert_eq!(
            tables.iter().map(|it| it.rows.num_rows()).collect::<Vec<_>>(),
            [60_000, 50_000, 40]
        );
        let shared = |table: &crate::state::StateTable| {
            let part = &slices.by_span[&span(1)].parts[0];
            table.rows.column(SPAN_COLUMNS).to_data().ptr_eq(&part.column(0).to_data())
        };
        assert!(shared(&tables[1]), "the state's own memory");
        let mut restored = Slices::new(grouping());
        restored.restore(&StateReader::new(tables, 0..256)).expect("is read");
        for (index, size) in sizes.into_iter().enumerate() {
            let parts = &restored.by_span[&span(index)].parts;
            assert_eq!(parts.iter().map(RecordBatch::num_rows).sum::<usize>(), size as usize);
        }
    }
}
