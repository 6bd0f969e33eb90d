//! `WindowAggregate`: aggregation per window and key, in a single phase or as the final phase.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::columns::{cast_to_field, milliseconds};
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{
    FinalWindowAggregateSpec, OperatorNode, Window, WindowAggregateSpec, WindowSpec,
};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use super::clock::WindowClock;
use super::lateness::{Admission, admit, shape};
use super::local_window_aggregate::LocalRows;
use super::partial_groups::Grouping;
use super::slice_store::Slices;
use super::slicing::{RowSelection, Slicing, Span, divide_batch, divide_by_window, window_columns};
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::table::watermarks::KeyGroupWatermarks;
use crate::state::{Counts, EventTimeStatus, SpillLayout, StateReader, StateWriter};

/// Aggregates each row once, into its slice, and emits a window when the watermark passes its end.
/// Windows are emitted in the order of their ends, each with its non-empty groups. One slice can
/// belong to millions of windows, so the next window is derived from the slices, and the operator
/// pauses between windows.
///
/// In processing time, the output watermark derives from the clock instead of the input.
///
/// State: the [`Slices`], [`KeyGroupWatermarks`] and, in processing time, the [`WindowClock`].
pub(crate) struct WindowAggregate {
    window: WindowSpec,
    /// Whether the input consists of partial aggregates from the local phase.
    merges: bool,
    input_keys: Vec<usize>,
    slices: Slices,
    firing: Option<Firing>,
    /// Windows whose [time](Span::time) is at or below this watermark have fired.
    watermarks: KeyGroupWatermarks,
    /// The clock, for processing-time windows.
    clock: Option<WindowClock>,
    /// The memory used by the last firing. It counts until the next rows or flush.
    fired_bytes: usize,
    late_rows: u64,
    partly_late_rows: u64,
    untimed_rows: u64,
    schema: SchemaRef,
    key_group_count: u16,
}

/// The progress of firing the windows that are due.
#[derive(Clone, Copy)]
struct Firing {
    /// Windows whose [time](Span::time) is not above this are due.
    until: TimestampMs,
    /// The window that fired last.
    last: Option<Span>,
}

