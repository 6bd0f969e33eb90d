//! `LocalGroupAggregate`: the first phase of a group aggregate, before the exchange.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryArray, Int8Array, RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::size::held_bytes;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, views};
use rainstorm_core::graph::{GroupAggregateSpec, OperatorNode};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use super::accumulators::{GroupAccumulator, column, update_filtered};
use super::call::{Aggregate, Arguments};
use super::partial_state::PartialState;
use crate::operator::{Operator, Output};
use crate::state::memory::group_table::GroupTable;
use crate::state::{StateReader, StateWriter};

/// A smaller batch is not worth new groups.
const BATCH_ROWS_MIN: usize = 64;
/// The groups are emitted early at either of these sizes.
const GROUPS_MAX: usize = 32 << 10;
const HELD_BYTES_MAX: usize = 4 << 20;
/// With more groups for each row, partial aggregates cost more than they save.
const GROUPS_PER_ROW_MAX: f64 = 0.6;
/// It then passes on this many times as many rows, before it tries again.
const PAUSE_FACTOR: usize = 64;

/// Combines the rows of each group until the next flush, so that fewer rows cross the exchange. It passes
/// rows on while that saves little, and also those whose arguments fail, so that the error is the same.
///
/// State: none. A flush precedes each barrier.
pub(crate) struct LocalGroupAggregate {
    spec: GroupAggregateSpec,
    input: SchemaRef,
    output: SchemaRef,
    aggregates: Vec<Arc<Aggregate>>,
    /// `None` if an accumulator cannot be merged.
    encoding: Option<PartialState>,
    groups: Option<Groups>,
    /// How many more rows are passed on.
    paused_rows: usize,
}

/// The groups since the last flush. Their ids count up from 0.
struct Groups {
    table: GroupTable,
    columns: Vec<Box<dyn GroupAccumulator>>,
    /// The insertions of each group, less its retractions.
    counts: Vec<i64>,
    /// The first row of each group.
    first_rows: Vec<RecordBatch>,
    first_rows_bytes: usize,
    input_rows: usize,
}

