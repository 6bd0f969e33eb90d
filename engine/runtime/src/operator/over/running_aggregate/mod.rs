//! `RunningAggregate`: `OVER` functions of preceding rows, such as running totals, moving averages
//! and `LAG`.

mod call;

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::compute::{cast, partition};
use arrow::datatypes::{DataType, SchemaRef};
use hashbrown::HashMap;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{OperatorNode, RunningAggregateSpec};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use self::call::{Call, Rounds};
use super::time_buffer::TimeBuffer;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;
use crate::state::table::columns::{int64_column, unnamed_batch, with_column};
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{Counts, SpillLayout, StateReader, StateWriter};

const VERSION: u16 = 1;
const NUMBER: &str = "number of the row";
/// Keys per snapshot piece.
const SAVED_KEYS: usize = 256 << 10;

/// Emits each row once, with results that no later row changes. Per key it stores the accumulators
/// and the arguments of rows that have yet to enter or leave a frame.
///
/// In event time, a row is due once the watermark is past it, not at it. Otherwise, with a
/// watermark without delay, batch boundaries would decide whether further rows of the same time are
/// late.
///
/// State: the keyed delta `frames`, version 1. Columns: the row count, the keys, then the state of
/// each accumulator. In event time, also the [`TimeBuffer`].
pub(crate) struct RunningAggregate {
    spec: RunningAggregateSpec,
    output: SchemaRef,
    /// `None` if rows are processed in arrival order.
    buffer: Option<TimeBuffer>,
    table: KeyedTable,
    /// How many rows each key has had.
    counts: Pages<i64>,
    calls: Vec<Call>,
    /// The latest processing time.
    now: Option<TimestampMs>,
    is_over: bool,
    key_group_count: u16,
}

impl RunningAggregate {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if keys or arguments cannot be stored, `Compute` if a function rejects them.
    pub(crate) fn new(
        spec: &RunningAggregateSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let input = &node.inputs[0];
        let keys: Vec<_> = spec.keys.iter().map(|key| Arc::clone(&input.fields()[*key])).collect();
        let numbered = with_column(
            RecordBatch::new_empty(Arc::clone(input)),
            NUMBER,
            Arc::new(Int64Array::new_null(0)),
        )?;
        let ttl = context.state_ttl.filter(|_| !keys.is_empty());
        Ok(Self {
            spec: spec.clone(),
            output: Arc::clone(&node.output),
            buffer: TimeBuffer::new(&spec.keys, &spec.order_by, context),
            table: KeyedTable::new("frames", VERSION, GroupTable::new(&keys)?, ttl),
            counts: Pages::default(),
            calls: spec
                .calls
                .iter()
                .map(|call| Call::new(call, numbered.schema_ref()))
                .collect::<Result<_>>()?,
            now: None,
            is_over: false,
            key_group_count: context.key_group_count,
        })
    }

    fn find(&mut self, rows: usize, keys: &[ArrayRef]) -> Result<Vec<u32>> {
        let ids = self.table.ids_of(rows, keys)?;
        self.counts.grow(self.table.id_bound(), || 0);
        self.calls.iter_mut().for_each(|call| call.column.grow(self.table.id_bound()));
        Ok(ids)
    }

    /// Processes and emits the next rows, which are in sort order.
    fn emit(&mut self, rows: &RecordBatch, out: &mut Output) -> Result<()> {
        let count = rows.num_rows();
        let keys: Vec<_> = self.spec.keys.iter().map(|key| Arc::clone(rows.column(*key))).collect();
        let ids = self.find(count, &keys)?;
        self.table.mark(&ids);
        if let Some(now) = self.now {
            self.table.renew(&ids, now);
        }
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(ids.iter().map(|id| {
            self.counts[*id as usize] += 1;
            self.counts[*id as usize]
        })));
        let numbered = with_column(rows.clone(), NUMBER, Arc::clone(&numbers))?;
        let (times, peers) = self
            .times_and_peers(rows)
            .map_err(|error| Error::compute("find the peers of rows", error))?;
        let (mut by_row, mut by_peers) = (None, None);
        let mut columns = rows.columns().to_vec();
        for call in &mut self.calls {
            columns.push(if call.spec.frame.is_range {
                call.compute(
                    &numbered,
                    &times,
                    by_peers.get_or_insert_with(|| rounds(&ids, peers.iter().copied())),
                )?
            } else {
                call.compute(&numbered, &numbers, by_row.get_or_insert_with(|| rounds(&ids, 0..)))?
            });
        }
        let rows = RecordBatch::try_new(Arc::clone(&self.output), columns)
            .map_err(|error| Error::compute("append results to rows", error))?;
        (0..count).step_by(TARGET_BATCH_ROWS).try_for_each(|first| {
            out.push(Batch::insert(rows.slice(first, TARGET_BATCH_ROWS.min(count - first))))
        })
    }

    /// Returns each row's time and an id that it shares with its peers. In arrival order, rows have
    /// no peers.
    fn times_and_peers(&self, rows: &RecordBatch) -> arrow::error::Result<(ArrayRef, Vec<usize>)> {
        let order: Vec<_> =
            self.spec.order_by.iter().map(|key| Arc::clone(rows.column(key.column))).collect();
        let Some(times) = order.first() else {
            let times = Int64Array::from_value(self.now.unwrap_or_default(), rows.num_rows());
            return Ok((Arc::new(times), (0..rows.num_rows()).collect()));
        };
        let peers = partition(&order)?.ranges().into_iter();
        Ok((
            cast(times, &DataType::Int64)?,
            peers.flat_map(|rows| std::iter::repeat_n(rows.start, rows.len())).collect(),
        ))
    }

    fn restore_keys(&mut self, rows: &RecordBatch) -> Result<Vec<u32>> {
        let states: usize = self.calls.iter().map(|call| call.column.state_columns()).sum();
        if rows.num_columns() != 1 + self.spec.keys.len() + states {
            return Err(Error::Restore {
                what: "RunningAggregate".to_owned(),
                reason: "its keys or calls differ".to_owned(),
            });
        }
        let (keys, mut states) = rows.columns()[1..].split_at(self.spec.keys.len());
        let ids = self.find(rows.num_rows(), keys)?;
        for (id, count) in ids.iter().zip(int64_column(rows, 0)?.values()) {
            self.counts[*id as usize] = *count;
        }
        for call in &mut self.calls {
            let own = states.split_off(..call.column.state_columns()).unwrap_or_default();
            call.column.restore(&ids, own)?;
        }
        Ok(ids)
    }
}

