//! `UpdatingWindowAggregate`: aggregation per window and key, with early results or corrections.

use std::sync::Arc;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::datatypes::{Schema, SchemaRef};
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::graph::{OperatorNode, UpdatingWindowAggregateSpec, WindowSpec};
use rainstorm_core::hash::hash_keys;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use super::lateness::admit;
use super::slicing::{Span, divide_batch, window_columns};
use super::window_assign::WindowAssign;
use crate::operator::aggregate::group_aggregate::windows::WindowGroups;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::{Counts, EventTimeStatus, SpillLayout, StateReader, StateWriter};

/// Maintains one result row for each key of each open window. A row is aggregated once for each of its windows.
///
/// The output watermark is the time up to which windows have closed, so no change is late downstream.
///
/// State: that of [`WindowGroups`].
pub(crate) struct UpdatingWindowAggregate {
    spec: UpdatingWindowAggregateSpec,
    /// `None` if the rows carry their windows.
    assign: Option<WindowAssign>,
    /// The input columns, followed by those of a window.
    assigned: SchemaRef,
    groups: WindowGroups,
    /// The work that continues after a pause.
    paused: Paused,
    status: EventTimeStatus,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Paused {
    Flush,
    /// The assignment of a batch that arrived at this time.
    Assign(TimestampMs),
    /// A flush, after which the closed windows are freed.
    Close,
}

impl UpdatingWindowAggregate {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` for windows of processing time, which must be assigned before; `Compute` if a function rejects
    /// its arguments.
    pub(crate) fn new(
        spec: &UpdatingWindowAggregateSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let window = node.output.fields().iter().skip(spec.aggregate.keys.len()).take(3);
        let fields: Vec<_> = node.inputs[0].fields().iter().chain(window).cloned().collect();
        let assigned = Arc::new(Schema::new(fields));
        let assign = match &spec.aggregate.window {
            window @ WindowSpec::EventTime { .. } => Some(WindowAssign::new(window, &assigned)?),
            WindowSpec::Attached { .. } => None,
            WindowSpec::ProcessingTime { .. } => {
                return Err(Error::Invalid("updating windows cannot read the clock".to_owned()));
            }
        };
        let node = OperatorNode { inputs: vec![Arc::clone(&assigned)], ..node.clone() };
        Ok(Self {
            spec: spec.clone(),
            assign,
            assigned,
            groups: WindowGroups::new(spec, &node, context)?,
            paused: Paused::Flush,
            status: EventTimeStatus::default(),
        })
    }

    fn report_late(&mut self, batch: &Batch, now: TimestampMs, out: &mut Output) -> Result<()> {
        let window = self.spec.aggregate.window;
        let keys: Vec<_> =
            self.spec.aggregate.keys.iter().map(|key| Arc::clone(batch.column(*key))).collect();
        for slice in divide_batch(window, batch, now)?.0 {
            let admission = admit(window, &self.groups.closed, slice, &keys)?;
            self.status.partly_late_rows += admission.partly_late.len() as u64;
            if admission.late.len() > 0 {
                self.status.late_rows += admission.late.len() as u64;
                out.push_late(|| admission.late.pick_rows(batch.rows()))?;
            }
        }
        Ok(())
    }

    /// Appends the window columns to rows that have the bounds of their windows.
    fn with_windows(&self, batch: &Batch, start: usize, end: usize) -> Result<Batch> {
        let starts = milliseconds(batch.column(start))?;
        let ends = milliseconds(batch.column(end))?;
        let span = |row| Span { end: ends.value(row), start: starts.value(row) };
        let windows: Vec<_> = (0..batch.num_rows()).map(span).collect();
        let columns =
            [batch.rows().columns(), &window_columns(&windows, self.assigned.fields())].concat();
        let rows = RecordBatch::try_new(Arc::clone(&self.assigned), columns);
        batch.with_rows(rows.map_err(|error| Error::compute("append the windows of rows", error))?)
    }

    /// Aggregates the assigned rows whose windows are open, and pauses if the assignment has.
    fn add(&mut self, mut assigned: Output, now: TimestampMs, out: &mut Output) -> Result<()> {
        for batch in assigned.drain() {
            let closed = &self.groups.closed;
            let times = milliseconds(batch.column(self.assigned.fields().len() - 1))?;
            let hashes = if closed.is_uniform() {
                Vec::new()
            } else {
                hash_keys(batch.rows(), &self.spec.aggregate.keys)?
            };
            let is_open =
                |row| !closed.has_closed(times.value(row), hashes.get(row).copied().unwrap_or(0));
            let are_open =
                BooleanArray::from((0..batch.num_rows()).map(is_open).collect::<Vec<_>>());
            self.groups.update(batch.filter(&are_open)?, now, out)?;
        }
        if assigned.take_pause() {
            self.paused = Paused::Assign(now);
            out.pause();
        } else if self.groups.is_full() {
            self.flush(out)?;
        }
        Ok(())
    }

    /// Frees the closed windows, unless the flush before that has paused.
    fn finish_closing(&mut self, out: &mut Output) {
        if out.take_pause() {
            self.paused = Paused::Close;
            out.pause();
        } else {
            self.groups.free_closed();
        }
    }
}

impl Operator for UpdatingWindowAggregate {
    fn process(
        &mut self,
        port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        self.report_late(&batch, now, out)?;
        let mut assigned = Output::default();
        if let WindowSpec::Attached { start, end } = self.spec.aggregate.window {
            assigned.push_own(self.with_windows(&batch, start, end)?);
        } else if let Some(assign) = &mut self.assign {
            assign.process(port, batch, now, &mut assigned)?;
        }
        self.add(assigned, now, out)
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        if self.groups.advance(watermark.0) {
            self.flush_for_barrier(out)?;
            self.finish_closing(out);
        }
        Ok(Watermark(self.spec.updates.closed_at(watermark.0)))
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        self.groups.aggregate.flush(out)
    }

    fn flush_for_barrier(&mut self, out: &mut Output) -> Result<()> {
        self.groups.aggregate.flush_for_barrier(out)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        match std::mem::replace(&mut self.paused, Paused::Flush) {
            Paused::Flush => self.groups.aggregate.resume(out),
            Paused::Close => self.groups.aggregate.resume(out).map(|()| self.finish_closing(out)),
            Paused::Assign(now) => {
                let mut assigned = Output::default();
                self.assign.iter_mut().try_for_each(|assign| assign.resume(&mut assigned))?;
                self.add(assigned, now, out)
            }
        }
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.groups.write(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.groups.restore(state)
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        SpillLayout::new(
            std::slice::from_ref(&self.spec.aggregate.keys),
            vec![self.groups.layout()],
        )
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes()
    }

    fn event_time(&self) -> EventTimeStatus {
        EventTimeStatus { next_window_end: self.groups.next_window_end(), ..self.status }
    }

    fn counts(&self) -> Counts {
        let of_assignment = self.assign.as_ref().map_or_default(WindowAssign::counts);
        Counts { late_rows: self.status.late_rows, ..of_assignment }
    }
}