impl LocalGroupAggregate {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Compute` if a function rejects its arguments.
    pub(crate) fn new(spec: &GroupAggregateSpec, node: &OperatorNode) -> Result<Self> {
        let input = &node.inputs[0];
        let aggregates =
            spec.aggregates.iter().map(|call| Aggregate::new(call, input).map(Arc::new));
        let mut operator = Self {
            spec: spec.clone(),
            input: Arc::clone(input),
            output: Arc::clone(&node.output),
            aggregates: aggregates.collect::<Result<_>>()?,
            encoding: None,
            groups: None,
            paused_rows: 0,
        };
        let mut columns = operator.new_groups()?.columns;
        if columns.iter_mut().all(|column| column.mergeable().is_some()) {
            operator.encoding = Some(PartialState::new(&mut columns)?);
        }
        Ok(operator)
    }

    fn new_groups(&self) -> Result<Groups> {
        let keys: Vec<_> =
            self.spec.keys.iter().map(|key| Arc::clone(&self.input.fields()[*key])).collect();
        let calls = self.spec.aggregates.iter().zip(&self.aggregates);
        let columns =
            calls.map(|(call, aggregate)| column(call, aggregate, &self.input, self.spec.input));
        Ok(Groups {
            table: GroupTable::new(&keys)?,
            columns: columns.collect::<Result<_>>()?,
            counts: Vec::new(),
            first_rows: Vec::new(),
            first_rows_bytes: 0,
            input_rows: 0,
        })
    }

    /// Returns the arguments of a batch, unless it is passed on.
    fn arguments(&mut self, batch: &Batch) -> Option<Vec<Arguments>> {
        let is_paused = self.paused_rows > 0;
        self.paused_rows = self.paused_rows.saturating_sub(batch.num_rows());
        let is_small = batch.num_rows() < BATCH_ROWS_MIN && self.groups.is_none();
        if is_paused || is_small || self.encoding.is_none() {
            return None;
        }
        self.aggregates.iter().map(|aggregate| aggregate.arguments(batch.rows()).ok()).collect()
    }

    fn with_partials(&self, rows: &RecordBatch, partials: BinaryArray) -> Result<RecordBatch> {
        let columns = rows.columns().iter().cloned().chain([Arc::new(partials) as ArrayRef]);
        RecordBatch::try_new(Arc::clone(&self.output), columns.collect()).map_err(failed)
    }
}

impl Groups {
    fn add(&mut self, batch: &Batch, keys: &[usize], arguments: Vec<Arguments>) -> Result<()> {
        let keys: Vec<_> = keys.iter().map(|key| Arc::clone(batch.column(*key))).collect();
        let mut hashes = Vec::new();
        let mut ids = Vec::new();
        hash_columns(&keys, &mut hashes)?;
        self.table.intern(batch.num_rows(), &keys, &hashes, &mut ids)?;
        let known = self.counts.len();
        self.counts.resize(self.table.id_bound(), 0);
        if self.counts.len() > known {
            let mut first = vec![0; self.counts.len() - known];
            for (row, id) in ids.iter().enumerate().rev().filter(|(_, id)| **id as usize >= known) {
                first[*id as usize - known] = row as u32;
            }
            let rows =
                take_record_batch(batch.rows(), &UInt32Array::from(first)).map_err(failed)?;
            let rows = views::compact(&rows);
            self.first_rows_bytes += held_bytes(&rows);
            self.first_rows.push(rows);
        }
        let weights = batch.weights().map(Int8Array::values).map(|weights| &weights[..]);
        for (row, id) in ids.iter().enumerate() {
            self.counts[*id as usize] += weights.map_or(1, |weights| i64::from(weights[row]));
        }
        self.input_rows += ids.len();
        for (column, arguments) in self.columns.iter_mut().zip(arguments) {
            column.grow(self.counts.len());
            update_filtered(column.as_mut(), &ids, arguments, weights)?;
        }
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        let columns: usize = self.columns.iter().map(|column| column.memory_bytes()).sum();
        self.table.memory_bytes()
            + columns
            + self.counts.capacity() * size_of::<i64>()
            + self.first_rows_bytes
    }
}

fn failed(error: arrow::error::ArrowError) -> Error {
    Error::compute("build partial aggregates", error)
}

impl Operator for LocalGroupAggregate {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let Some(arguments) = self.arguments(&batch) else {
            // A retraction must not overtake its row.
            self.flush(out)?;
            let rows = self.with_partials(batch.rows(), BinaryArray::new_null(batch.num_rows()))?;
            out.push_own(batch.with_rows(rows)?);
            return Ok(());
        };
        let mut groups = self.groups.take().map_or_else(|| self.new_groups(), Ok)?;
        groups.add(&batch, &self.spec.keys, arguments)?;
        let is_full = groups.counts.len() >= GROUPS_MAX || groups.memory_bytes() > HELD_BYTES_MAX;
        self.groups = Some(groups);
        if is_full { self.flush(out) } else { Ok(()) }
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        // A group aggregate acts on no earlier watermark.
        if watermark == Watermark::MAX {
            self.flush(out)?;
        }
        Ok(watermark)
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        let Some((mut groups, encoding)) = self.groups.take().zip(self.encoding.as_ref()) else {
            return Ok(());
        };
        let count = groups.counts.len();
        if count as f64 > groups.input_rows as f64 * GROUPS_PER_ROW_MAX {
            self.paused_rows = groups.input_rows * PAUSE_FACTOR;
        }
        let ids: Vec<u32> = (0..count as u32).collect();
        let partials = encoding.encode(&ids, groups.counts.into(), &mut groups.columns)?;
        let rows = concat_batches(&self.input, &groups.first_rows).map_err(failed)?;
        let rows = self.with_partials(&rows, partials)?;
        for first in (0..count).step_by(TARGET_BATCH_ROWS) {
            out.push_own(Batch::insert(rows.slice(first, TARGET_BATCH_ROWS.min(count - first))));
        }
        Ok(())
    }

    fn snapshot(&mut self, _writer: &mut StateWriter) -> Result<()> {
        Ok(())
    }

    fn restore(&mut self, _state: &StateReader) -> Result<()> {
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.groups.as_ref().map_or(0, Groups::memory_bytes)
    }
}
