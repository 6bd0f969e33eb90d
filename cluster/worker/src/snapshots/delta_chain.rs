//! The deltas that the tasks of an attempt have written on this worker, and their compaction.

use std::collections::VecDeque;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt as _;
use rainstorm_core::{OperatorId, Result};
use rainstorm_proto::worker::StateReference;
use rainstorm_proto::worker::state_reference::Location;
use rainstorm_runtime::state::file::Selection;
use rainstorm_runtime::state::{Merger, SlotBounds, SpilledDelta, StateKind, StateTables, gather};
use tokio_util::task::AbortOnDropHandle;

use crate::snapshots::state_files::{
    self, PART_BYTES, PartWriter, bytes_of, parts, run_blocking, run_sized,
};

/// Pairs of a count and a size: the newest files are merged once that many are each smaller than
/// that size. A row passes through each tier once.
const TIERS: [(usize, usize); 2] = [(32, PART_BYTES / 2), (16, PART_BYTES / 32)];
/// A smaller chain is never compacted for its size.
const COMPACTED_BYTES_MIN: usize = 4 << 20;

/// The incremental state of an attempt on this worker, as a sequence of delta files.
///
/// Every checkpoint lists the whole chain. The worker therefore need not know which checkpoints
/// committed: the files of a failed one are part of the next.
#[derive(Default)]
pub(crate) struct DeltaChain {
    files: Vec<File>,
    /// The deltas that follow the files, because they are too small for a file or could not be
    /// written.
    unwritten: StateTables,
    /// The encoding of `unwritten`, if it is small enough for the manifest.
    inline: Option<StateReference>,
    /// The deltas on local disk that have not been written yet. They precede `unwritten`.
    spilled: VecDeque<(OperatorId, SpilledDelta)>,
    /// The size of the chain after the last full compaction, in bytes.
    compacted_bytes: usize,
    compaction: Option<Compaction>,
}

#[derive(Clone)]
struct File {
    reference: StateReference,
    /// The in-memory size of its rows.
    row_bytes: usize,
    has_tombstones: bool,
    /// Present if it has only rows of deltas.
    slots: Option<SlotBounds>,
}

impl File {
    fn new(reference: StateReference, tables: &StateTables) -> Self {
        let mut kinds = tables.iter().map(|(_, table)| table.kind);
        let has_tombstones = kinds.any(|kind| matches!(kind, StateKind::Tombstones { .. }));
        Self {
            reference,
            row_bytes: bytes_of(tables),
            has_tombstones,
            slots: SlotBounds::of(tables),
        }
    }
}

struct Compaction {
    /// The files that it merges.
    of: Range<usize>,
    prefix: String,
    merged: AbortOnDropHandle<Result<Vec<File>>>,
}

impl DeltaChain {
    /// Adds deltas on local disk to the next [`append`](Self::append).
    pub(crate) fn add_spilled(&mut self, deltas: Vec<(OperatorId, SpilledDelta)>) {
        self.spilled.extend(deltas);
    }

    /// Copies the spilled deltas to files, with one file in memory at a time.
    async fn write_spilled(&mut self, writer: &PartWriter) -> Result<()> {
        while !self.spilled.is_empty() {
            let rest = self.spilled.clone();
            let (part, rest) = run_blocking(move || read_part(rest)).await?;
            if !part.is_empty() {
                self.files.push(write_file(part, writer).await?);
            }
            self.spilled = rest;
        }
        Ok(())
    }

    /// Appends the deltas of a checkpoint and returns the whole chain.
    ///
    /// # Errors
    /// `Storage`. The unwritten deltas are kept for the next call.
    pub(crate) async fn append(
        &mut self,
        deltas: StateTables,
        writer: &PartWriter,
    ) -> Result<Vec<StateReference>> {
        if self.inline.is_none() || !deltas.is_empty() || !self.spilled.is_empty() {
            self.write(deltas, writer).await?;
        }
        if let Some(compaction) = self.compaction.take_if(|it| it.merged.is_finished()) {
            self.take_merged(compaction).await;
        }
        let files = self.files.iter().map(|file| file.reference.clone());
        Ok(files.chain(self.inline.clone()).collect())
    }

