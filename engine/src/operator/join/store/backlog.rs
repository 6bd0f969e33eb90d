//! Rows that have come and are not joined yet.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{AsArray, Int8Array};
use arrow::datatypes::Int8Type;

use super::side_checkpoint::Side;
use crate::batch::{Batch, record_batch};
use crate::hash::hash_keys;
use crate::hash::key_group;
use crate::state::table::columns::with_column;
use crate::state::{StateReader, StateWriter};
use crate::{Error, Result};

const NAMES: [&str; 2] = ["left backlog", "right backlog"];
const VERSION: u16 = 1;
/// Rows are joined in one go until they have so many candidates. The rest of their batch is put off.
pub(crate) const CANDIDATES_AT_ONCE: usize = 1 << 20;
/// What may be put off; beyond it, barriers wait.
const BYTES_MAX: usize = 64 << 20;

/// Batches with their sides, oldest first. They are state, so that a barrier need not wait for what comes of them.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    pub(crate) batches: VecDeque<(usize, Batch)>,
    /// How many were looked at since the join's timer last fired.
    pub(crate) candidates: usize,
}

impl Backlog {
    /// Adds a batch and tells whether to begin with it at once: many small ones keep a barrier waiting as one large does.
    pub(crate) fn push(&mut self, side: usize, batch: Batch) -> bool {
        self.batches.push_back((side, batch));
        self.batches.len() == 1 && self.candidates < CANDIDATES_AT_ONCE
    }

    pub(crate) fn of_side(&self, side: usize) -> impl Iterator<Item = &Batch> {
        self.batches.iter().filter(move |(of, _)| *of == side).map(|(_, batch)| batch)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.batches.iter().map(|(_, batch)| batch.memory_bytes()).sum()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.memory_bytes() > BYTES_MAX
    }

    /// Writes the rows of a side. How those of both took turns makes no difference to what they come to.
    pub(crate) fn write(&self, side: Side<'_>, writer: &mut StateWriter) -> Result<()> {
        for batch in self.of_side(side.number) {
            let (rows, weights) = batch.clone().into_parts();
            let weights = weights.unwrap_or_else(|| Int8Array::from_value(1, rows.num_rows()));
            let groups =
                hash_keys(&rows, side.keys)?.into_iter().map(|it| key_group(it, side.key_groups));
            writer.keyed(
                NAMES[side.number],
                VERSION,
                with_column(rows, "$weight", Arc::new(weights))?,
                groups.collect(),
            )?;
        }
        Ok(())
    }

    pub(crate) fn read(&mut self, side: Side<'_>, state: &StateReader) -> Result<()> {
        let name = NAMES[side.number];
        let misfit = || Error::Restore {
            what: format!("the {name} of a join"),
            reason: "its columns differ".to_owned(),
        };
        for saved in state.keyed(name, VERSION)? {
            let (weights, columns) = saved.columns().split_last().ok_or_else(misfit)?;
            let weights = weights.as_primitive_opt::<Int8Type>().ok_or_else(misfit)?;
            let rows = record_batch(Arc::clone(side.schema), columns.to_vec(), saved.num_rows())
                .map_err(|_| misfit())?;
            let retracts = weights.values().contains(&-1);
            let batch =
                if retracts { Batch::changes(rows, weights.clone())? } else { Batch::insert(rows) };
            self.batches.push_back((side.number, batch));
        }
        Ok(())
    }
}

/// Returns how many probes it takes to find so many candidates, to which `count` adds those of a hash.
pub(crate) fn probes_until(
    hashes: &[u64],
    candidates: usize,
    count: impl Fn(u64, &mut usize),
) -> usize {
    let mut found = 0;
    let last = hashes.iter().position(|hash| {
        count(*hash, &mut found);
        found >= candidates
    });
    last.map_or(hashes.len(), |last| last + 1)
}
