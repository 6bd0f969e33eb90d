//! Input rows whose join has been deferred.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{AsArray, Int8Array};
use arrow::datatypes::Int8Type;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::hash::{hash_keys, key_group};
use rainstorm_core::{Error, Result};

use super::side_checkpoint::SideLayout;
use crate::state::spill::layout::{NOW, TableLayout};
use crate::state::table::columns::with_column;
use crate::state::{StateReader, StateWriter};

const NAMES: [&str; 2] = ["left backlog", "right backlog"];
const VERSION: u16 = 1;
/// Rows are joined until they have this many candidate pairs. The rest of their batch is deferred.
pub(crate) const CANDIDATES_AT_ONCE: usize = 1 << 20;
/// The maximum size of the backlog. Beyond it, barriers wait.
const BYTES_MAX: usize = 64 << 20;

/// Deferred batches with their sides, oldest first. They are checkpointed, so a barrier need not
/// wait for their output.
///
/// State: the keyed tables `left backlog` and `right backlog`, version 1, written in full. Columns:
/// those of the input, then the weight.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    pub(crate) batches: VecDeque<(usize, Batch)>,
    /// The number of candidate pairs examined since the join's timer last fired.
    pub(crate) candidates: usize,
}

impl Backlog {
    /// Adds a batch, and returns whether to start joining it at once. Many small batches delay a
    /// barrier as much as one large batch.
    pub(crate) fn push(&mut self, side: usize, batch: Batch) -> bool {
        self.batches.push_back((side, batch));
        self.batches.len() == 1 && self.candidates < CANDIDATES_AT_ONCE
    }

    /// Returns the layout of a side's backlog, which is joined as soon as it is restored.
    pub(crate) fn layout(side: usize, keys: &[usize]) -> TableLayout {
        TableLayout::new(NAMES[side], VERSION, keys.iter().copied()).due_at(NOW)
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

    /// Writes the rows of a side. The interleaving of the two sides does not affect the result.
    pub(crate) fn write(&self, side: SideLayout<'_>, writer: &mut StateWriter) -> Result<()> {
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

    pub(crate) fn read(&mut self, side: SideLayout<'_>, state: &StateReader) -> Result<()> {
        let name = NAMES[side.number];
        let mismatch = || Error::Restore {
            what: format!("the {name} of a join"),
            reason: "its columns differ".to_owned(),
        };
        for saved in state.keyed(name, VERSION)? {
            let (weights, columns) = saved.columns().split_last().ok_or_else(mismatch)?;
            let weights = weights.as_primitive_opt::<Int8Type>().ok_or_else(mismatch)?;
            let rows = record_batch(Arc::clone(side.schema), columns.to_vec(), saved.num_rows())
                .map_err(|_| mismatch())?;
            let retracts = weights.values().contains(&-1);
            let batch =
                if retracts { Batch::changes(rows, weights.clone())? } else { Batch::insert(rows) };
            self.batches.push_back((side.number, batch));
        }
        Ok(())
    }
}

/// Returns how many of `hashes` must be probed to find `candidates` pairs. `count` adds the pairs
/// of one hash.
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