impl WindowAggregate {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` for invalid window lengths; `Compute` if a function rejects its arguments.
    pub(crate) fn new(
        spec: &WindowAggregateSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        if let Some(window) = shape(spec.window) {
            window.validate()?;
        }
        let grouping = Grouping::new(&spec.keys, &spec.aggregates, &node.inputs[0])?;
        Ok(Self {
            window: spec.window,
            merges: false,
            input_keys: spec.keys.clone(),
            slices: Slices::new(grouping),
            firing: None,
            watermarks: KeyGroupWatermarks::of_windows(
                context.key_groups.clone(),
                context.key_group_count,
            ),
            clock: match spec.window {
                WindowSpec::ProcessingTime { window } => Some(WindowClock::new(window)),
                WindowSpec::EventTime { .. } | WindowSpec::Attached { .. } => None,
            },
            fired_bytes: 0,
            late_rows: 0,
            partly_late_rows: 0,
            untimed_rows: 0,
            schema: Arc::clone(&node.output),
            key_group_count: context.key_group_count,
        })
    }

    /// Creates the final phase of a two-phase aggregate.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub(crate) fn of_partial(
        spec: &FinalWindowAggregateSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let whole = OperatorNode { inputs: vec![Arc::clone(&spec.rows)], ..node.clone() };
        let input_keys = (0..spec.whole.keys.len()).collect();
        Ok(Self { merges: true, input_keys, ..Self::new(&spec.whole, &whole, context)? })
    }

    fn add(&mut self, batch: Batch, now: TimestampMs, out: &mut Output) -> Result<()> {
        let now = self.clock.as_ref().map_or(now, |clock| clock.time_of_rows(now));
        let arguments_of = |batch: &Batch| self.slices.grouping().arguments(batch.rows());
        let Some((batch, arguments)) = out.failures.evaluate(batch, arguments_of)? else {
            return Ok(());
        };
        let (spans, without) = divide_batch(self.window, &batch, now)?;
        self.untimed_rows += without as u64;
        let rows = insertions(batch)?;
        let keys = self.slices.grouping().keys(&rows);
        for (span, selected) in spans {
            let Admission { accepted, partly_late, late } =
                admit(self.window, &self.watermarks, (span, selected), &keys)?;
            self.partly_late_rows += partly_late.len() as u64;
            if late.len() > 0 {
                self.late_rows += late.len() as u64;
                out.push_late(|| late.pick_rows(&rows))?;
            }
            if accepted.len() > 0 {
                self.slices.update(span, &accepted, &keys, &arguments)?;
            }
        }
        Ok(())
    }

    /// Adds partial aggregates.
    fn merge(&mut self, batch: Batch) -> Result<()> {
        let rows = insertions(batch)?;
        let local = LocalRows::of(rows.columns(), self.slices.grouping())?;
        let LocalRows { slice: [start, end], part, .. } = local;
        let keys = &part[..self.slices.grouping().num_keys()];
        let (spans, _) = divide_by_window(&milliseconds(start)?, &milliseconds(end)?);
        for (span, groups) in spans {
            let Admission { accepted, partly_late, late } =
                admit(self.window, &self.watermarks, (span, groups), keys)?;
            self.partly_late_rows += local.count(&partly_late)?;
            self.late_rows += local.count(&late)?;
            if accepted.len() > 0 {
                self.slices.merge(span, &accepted, part)?;
            }
        }
        Ok(())
    }

    /// Returns for each row of keys whether a window of this time has fired for it.
    fn have_fired(&self, time: TimestampMs, keys: &[ArrayRef], rows: usize) -> Result<Vec<bool>> {
        let mut hashes = vec![0; rows];
        if !keys.is_empty() {
            hash_columns(keys, &mut hashes)?;
        }
        Ok(hashes.into_iter().map(|hash| self.watermarks.has_closed(time, hash)).collect())
    }

    /// Returns the first window that has rows and has not fired, if it is due.
    fn next_due(&self, firing: Firing) -> Option<Span> {
        let is_open =
            |window: Span| window.time() > self.watermarks.minimum() && Some(window) > firing.last;
        let next = match shape(self.window) {
            None => self.slices.first(),
            Some(cut) => self.slices.spans().find_map(|slice| cut.first_window(slice, is_open)),
        };
        next.filter(|window| window.time() <= firing.until)
    }

    fn fire_until(&mut self, until: TimestampMs, out: &mut Output) -> Result<()> {
        self.firing = Some(Firing { until, last: None });
        self.resume(out)
    }

    fn fire(&mut self, window: Span, out: &mut Output) -> Result<()> {
        out.expect(self.slices.bytes_to_fire(window))?;
        self.slices.skipped = out.failures.skips().then(Vec::new);
        let (columns, groups) = match shape(self.window) {
            None => self.slices.take(&[window])?,
            Some(cut) => self.fire_slices(cut, window)?,
        };
        self.fired_bytes = self.fired_bytes.max(self.slices.take_fired_bytes());
        self.report_skipped(window, out)?;
        if groups == 0 {
            return Ok(());
        }
        let (columns, groups) = self.unfired(window, columns, groups)?;
        let columns = columns
            .into_iter()
            .zip(self.schema.fields())
            .map(|(column, field)| cast_to_field(column, field))
            .collect::<Result<Vec<_>>>()?;
        // All batches share the same window columns.
        let of_window =
            window_columns(&vec![window; groups.min(TARGET_BATCH_ROWS)], self.schema.fields());
        for first in (0..groups).step_by(TARGET_BATCH_ROWS) {
            let length = TARGET_BATCH_ROWS.min(groups - first);
            let rows = columns.iter().map(|column| column.slice(first, length));
            let rows = rows.chain(of_window.iter().map(|column| column.slice(0, length)));
            let rows = RecordBatch::try_new(Arc::clone(&self.schema), rows.collect())
                .map_err(|error| Error::compute("build the results of a window", error))?;
            out.push_own(Batch::insert(rows));
        }
        Ok(())
    }

    /// Reports the groups of a window whose results have failed, with their keys and the window's bounds.
    fn report_skipped(&mut self, window: Span, out: &mut Output) -> Result<()> {
        let fields = self.schema.fields();
        for (keys, error) in self.slices.skipped.take().into_iter().flatten() {
            let (keys, 1) = self.unfired(window, keys, 1)? else { continue };
            let bounds = window_columns(&[window], fields);
            let bounds = fields[fields.len() - bounds.len()..].iter().zip(bounds).take(2);
            let columns = fields.iter().zip(keys).chain(bounds);
            let row =
                RecordBatch::try_from_iter(columns.map(|(field, column)| (field.name(), column)));
            let row = row.map_err(|error| Error::compute("read the key of a group", error))?;
            out.failures.add(&Batch::insert(row), Some(1), error)?;
        }
        Ok(())
    }

    /// Removes the groups for which the window had already fired before a restore merged them with
    /// other key groups, or before the watermark was reset.
    fn unfired(
        &self,
        window: Span,
        columns: Vec<ArrayRef>,
        groups: usize,
    ) -> Result<(Vec<ArrayRef>, usize)> {
        if window.time() > self.watermarks.maximum()
            && !self.watermarks.bars(window.time(), window.time())
        {
            return Ok((columns, groups));
        }
        let keys = &columns[..self.slices.grouping().num_keys()];
        let has_fired = self.have_fired(window.time(), keys, groups)?;
        let [unfired, _] = RowSelection::Range(0..groups).divide(&has_fired);
        let columns = columns.iter().map(|column| unfired.pick(column)).collect::<Result<_>>()?;
        Ok((columns, unfired.len()))
    }

    fn fire_slices(&mut self, cut: Window, window: Span) -> Result<(Vec<ArrayRef>, usize)> {
        let spans = self.slices.within(window);
        let (done, alive): (Vec<Span>, Vec<Span>) =
            spans.iter().partition(|slice| cut.last_window(**slice) <= window);
        if alive.is_empty() {
            return self.slices.take(&done);
        }
        if matches!(cut, Window::Cumulate { .. }) {
            // All later windows contain these slices, so they are merged only once.
            return self.slices.cumulate(&spans);
        }
        let result = self.slices.read(&spans);
        self.slices.remove(&done);
        result
    }
}

/// Returns the rows of a batch, and fails if it contains retractions.
pub(crate) fn insertions(batch: Batch) -> Result<RecordBatch> {
    let (rows, weights) = batch.into_parts();
    if weights.is_some_and(|weights| weights.values().iter().any(|weight| *weight < 0)) {
        return Err(Error::Invalid("WindowAggregate does not accept retractions".to_owned()));
    }
    Ok(rows)
}

impl Operator for WindowAggregate {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        self.fired_bytes = 0;
        if self.merges { self.merge(batch) } else { self.add(batch, now, out) }
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        if self.clock.is_some() && watermark < Watermark::MAX {
            return Ok(Watermark::MIN);
        }
        self.fire_until(watermark.0, out)?;
        Ok(watermark)
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        let Some(clock) = &mut self.clock else { return Ok(None) };
        let passed = clock.advance(now);
        self.fire_until(passed, out)?;
        Ok(Some(Watermark(passed)))
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.clock.as_ref().map(WindowClock::next_timer)
    }

    fn flush(&mut self, _out: &mut Output) -> Result<()> {
        self.fired_bytes = 0;
        Ok(())
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let Some(mut firing) = self.firing.take() else { return Ok(()) };
        while let Some(window) = self.next_due(firing) {
            self.fire(window, out)?;
            self.watermarks.note_fired(window.time(), window.time());
            firing.last = Some(window);
            if out.is_full() {
                self.firing = Some(firing);
                out.pause();
                return out.coalesce();
            }
        }
        if self.clock.is_none() || firing.until < TimestampMs::MAX {
            // At the end of the input, windows of processing time fire early. The clock's time is
            // saved as it is, because another subtask may resume from it.
            self.watermarks.advance(firing.until);
        }
        out.coalesce()
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.slices.snapshot(writer, self.key_group_count)?;
        if let Some(clock) = &self.clock {
            clock.write(writer)?;
        }
        self.watermarks.write(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.watermarks.restore(state)?;
        self.slices.restore(state)?;
        match &mut self.clock {
            Some(clock) => clock.restore(state),
            None => Ok(()),
        }
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        let cut = shape(self.window);
        let slices = self.slices.layout(move |slice, passed| match cut {
            None => Some(slice.time()),
            Some(cut) => cut.first_window(slice, |it| it.time() > passed).map(Span::time),
        });
        let layout = SpillLayout::new(std::slice::from_ref(&self.input_keys), vec![slices])?;
        Some(SpillLayout { headroom: 2, ..layout })
    }

    fn clock_watermark(&self, now: TimestampMs) -> Option<TimestampMs> {
        self.clock.as_ref().map(|clock| clock.time_of_rows(now) - 1)
    }

    fn memory_bytes(&self) -> usize {
        self.slices.memory_bytes() + self.fired_bytes
    }

    fn event_time(&self) -> EventTimeStatus {
        let next = self.next_due(Firing { until: TimestampMs::MAX, last: None });
        EventTimeStatus {
            late_rows: self.late_rows,
            partly_late_rows: self.partly_late_rows,
            next_window_end: next.map(|window| window.end),
        }
    }

    fn counts(&self) -> Counts {
        Counts { late_rows: self.late_rows, untimed_rows: self.untimed_rows, ..Counts::default() }
    }
}

#[cfg(test)]
mod tests;