    /// Merges deltas with the unwritten ones, and writes the result unless it stays inline.
    async fn write(&mut self, deltas: StateTables, writer: &PartWriter) -> Result<()> {
        self.inline = None;
        if let Err(error) = self.write_spilled(writer).await {
            self.unwritten.extend(deltas);
            return Err(error);
        }
        let (unwritten, is_first) = (std::mem::take(&mut self.unwritten), self.files.is_empty());
        let bytes = bytes_of(&unwritten) + bytes_of(&deltas);
        let merged = move || merge(unwritten, deltas, is_first).map(parts);
        let parts = run_sized(bytes, merged).await?;
        let mut results = pin!(writer.write_all(parts.clone()));
        let mut parts = parts.into_iter();
        while let Some((result, part)) = results.next().await.zip(parts.next()) {
            match result {
                Ok(reference @ StateReference { location: Some(Location::Inline(_)), .. }) => {
                    (self.inline, self.unwritten) = (Some(reference), part);
                }
                Ok(reference) => self.files.push(File::new(reference, &part)),
                Err(error) => {
                    self.unwritten = std::iter::once(part).chain(parts).flatten().collect();
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Rewrites the live rows of the chain into new files, which replace it, and returns them.
    ///
    /// # Errors
    /// `Storage`. The chain is unchanged.
    pub(crate) async fn rewrite(&mut self, writer: &PartWriter) -> Result<Vec<StateReference>> {
        self.compaction = None;
        self.files = merge_files(&self.files, self.unwritten.clone(), true, writer).await?;
        (self.unwritten, self.inline) = (Vec::new(), None);
        self.compacted_bytes = self.files.iter().map(|file| file.row_bytes).sum();
        Ok(self.files.iter().map(|file| file.reference.clone()).collect())
    }

    async fn take_merged(&mut self, Compaction { of, merged, .. }: Compaction) {
        match merged.await {
            Ok(Ok(files)) => {
                if of.start == 0 {
                    self.compacted_bytes = files.iter().map(|file| file.row_bytes).sum();
                }
                self.files.splice(of, files);
            }
            Ok(Err(error)) => tracing::warn!(%error, "delta compaction failed"),
            Err(error) => tracing::error!(%error, "the compaction of deltas has stopped"),
        }
    }

    /// Starts a compaction if one is due. `held_bytes` is the size of the operators' state. Returns
    /// the path prefix of the running compaction, which the checkpoint must protect from garbage
    /// collection.
    pub(crate) fn compact(&mut self, held_bytes: usize, writer: &PartWriter) -> Option<String> {
        if self.compaction.is_none() {
            let of = self.first_due(held_bytes)?..self.files.len();
            let prefix = format!("{}merged-", writer.prefix);
            let writer = PartWriter::new(Arc::clone(&writer.store), prefix.clone());
            let (files, is_first) = (self.files[of.clone()].to_vec(), of.start == 0);
            let merged = rainstorm_base::spawn(async move {
                merge_files(&files, Vec::new(), is_first, &writer).await
            });
            self.compaction =
                Some(Compaction { of, prefix, merged: AbortOnDropHandle::new(merged) });
        }
        self.compaction.as_ref().map(|compaction| compaction.prefix.clone())
    }

    /// Returns the index of the first file to merge. The whole chain is merged only if it has
    /// tombstones and at least half of it must be dead. State that only grows is thus never
    /// rewritten, even if its rows share strings in memory.
    fn first_due(&self, held_bytes: usize) -> Option<usize> {
        let bytes: usize = self.files.iter().map(|file| file.row_bytes).sum();
        let has_dead_rows = self.files.iter().any(|file| file.has_tombstones);
        if has_dead_rows
            && bytes > COMPACTED_BYTES_MIN.max(2 * held_bytes.max(self.compacted_bytes))
        {
            return Some(0);
        }
        TIERS.into_iter().find_map(|(count, bytes_max)| {
            let small =
                self.files.iter().rev().take_while(|file| file.row_bytes < bytes_max).count();
            (small >= count).then(|| self.files.len() - small)
        })
    }
}

/// Reads the rows of one file from spilled deltas, and returns them with the rest of the deltas.
fn read_part(
    mut deltas: VecDeque<(OperatorId, SpilledDelta)>,
) -> Result<(StateTables, VecDeque<(OperatorId, SpilledDelta)>)> {
    let (mut part, mut bytes) = (Vec::new(), 0);
    while bytes < PART_BYTES
        && let Some((operator, delta)) = deltas.front_mut()
    {
        match delta.next_piece()? {
            Some(table) => {
                bytes += table.row_bytes();
                part.push((*operator, table));
            }
            None => drop(deltas.pop_front()),
        }
    }
    Ok((part, deltas))
}

/// Merges two deltas. The first delta of a chain needs no tombstones.
fn merge(mut older: StateTables, newer: StateTables, is_first: bool) -> Result<StateTables> {
    if older.is_empty() {
        return Ok(newer);
    }
    older.extend(newer);
    let mut merger = Merger::default();
    let live = merger.older(older)?;
    after_tombstones(merger, live, is_first)
}

fn after_tombstones(merger: Merger, live: StateTables, is_first: bool) -> Result<StateTables> {
    let mut tables = if is_first { Vec::new() } else { merger.tombstones()? };
    tables.extend(gather(live)?);
    Ok(tables)
}

/// Rewrites the live rows of `files` and of the deltas that follow them, with about two files in
/// memory at a time.
async fn merge_files(
    files: &[File],
    newest: StateTables,
    is_first: bool,
    writer: &PartWriter,
) -> Result<Vec<File>> {
    let (mut merger, mut merged) = (Merger::default(), Vec::new());
    let mut live = merger.older(newest)?;
    for file in files.iter().rev() {
        if file.slots.as_ref().is_some_and(|slots| merger.has_deleted(slots)) {
            continue;
        }
        let tables = state_files::read(&*writer.store, &file.reference, &Selection::all()).await?;
        live.splice(..0, merger.older(tables)?);
        if bytes_of(&live) >= PART_BYTES {
            merged.push(write_file(gather(std::mem::take(&mut live))?, writer).await?);
        }
        tokio::task::yield_now().await;
    }
    let oldest = after_tombstones(merger, live, is_first)?;
    if !oldest.is_empty() {
        merged.push(write_file(oldest, writer).await?);
    }
    merged.reverse();
    Ok(merged)
}

async fn write_file(tables: StateTables, writer: &PartWriter) -> Result<File> {
    Ok(File::new(writer.write(tables.clone(), false).await?, &tables))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use arrow::array::{ArrayRef, AsArray, RecordBatch, UInt64Array};
    use arrow::datatypes::UInt64Type;
    use rainstorm_core::OperatorId;
    use rainstorm_jobs::testing::{LossyStore, WriteOutcome};
    use rainstorm_runtime::state::StateTable;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn table(kind: StateKind, columns: [Vec<u64>; 2]) -> (OperatorId, StateTable) {
        let columns = columns.map(|values| ("n", Arc::new(UInt64Array::from(values)) as ArrayRef));
        let rows = RecordBatch::try_from_iter(columns).unwrap();
        (OperatorId(1), StateTable { name: "t".into(), version: 1, kind, rows, key_groups: None })
    }

    /// Drops some values and puts others into half of their slots. Returns the delta.
    fn change(values: &mut BTreeMap<u64, u64>, random: &mut StdRng) -> StateTables {
        let (first, count) =
            (random.random_range(0..100_000), [2, 400, 14_000, 14_000][random.random_range(0..4)]);
        (first..first + count).for_each(|slot| _ = values.remove(&slot));
        let slots: Vec<u64> = (first..first + count).step_by(2).collect();
        let new: Vec<u64> = slots.iter().map(|_| random.random()).collect();
        values.extend(slots.iter().zip(&new));
        vec![
            table(StateKind::Tombstones { subtask: 0 }, [vec![first], vec![count]]),
            table(StateKind::Delta { subtask: 0 }, [new, slots]),
        ]
    }

    async fn restored(store: &LossyStore, state: &[StateReference]) -> Vec<(u64, u64)> {
        let mut found = Vec::new();
        for (_, table) in
            state_files::restore(store, state, &Selection::all(), None).await.unwrap().tables
        {
            let column = |index: usize| {
                table.rows.column(index).as_primitive::<UInt64Type>().values().to_vec()
            };
            found.extend(column(1).into_iter().zip(column(0)));
        }
        found.sort_unstable();
        found
    }

    #[tokio::test]
    async fn a_chain_stays_short_and_whole_through_lost_writes_and_compactions() {
        let (store, mut random) = (Arc::new(LossyStore::default()), StdRng::seed_from_u64(1));
        let (mut chain, mut values) = (DeltaChain::default(), BTreeMap::new());
        let (mut failures, mut firsts) = (0, Vec::new());
        for epoch in 0..300 {
            if random.random_bool(0.1) {
                store.inject(&[[WriteOutcome::Lost, WriteOutcome::ReplyLost][epoch % 2]]);
            }
            let writer = PartWriter::new(Arc::clone(&store) as _, format!("{epoch}-"));
            let Ok(state) = chain.append(change(&mut values, &mut random), &writer).await else {
                failures += 1;
                continue;
            };
            chain.compact(16 * values.len(), &writer);
            assert!(state.len() < 50, "{} files at {epoch}", state.len());
            if epoch % 10 == 0 {
                assert!(
                    restored(&store, &state).await.into_iter().eq(values.clone()),
                    "at {epoch}"
                );
                if let Some(compaction) = chain.compaction.take() {
                    firsts.push(compaction.of.start);
                    chain.take_merged(compaction).await;
                }
            }
        }
        assert!(
            failures > 0 && firsts.contains(&0) && firsts.iter().any(|first| *first > 0),
            "{firsts:?}"
        );
    }

    #[tokio::test]
    async fn a_rewritten_chain_has_only_new_files_and_nothing_void() {
        let (store, mut random) = (Arc::new(LossyStore::default()), StdRng::seed_from_u64(2));
        let (mut chain, mut values) = (DeltaChain::default(), BTreeMap::new());
        for epoch in 0..40 {
            let writer = PartWriter::new(Arc::clone(&store) as _, format!("{epoch}-"));
            let mut state = chain.append(change(&mut values, &mut random), &writer).await.unwrap();
            if epoch % 5 == 4 {
                store.inject(&[WriteOutcome::Lost]);
                chain.rewrite(&writer).await.unwrap_err();
                state = chain.rewrite(&writer).await.unwrap();
                let is_own = |it: &StateReference| match &it.location {
                    Some(Location::Path(path)) => path.starts_with(&writer.prefix),
                    _ => false,
                };
                assert!(state.iter().all(is_own), "{state:?}");
                assert_eq!(chain.compacted_bytes, 16 * values.len());
            }
            chain.compact(0, &writer);
            assert!(restored(&store, &state).await.into_iter().eq(values.clone()), "at {epoch}");
        }
    }

    #[tokio::test]
    async fn a_chain_that_only_grows_is_not_rewritten_however_little_it_takes_in_memory() {
        let writer = PartWriter::new(Arc::new(LossyStore::default()), String::new());
        let mut chain = DeltaChain::default();
        let slots: Vec<u64> = (0..COMPACTED_BYTES_MIN as u64 / 8).collect();
        let delta = table(StateKind::Delta { subtask: 0 }, [slots.clone(), slots.clone()]);
        chain.append(vec![delta.clone()], &writer).await.unwrap();
        assert_eq!(chain.first_due(0), None);
        let void = table(StateKind::Tombstones { subtask: 0 }, [vec![0], vec![slots.len() as u64]]);
        chain.append(vec![void, delta], &writer).await.unwrap();
        assert_eq!(chain.first_due(0), Some(0));
    }

    #[tokio::test]
    async fn a_file_is_read_for_a_merge_only_if_one_of_its_rows_may_be_live() {
        const ROWS: u64 = 100_000;
        for (deleted, is_read) in [(ROWS - 1, true), (ROWS, false)] {
            let writer = PartWriter::new(Arc::new(LossyStore::default()), String::new());
            let (mut chain, mut random) = (DeltaChain::default(), StdRng::seed_from_u64(3));
            let values = (0..ROWS).map(|_| random.random()).collect();
            let delta = table(StateKind::Delta { subtask: 0 }, [values, (0..ROWS).collect()]);
            chain.append(vec![delta], &writer).await.unwrap();
            let tombstones = table(StateKind::Tombstones { subtask: 0 }, [vec![0], vec![deleted]]);
            chain.append(vec![tombstones], &writer).await.unwrap();
            let empty = PartWriter::new(Arc::new(LossyStore::default()), String::new());
            assert_eq!(chain.rewrite(&empty).await.is_err(), is_read);
        }
    }

    #[tokio::test]
    async fn small_state_stays_one_inline_reference_however_often_it_changes() {
        let (store, mut chain) = (Arc::new(LossyStore::default()), DeltaChain::default());
        let writer = PartWriter::new(Arc::clone(&store) as _, String::new());
        let mut state = Vec::new();
        for value in 0..200 {
            let deltas = vec![
                table(StateKind::Tombstones { subtask: 0 }, [vec![value % 2], vec![1]]),
                table(StateKind::Delta { subtask: 0 }, [vec![value], vec![value % 2]]),
            ];
            state = chain.append(deltas, &writer).await.unwrap();
        }
        let [StateReference { location: Some(Location::Inline(bytes)), .. }] = &state[..] else {
            panic!("{state:?}");
        };
        assert!(bytes.len() < 1024, "{} bytes", bytes.len());
        assert_eq!(restored(&store, &state).await, [(0, 198), (1, 199)]);
        let written_bytes = writer.written_bytes();
        assert_eq!(chain.append(Vec::new(), &writer).await.unwrap(), state);
        assert_eq!(writer.written_bytes(), written_bytes, "unchanged state is not encoded again");
    }

    #[test]
    fn large_tables_are_cut_into_parts() {
        let rows = 5 * PART_BYTES / 16;
        let parts = parts(vec![table(StateKind::Full, [vec![0; rows], vec![0; rows]])]);
        assert_eq!(parts.iter().map(bytes_of).collect::<Vec<_>>(), [PART_BYTES; 5]);
    }
}
