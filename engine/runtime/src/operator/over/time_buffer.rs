//! Buffers rows until the watermark passes them, and releases them in event-time order.

use arrow::array::{RecordBatch, TimestampMillisecondArray};
use arrow::compute::{
    SortColumn, SortOptions, concat_batches, lexsort_to_indices, sort_to_indices, take_record_batch,
};
use arrow::error::ArrowError;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::batch::size::BufferTracker;
use rainstorm_core::batch::views;
use rainstorm_core::graph::SortKey;
use rainstorm_core::hash::{hash_keys, key_group};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::operator::late_rows::LateRowFilter;
use crate::operator::{OperatorContext, Output};
use crate::state::spill::layout::TableLayout;
use crate::state::table::slots::RowSlots;
use crate::state::{StateReader, StateWriter};

const NAME: &str = "waiting";
const VERSION: u16 = 1;
/// The approximate number of rows that are sorted at once.
const SORTED_ROWS: usize = 64 << 10;

/// Keeps each batch sorted by time, so that its due rows are a prefix.
///
/// State: the keyed delta `waiting`, version 1, with the input columns, and the watermarks.
pub(crate) struct TimeBuffer {
    /// The time column, then the tie-breakers. Remaining ties are broken by the other columns.
    order_by: Vec<SortKey>,
    runs: Vec<Run>,
    buffers: BufferTracker,
    slots: RowSlots,
    pub(crate) late_filter: LateRowFilter,
    key_group_count: u16,
}

struct Run {
    rows: RecordBatch,
    times: TimestampMillisecondArray,
    first_slot: u64,
}

impl Run {
    fn count_until(&self, time: TimestampMs) -> usize {
        self.times.values().partition_point(|other| *other <= time)
    }
}

impl TimeBuffer {
    /// Creates a buffer for rows partitioned by `keys`; `None` if `order_by` is empty.
    pub(crate) fn new(
        keys: &[usize],
        order_by: &[SortKey],
        context: &OperatorContext,
    ) -> Option<Self> {
        let late_filter = LateRowFilter::new(keys, order_by.first()?.column, context);
        Some(Self {
            order_by: order_by.to_vec(),
            runs: Vec::new(),
            buffers: BufferTracker::default(),
            slots: RowSlots::default(),
            late_filter,
            key_group_count: context.key_group_count,
        })
    }

    /// Buffers the rows that are not late.
    pub(crate) fn push(&mut self, rows: &RecordBatch, out: &mut Output) -> Result<()> {
        let rows = self.late_filter.admit(rows, out)?;
        self.hold(&rows)
    }

    fn hold(&mut self, rows: &RecordBatch) -> Result<()> {
        if rows.num_rows() > 0 {
            let order = sort_to_indices(rows.column(self.late_filter.time), None, None);
            let rows = views::compact(
                &order.and_then(|order| take_record_batch(rows, &order)).map_err(failed)?,
            );
            self.buffers.add(&rows);
            self.runs.push(Run {
                times: milliseconds(rows.column(self.late_filter.time))?,
                first_slot: self.slots.issue(rows.num_rows()),
                rows,
            });
        }
        Ok(())
    }

    /// Removes the next due rows, in order. Rows with the same time are returned together.
    pub(crate) fn next_due(&mut self) -> Result<Option<RecordBatch>> {
        let Some(first) = self.runs.iter().map(|run| run.times.value(0)).min() else {
            return Ok(None);
        };
        let mut until = self.late_filter.watermarks.minimum();
        while until > first
            && self.runs.iter().map(|run| run.count_until(until)).sum::<usize>() > SORTED_ROWS
        {
            until = first.saturating_add_unsigned(until.abs_diff(first) / 2);
        }
        let mut due = Vec::new();
        for run in self.runs.iter_mut().filter(|run| run.times.value(0) <= until) {
            let count = run.count_until(until);
            let rest = run.rows.num_rows() - count;
            due.push(run.rows.slice(0, count));
            self.slots.release(run.first_slot..run.first_slot + count as u64);
            run.first_slot += count as u64;
            self.buffers.remove(&run.rows);
            (run.rows, run.times) = (run.rows.slice(count, rest), run.times.slice(count, rest));
            if rest > 0 {
                self.buffers.add(&run.rows);
            }
        }
        self.runs.retain(|run| run.rows.num_rows() > 0);
        due.first()
            .map(|first| self.sorted(&concat_batches(first.schema_ref(), &due)?))
            .transpose()
            .map_err(failed)
    }

    fn sorted(&self, rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
        let ordered = self.order_by.iter().map(|key| SortColumn {
            values: rows.column(key.column).clone(),
            options: Some(SortOptions::new(key.descending, key.nulls_first)),
        });
        let rest = rows
            .columns()
            .iter()
            .map(|column| SortColumn { values: column.clone(), options: None });
        take_record_batch(
            rows,
            &lexsort_to_indices(&ordered.chain(rest).collect::<Vec<_>>(), None)?,
        )
    }

    pub(crate) fn write(&mut self, writer: &mut StateWriter) -> Result<()> {
        let (deleted, unsaved) = self.slots.take();
        let unsaved = if writer.wants_all() { 0 } else { unsaved };
        writer.tombstones(NAME, VERSION, &deleted)?;
        for Run { rows, first_slot, .. } in self.runs.iter().filter(|run| run.first_slot >= unsaved)
        {
            let hashes = hash_keys(rows, &self.late_filter.keys)?.into_iter();
            let groups = hashes.map(|hash| key_group(hash, self.key_group_count)).collect();
            let slots = (*first_slot..).take(rows.num_rows()).collect();
            writer.delta(NAME, VERSION, rows.clone(), groups, slots)?;
        }
        self.late_filter.watermarks.write(writer)
    }

    pub(crate) fn restore(&mut self, state: &StateReader) -> Result<()> {
        state.keyed(NAME, VERSION)?.iter().try_for_each(|rows| self.hold(rows))?;
        self.late_filter.watermarks.restore(state)
    }

    /// Returns the layout for spilling. A row is due once the watermark is past it.
    pub(crate) fn layout(&self) -> TableLayout {
        TableLayout::new(NAME, VERSION, self.late_filter.keys.iter().copied())
            .due_after(self.late_filter.time, 1)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.buffers.bytes()
    }
}

fn failed(error: ArrowError) -> Error {
    Error::compute("sort rows by event time", error)
}