/// Assigns rows to rounds. Peers go into the same round.
fn rounds(ids: &[u32], peers: impl Iterator<Item = usize>) -> Rounds {
    let mut last: HashMap<u32, (usize, u32)> = HashMap::new();
    let round = |(id, peers): (&u32, usize)| {
        let (before, round) = last.entry(*id).or_insert((peers, 0));
        *round += u32::from(std::mem::replace(before, peers) != peers);
        *round
    };
    Rounds::new(ids, &ids.iter().zip(peers).map(round).collect::<Vec<_>>())
}

impl Operator for RunningAggregate {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        self.now = self.now.max(Some(now));
        match &mut self.buffer {
            _ if batch.is_empty() => Ok(()),
            Some(buffer) => buffer.push(batch.rows(), out),
            None => self.emit(batch.rows(), out),
        }
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        self.is_over = watermark == Watermark::MAX;
        let Some(buffer) = &mut self.buffer else { return Ok(watermark) };
        let passed = if self.is_over { watermark.0 } else { watermark.0.saturating_sub(1) };
        buffer.late_filter.watermarks.advance(passed);
        self.resume(out)?;
        Ok(Watermark(passed))
    }

    fn processing_time(
        &mut self,
        now: TimestampMs,
        _out: &mut Output,
    ) -> Result<Option<Watermark>> {
        self.now = self.now.max(Some(now));
        let expired = self.table.expired(now);
        self.calls.iter_mut().for_each(|call| call.column.free(&expired));
        for id in expired {
            self.counts[id as usize] = 0;
            self.table.free(id);
        }
        Ok(None)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.table.next_sweep()
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let Some(rows) = self.buffer.as_mut().map_or(Ok(None), TimeBuffer::next_due)? else {
            return Ok(());
        };
        out.pause();
        self.emit(&rows, out)
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.buffer.iter_mut().try_for_each(|buffer| buffer.write(writer))?;
        if self.is_over || self.counts.len() == 0 {
            return self.table.save_nothing(writer);
        }
        for ids in self.table.take_changes(writer)?.chunks(SAVED_KEYS) {
            let counts =
                Int64Array::from_iter_values(ids.iter().map(|id| self.counts[*id as usize]));
            let mut columns = [vec![Arc::new(counts) as ArrayRef], self.table.keys(ids)?].concat();
            for call in &mut self.calls {
                columns.extend(call.column.state(ids)?);
            }
            self.table.save(
                ids,
                unnamed_batch(columns, ids.len())?,
                self.table.key_groups(ids, self.key_group_count),
                writer,
            )?;
        }
        Ok(())
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        for (times, rows) in self.table.saved(state)? {
            let ids = self.restore_keys(&rows)?;
            self.table.restore_times(&ids, times.as_ref());
        }
        self.buffer.iter_mut().try_for_each(|buffer| buffer.restore(state))
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        let tables =
            vec![self.table.layout(1..=self.spec.keys.len()), self.buffer.as_ref()?.layout()];
        SpillLayout::new(std::slice::from_ref(&self.spec.keys), tables)
    }

    fn memory_bytes(&self) -> usize {
        let calls: usize = self.calls.iter().map(|call| call.column.memory_bytes()).sum();
        self.table.memory_bytes()
            + self.counts.memory_bytes()
            + calls
            + self.buffer.as_ref().map_or(0, TimeBuffer::memory_bytes)
    }

    fn counts(&self) -> Counts {
        self.buffer.as_ref().map_or_else(Counts::default, |buffer| buffer.late_filter.counts)
    }
}

#[cfg(test)]
mod tests;
