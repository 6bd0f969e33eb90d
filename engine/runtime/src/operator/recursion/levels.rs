//! The changes of a recursive query that wait for their depth.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int8Array, RecordBatch, UInt32Array};
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::{Error, Result};

use crate::state::memory::group_table::GroupTable;
use crate::state::table::columns::int64_column;

/// Batches of one schema.
#[derive(Default)]
pub(super) struct Changes {
    batches: Vec<Batch>,
    bytes: usize,
    rows: usize,
}

impl Changes {
    pub(super) fn push(&mut self, batch: Batch) {
        self.bytes += batch.memory_bytes();
        self.rows += batch.num_rows();
        self.batches.push(batch);
    }

    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    pub(super) fn batches(&self) -> &[Batch] {
        &self.batches
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the net changes, with the retractions first.
    pub(super) fn consolidate(self) -> Result<Vec<Batch>> {
        let Some(schema) =
            self.batches.iter().find(|batch| has_retractions(batch)).map(Batch::schema)
        else {
            return Ok(self.batches);
        };
        let mut table = GroupTable::of_rows(schema.fields())?;
        let mut sums: Vec<i64> = Vec::new();
        let mut hashes = Vec::new();
        let mut ids = Vec::new();
        for batch in self.batches {
            hash_columns(batch.rows().columns(), &mut hashes)?;
            table.intern(batch.num_rows(), batch.rows().columns(), &hashes, &mut ids)?;
            sums.resize(table.id_bound(), 0);
            ids.iter().enumerate().for_each(|(row, id)| sums[*id as usize] += weight(&batch, row));
        }
        let mut net = Vec::new();
        for sign in [-1, 1] {
            let copies = |(id, sum): (u32, &i64)| {
                std::iter::repeat_n(id, (sum * i64::from(sign)).max(0) as usize)
            };
            let ids: Vec<_> = (0..).zip(&sums).flat_map(copies).collect();
            for ids in ids.chunks(TARGET_BATCH_ROWS) {
                let rows = rows_of(&schema, &table.keys(ids)?, ids.len())?;
                net.push(Batch::changes(rows, Int8Array::from_value(sign, ids.len()))?);
            }
        }
        Ok(net)
    }
}

/// Changes by their depth.
#[derive(Default)]
pub(super) struct Levels {
    by_depth: BTreeMap<i64, Changes>,
    bytes: usize,
    rows: usize,
}

impl Levels {
    pub(super) fn add(&mut self, depth: i64, batch: Batch) {
        self.bytes += batch.memory_bytes();
        self.rows += batch.num_rows();
        self.by_depth.entry(depth).or_default().push(batch);
    }

    /// Adds changes whose last column is the depth of the rows from which they are derived.
    pub(super) fn add_derived(&mut self, batch: &Batch, schema: &SchemaRef) -> Result<()> {
        let depths = int64_column(batch.rows(), schema.fields().len())?.values().clone();
        let rows = with_columns(batch, schema, batch.rows().columns())?;
        let mut order: Vec<_> = (0..depths.len() as u32).collect();
        order.sort_by_key(|row| depths[*row as usize]);
        for level in order.chunk_by(|one, next| depths[*one as usize] == depths[*next as usize]) {
            let own = if level.len() == order.len() {
                rows.clone()
            } else {
                rows.take(&UInt32Array::from(level.to_vec()))?
            };
            self.add(depths[level[0] as usize] + 1, own);
        }
        Ok(())
    }

    /// Returns the least depth that has changes.
    pub(super) fn first(&self) -> Option<i64> {
        self.by_depth.keys().next().copied()
    }

    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    pub(super) fn take(&mut self, depth: i64) -> Changes {
        let changes = self.by_depth.remove(&depth).unwrap_or_default();
        self.bytes -= changes.bytes;
        self.rows -= changes.rows;
        changes
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes
    }
}

pub(super) fn weight(batch: &Batch, row: usize) -> i64 {
    batch.weights().map_or(1, |weights| weights.value(row).into())
}

fn has_retractions(batch: &Batch) -> bool {
    batch.weights().is_some_and(|weights| weights.values().contains(&-1))
}

/// Gives the first of some columns a schema.
pub(super) fn rows_of(
    schema: &SchemaRef,
    columns: &[ArrayRef],
    count: usize,
) -> Result<RecordBatch> {
    let columns = columns.iter().zip(schema.fields());
    let columns = columns.map(|(column, field)| cast_to_field(Arc::clone(column), field));
    record_batch(Arc::clone(schema), columns.collect::<Result<_>>()?, count)
        .map_err(|error| Error::compute("build the rows of a recursive query", error))
}

/// Like [`rows_of`], with the weights of a batch. Insertions get none, as an append-only input requires.
pub(super) fn with_columns(
    batch: &Batch,
    schema: &SchemaRef,
    columns: &[ArrayRef],
) -> Result<Batch> {
    let rows = rows_of(schema, columns, batch.num_rows())?;
    if has_retractions(batch) { batch.with_rows(rows) } else { Ok(Batch::insert(rows)) }
}
