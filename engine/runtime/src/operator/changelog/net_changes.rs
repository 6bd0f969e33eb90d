//! `NetChanges`: the sum of the changes between two barriers.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use arrow::array::{Int8Array, RecordBatch};
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::{NetChangesSpec, OperatorNode};
use rainstorm_core::hash::hash_keys;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::operator::{Operator, Output};
use crate::state::memory::group_table::GroupTable;
use crate::state::{StateReader, StateWriter};

/// Adds up the weights of each row, and emits the sums before a barrier and at the end. A barrier is a
/// consistent cut of the inputs, so the result never has a row that the query did not have.
///
/// State: none.
pub(crate) struct NetChanges {
    keys: Vec<usize>,
    is_net: bool,
    schema: SchemaRef,
    table: GroupTable,
    /// By the ids of the table. A row whose sum is zero is removed at once.
    rows: Vec<Row>,
    arrivals: u64,
    /// The ids that remain to be emitted, in order.
    pending: VecDeque<u32>,
    has_ended: bool,
}

#[derive(Clone, Copy, Default)]
struct Row {
    sum: i64,
    /// The hash of its key.
    key: u64,
    arrival: u64,
}

impl NetChanges {
    pub(crate) fn new(spec: &NetChangesSpec, node: &OperatorNode) -> Result<Self> {
        Ok(Self {
            keys: spec.keys.clone(),
            is_net: spec.is_net,
            schema: Arc::clone(&node.output),
            table: GroupTable::of_rows(node.output.fields())?,
            rows: Vec::new(),
            arrivals: 0,
            pending: VecDeque::new(),
            has_ended: false,
        })
    }

    /// Orders the rows by the first arrival of their keys, with the retractions of a key first.
    fn emit(&mut self, out: &mut Output) -> Result<()> {
        let mut ids: Vec<u32> =
            (0..).zip(&self.rows).filter(|(_, row)| row.sum != 0).map(|it| it.0).collect();
        let mut first = HashMap::with_capacity(ids.len());
        for row in self.rows.iter().filter(|row| row.sum != 0) {
            let arrival = first.entry(row.key).or_insert(row.arrival);
            *arrival = row.arrival.min(*arrival);
        }
        ids.sort_by_cached_key(|id| {
            let row = self.rows[*id as usize];
            (first[&row.key], row.sum > 0, row.arrival)
        });
        self.pending = ids.into();
        self.resume(out)
    }
}

impl Operator for NetChanges {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        // So the first rows of a large relation need not fit in memory.
        let only_inserts = batch.weights().is_none_or(|it| it.values().iter().all(|it| *it > 0));
        if self.is_net && only_inserts && self.rows.is_empty() {
            return out.push(batch);
        }
        let (rows, mut ids) = (batch.rows(), Vec::new());
        let hashes = hash_keys(rows, &(0..rows.num_columns()).collect::<Vec<_>>())?;
        self.table.intern(rows.num_rows(), rows.columns(), &hashes, &mut ids)?;
        self.rows.resize(self.table.id_bound(), Row::default());
        for (index, (id, key)) in ids.iter().zip(hash_keys(rows, &self.keys)?).enumerate() {
            let (row, weight) =
                (&mut self.rows[*id as usize], batch.weights().map_or(1, |it| it.value(index)));
            self.arrivals += 1;
            let arrival = if row.sum == 0 { self.arrivals } else { row.arrival };
            *row = Row { sum: row.sum + i64::from(weight.signum()), key, arrival };
        }
        for id in ids {
            if self.rows[id as usize].sum == 0 && self.table.is_live(id) {
                self.table.free(id);
            }
        }
        Ok(())
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        if self.has_ended { self.emit(out) } else { Ok(()) }
    }

    fn flush_for_barrier(&mut self, out: &mut Output) -> Result<()> {
        self.emit(out)
    }

    fn end(&mut self, _port: usize, _out: &mut Output) -> Result<()> {
        self.has_ended = true;
        Ok(())
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let (mut ids, mut weights) = (Vec::new(), Vec::new());
        // The two rows of an update stay in one batch.
        while let Some(&id) = self.pending.front()
            && (ids.len() < TARGET_BATCH_ROWS
                || weights.last() == Some(&-1) && self.rows[id as usize].sum > 0)
        {
            let row = &mut self.rows[id as usize];
            let weight = row.sum.signum();
            row.sum -= weight;
            self.pending.pop_front_if(|_| row.sum == 0);
            ids.push(id);
            weights.push(weight as i8);
        }
        if ids.is_empty() {
            return Ok(());
        }
        let rows: RecordBatch =
            record_batch(Arc::clone(&self.schema), self.table.keys(&ids)?, ids.len())
                .map_err(|error| Error::compute("emit the net changes", error))?;
        if self.pending.is_empty() {
            (self.table, self.rows) = (GroupTable::of_rows(self.schema.fields())?, Vec::new());
        } else {
            out.pause();
        }
        out.push(Batch::changes(rows, Int8Array::from(weights))?)
    }

    fn snapshot(&mut self, _writer: &mut StateWriter) -> Result<()> {
        Ok(())
    }

    fn restore(&mut self, _state: &StateReader) -> Result<()> {
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.table.memory_bytes() + self.rows.capacity() * size_of::<Row>()
    }
}
