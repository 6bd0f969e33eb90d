//! Runs an operator on samples.

use arrow::array::{RecordBatch, UInt32Array};
use rainstorm_core::Result;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::OperatorNode;
use rainstorm_core::hash::hash_columns;

use super::flow::concatenated;
use crate::operator::{Operator, OperatorContext, Output, build};
use crate::state::memory::group_table::GroupTable;

/// A trial ends once its output has this many rows or bytes.
const ROWS_MAX: usize = 256 << 10;
const BYTES_MAX: usize = 64 << 20;

/// What an operator has made of some rows.
pub(super) struct Trial {
    /// The net result.
    pub(super) output: RecordBatch,
    pub(super) state_bytes: f64,
    /// Whether it has processed all the rows.
    pub(super) is_complete: bool,
}

impl Trial {
    /// Gives a new operator the rows of each of these ports.
    pub(super) fn run(node: &OperatorNode, inputs: &[(usize, &RecordBatch)]) -> Result<Self> {
        let context = OperatorContext {
            subtask: 0,
            parallelism: 1,
            key_groups: 0..1,
            key_group_count: 1,
            state_ttl: None,
        };
        let (mut operator, mut emitted) = (build(node, &context)?, Emitted::default());
        operator.expect_barriers();
        for (port, rows) in inputs {
            for first in (0..rows.num_rows()).step_by(TARGET_BATCH_ROWS) {
                let rows = rows.slice(first, TARGET_BATCH_ROWS.min(rows.num_rows() - first));
                emitted.collect(&mut *operator, |operator, out| {
                    operator.process(*port, Batch::insert(rows), 0, out)
                })?;
            }
        }
        emitted.collect(&mut *operator, |operator, out| operator.flush_for_barrier(out))?;
        Ok(Self {
            output: net(node, &emitted.batches)?,
            state_bytes: operator.memory_bytes() as f64,
            is_complete: !emitted.is_full(),
        })
    }
}

#[derive(Default)]
struct Emitted {
    batches: Vec<Batch>,
    rows: usize,
    bytes: usize,
}

impl Emitted {
    fn is_full(&self) -> bool {
        self.rows > ROWS_MAX || self.bytes > BYTES_MAX
    }

    /// Completes a call of the operator, unless the output is full.
    fn collect(
        &mut self,
        operator: &mut dyn Operator,
        call: impl FnOnce(&mut dyn Operator, &mut Output) -> Result<()>,
    ) -> Result<()> {
        if self.is_full() {
            return Ok(());
        }
        let mut out = Output::default();
        call(operator, &mut out)?;
        loop {
            for batch in out.drain() {
                self.rows += batch.num_rows();
                self.bytes += row_bytes(batch.rows());
                self.batches.push(batch);
            }
            if self.is_full() || !out.take_pause() {
                return Ok(());
            }
            operator.resume(&mut out)?;
        }
    }
}

/// Returns the rows that are inserted and not retracted.
fn net(node: &OperatorNode, batches: &[Batch]) -> Result<RecordBatch> {
    let rows = concatenated(&node.output, batches.iter().map(Batch::rows))?;
    let weight = |batch: &Batch, row| batch.weights().map_or(1, |weights| weights.value(row));
    let weights = batches.iter().flat_map(|it| (0..it.num_rows()).map(move |row| weight(it, row)));
    let weights: Vec<i8> = weights.collect();
    if !weights.contains(&-1) {
        return Ok(rows);
    }
    let (mut table, mut hashes, mut ids) =
        (GroupTable::of_rows(node.output.fields())?, Vec::new(), Vec::new());
    hash_columns(rows.columns(), &mut hashes)?;
    table.intern(rows.num_rows(), rows.columns(), &hashes, &mut ids)?;
    let mut copies = vec![0_i64; table.id_bound()];
    ids.iter().zip(weights).for_each(|(id, weight)| copies[*id as usize] += i64::from(weight));
    let is_left = |row: &u32| {
        let copies = &mut copies[ids[*row as usize] as usize];
        *copies -= 1;
        *copies >= 0
    };
    let left = UInt32Array::from_iter_values((0..ids.len() as u32).filter(is_left));
    Ok(Batch::insert(rows).take(&left)?.into_parts().0)
}
