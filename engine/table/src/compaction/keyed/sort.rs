//! Sorts changes by key in bounded memory, and keeps the last change of each key.

use std::cmp::Reverse;

use arrow::array::RecordBatch;
use arrow::compute::interleave_record_batch;
use futures::{StreamExt, TryStreamExt, stream};
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::batch::{TARGET_BATCH_BYTES, TARGET_BATCH_ROWS};
use rainstorm_core::{Error, Result};

use super::merge::{Batches, Keys, failed, merge};
use crate::write::spool::{Extent, Spool};

/// How many runs of one level are merged into a run of the next. This bounds the number of runs,
/// each of which holds batches in memory during the final merge.
const RUNS_MERGED: usize = 8;
/// A spilled batch has this share of the memory. The final merge holds two for each run of each level.
const BATCH_DIVISOR: usize = 64;

/// Returns the last change of each key, sorted by key. Changes beyond `memory_bytes` are spilled to
/// local disk in sorted runs.
pub async fn last_changes<'a>(
    mut changes: Batches<'_>,
    keys: &'a Keys,
    memory_bytes: usize,
) -> Result<Batches<'a>> {
    let (mut held, mut held_bytes) = (Vec::new(), 0);
    let mut spilled: Vec<SpilledRun> = Vec::new();
    let batch_bytes = memory_bytes / BATCH_DIVISOR;
    while let Some(rows) = changes.try_next().await? {
        // Sorting adds the encoded keys and an index entry for each row.
        held_bytes += 2 * rows.get_array_memory_size() + 32 * rows.num_rows();
        held.push(rows);
        if held_bytes < memory_bytes {
            continue;
        }
        held_bytes = 0;
        spilled.push(
            SpilledRun::write(sorted(std::mem::take(&mut held), keys)?, 0, batch_bytes).await?,
        );
        while let Some(first) = spilled.len().checked_sub(RUNS_MERGED)
            && spilled[first].level == spilled[spilled.len() - 1].level
        {
            let level = spilled[first].level + 1;
            let runs = spilled.drain(first..).map(SpilledRun::read).collect();
            spilled.push(SpilledRun::write(merge(runs, keys), level, batch_bytes).await?);
        }
    }
    let mut runs: Vec<Batches<'a>> = spilled.into_iter().map(SpilledRun::read).collect();
    runs.push(sorted(held, keys)?);
    Ok(merge(runs, keys))
}

/// Turns changes that fit in memory into a run.
fn sorted<'a>(changes: Vec<RecordBatch>, keys: &Keys) -> Result<Batches<'a>> {
    let (mut encoded, mut places, mut bytes) = (keys.none(), Vec::new(), 0);
    for (batch, rows) in changes.iter().enumerate() {
        keys.append(&mut encoded, rows)?;
        places.extend((0..rows.num_rows()).map(|row| (batch, row)));
        bytes += rows.get_array_memory_size();
    }
    let mut order: Vec<usize> = (0..places.len()).collect();
    order.sort_unstable_by_key(|index| (encoded.row(*index), Reverse(*index)));
    order.dedup_by_key(|index| encoded.row(*index));
    let batch_rows = (TARGET_BATCH_BYTES * places.len() / bytes.max(1)).clamp(1, TARGET_BATCH_ROWS);
    let batch = move |first: usize| {
        let picked: Vec<_> = order[first..].iter().take(batch_rows).map(|it| places[*it]).collect();
        (!picked.is_empty()).then(|| {
            let rows = interleave_record_batch(&changes.iter().collect::<Vec<_>>(), &picked);
            (rows.map_err(failed), first + picked.len())
        })
    };
    Ok(stream::unfold(0, move |first| std::future::ready(batch(first))).boxed())
}

/// A run in a temporary file.
struct SpilledRun {
    spool: Spool,
    batches: std::vec::IntoIter<Extent>,
    /// How many times its rows have been merged.
    level: u32,
}

impl SpilledRun {
    async fn write(mut run: Batches<'_>, level: u32, batch_bytes: usize) -> Result<Self> {
        let (mut spool, mut batches) = (Spool::default(), Vec::new());
        while let Some(rows) = run.try_next().await? {
            let count = rows.num_rows();
            let step = (count * batch_bytes / row_bytes(&rows).max(1)).max(1);
            let slice = |first: usize| rows.slice(first, step.min(count - first));
            let slices: Vec<_> = (0..count).step_by(step).map(slice).collect();
            batches.extend(spool.put_rows(&slices).await?);
        }
        Ok(Self { spool, batches: batches.into_iter(), level })
    }

    fn read<'a>(self) -> Batches<'a> {
        let next = |mut run: Self| async move {
            let Some(extent) = run.batches.next() else { return Ok(None) };
            let rows = run.spool.get_rows(vec![extent]).await?.pop();
            Ok::<_, Error>(rows.map(|rows| (rows, run)))
        };
        stream::try_unfold(self, next).boxed()
    }
}
