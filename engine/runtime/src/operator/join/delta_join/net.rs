//! The net changes of the sides of joins.
//!
//! An update of a column that a join does not read retracts and inserts the same row, and needs no lookup.
//! An outer join reads the changes of a side twice, so a chain of them must not compute those again.

use std::collections::BTreeMap;
use std::sync::Mutex;

use arrow::array::BooleanArray;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::delta_join::DeltaNode;
use rainstorm_core::memory::Reservation;
use rainstorm_core::sync::lock;

use super::input::ids_of;
use super::{MEMORY_HOLDER, Rows, Tick, later};
use crate::state::memory::group_table::GroupTable;

/// The changes of a side are kept if they fit into a chunk divided by this.
const CHUNK_DIVISOR: usize = 4;

/// The changes that a tick has computed, by the address of their node.
#[derive(Default)]
pub(super) struct NetChanges(Mutex<BTreeMap<usize, (Vec<Batch>, Reservation)>>);

impl Tick {
    /// Returns the changes of a node. They are net, unless they are too large for that.
    pub(super) fn net_changes_of<'a>(&'a self, node: &'a DeltaNode) -> Rows<'a> {
        let replay = |batches: Vec<Batch>| stream::iter(batches).map(Ok);
        let address = std::ptr::from_ref(node).addr();
        later(async move {
            let known = lock(&self.net_changes.0).get(&address).map(|(batches, _)| batches.clone());
            if let Some(batches) = known {
                return Ok(replay(batches).boxed());
            }
            let mut memory = self.memory.hold(MEMORY_HOLDER, 0)?;
            let mut changes = self.own_rows(node, self.changes_of(node));
            let (mut batches, mut bytes) = (Vec::new(), 0);
            while let Some(batch) = changes.try_next().await? {
                bytes += batch.memory_bytes();
                let fits = bytes <= self.chunk_bytes / CHUNK_DIVISOR
                    && memory.grow_if_spare(batch.memory_bytes()).is_ok();
                batches.push(batch);
                if !fits {
                    return Ok(replay(batches).chain(changes).boxed());
                }
            }
            let batches = without_cancelling_rows(batches)?;
            lock(&self.net_changes.0).insert(address, (batches.clone(), memory));
            Ok(replay(batches).boxed())
        })
    }
}

/// Returns the weight of a row.
pub(super) fn weight(batch: &Batch, row: usize) -> i64 {
    batch.weights().map_or(1, |weights| weights.value(row).into())
}

fn without_cancelling_rows(batches: Vec<Batch>) -> Result<Vec<Batch>> {
    let has = |sign: i64| {
        batches.iter().any(|batch| (0..batch.num_rows()).any(|row| weight(batch, row) == sign))
    };
    let table = (has(-1) && has(1)).then(|| GroupTable::of_rows(batches[0].schema().fields()));
    // Some types have no row format.
    let Some(Ok(mut table)) = table else { return Ok(batches) };
    let ids = batches.iter().map(|batch| ids_of(&mut table, batch.rows().columns()));
    let ids = ids.collect::<Result<Vec<_>>>()?;
    let mut sums = vec![0; table.id_bound()];
    for (batch, ids) in batches.iter().zip(&ids) {
        ids.iter().enumerate().for_each(|(row, id)| sums[*id as usize] += weight(batch, row));
    }
    let mut kept = Vec::new();
    for (batch, ids) in batches.iter().zip(&ids) {
        let remains = |(row, id): (usize, &u32)| {
            let sum: &mut i64 = &mut sums[*id as usize];
            let remains = sum.signum() == weight(batch, row);
            *sum -= if remains { sum.signum() } else { 0 };
            remains
        };
        let remaining: Vec<bool> = ids.iter().enumerate().map(remains).collect();
        kept.push(batch.filter(&BooleanArray::from(remaining))?);
    }
    kept.retain(|batch| !batch.is_empty());
    Ok(kept)
}
