//! Joins a *chunk*, which is as many rows of one side as fit in memory, with a stream of the other side.

use std::sync::Arc;

use arrow::array::{Array, Int8Array, RecordBatch};
use arrow::buffer::NullBuffer;
use arrow::compute::concat;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use hashbrown::HashSet;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{ChangelogJoinSpec, OperatorNode};
use rainstorm_core::hash::hash_keys;
use rainstorm_core::memory::Reservation;
use rainstorm_core::{Error, Result};

use super::{Keys, MEMORY_HOLDER, Rows, Tick};
use crate::operator::failures::Failures;
use crate::operator::join::probe::cursor::Cursor;
use crate::operator::join::probe::keys::without_nulls;
use crate::operator::join::probe::pairs::Pairs;
use crate::operator::join::probe::shape::JoinShape;
use crate::operator::join::store::table::RowTable;

/// The memory of a row beyond its values: its hash, its place in two hash tables, and a copy of its key.
const ROW_BYTES: usize = 64;

/// One side of a join.
#[derive(Debug, Clone)]
pub(super) struct Side {
    pub(super) shape: Arc<JoinShape>,
    pub(super) port: usize,
    /// The key columns of both sides.
    keys: [Vec<usize>; 2],
}

impl Side {
    pub(super) fn new(node: &OperatorNode, spec: &ChangelogJoinSpec, port: usize) -> Result<Self> {
        let shape = JoinShape::new(node, spec.join_type, &spec.on, spec.filter.as_ref())?;
        let keys: (Vec<_>, Vec<_>) = spec.on.iter().copied().unzip();
        Ok(Self { shape: Arc::new(shape), port, keys: keys.into() })
    }

    pub(super) fn other(&self) -> Self {
        Self { port: 1 - self.port, ..self.clone() }
    }

    pub(super) fn keys(&self) -> &[usize] {
        &self.keys[self.port]
    }

    /// Returns whether its rows can be in the result without a partner.
    pub(super) fn is_tracked(&self) -> bool {
        self.shape.roles[self.port].is_tracked()
    }
}

/// Weighted rows of one side, in their order.
pub(super) struct Chunk {
    pub(super) side: Side,
    table: RowTable,
    weights: Vec<i8>,
    memory: Reservation,
}

impl Tick {
    /// Divides the rows of a side into chunks.
    pub(super) fn chunks<'a>(
        &'a self,
        side: Side,
        rows: Rows<'a>,
    ) -> BoxStream<'a, Result<Arc<Chunk>>> {
        let next = move |mut rows: Rows<'a>| {
            let side = side.clone();
            async move {
                let memory = self.memory.hold(MEMORY_HOLDER, 0)?;
                let mut chunk =
                    Chunk { side, table: RowTable::default(), weights: Vec::new(), memory };
                let mut held_bytes = 0;
                while (held_bytes < self.chunk_bytes || chunk.len() == 0)
                    && let Some(batch) = rows.try_next().await?
                {
                    let bytes = row_bytes(batch.rows()) + batch.num_rows() * ROW_BYTES;
                    chunk.push(&batch)?;
                    held_bytes += bytes;
                    if chunk.memory.grow_if_spare(bytes).is_err() && !chunk.weights.is_empty() {
                        break;
                    }
                }
                chunk.table.prepare(usize::MAX / 2);
                Ok(Some(chunk).filter(|chunk| chunk.len() > 0).map(|chunk| (Arc::new(chunk), rows)))
            }
        };
        stream::try_unfold(rows.fuse().boxed(), next).boxed()
    }
}

impl Chunk {
    fn push(&mut self, batch: &Batch) -> Result<()> {
        self.table.push_briefly(batch.rows(), &hash_keys(batch.rows(), self.side.keys())?)?;
        match batch.weights() {
            Some(weights) => self.weights.extend_from_slice(weights.values()),
            None => self.weights.resize(self.table.len(), 1),
        }
        Ok(())
    }

    pub(super) fn len(&self) -> usize {
        self.weights.len()
    }

    /// Returns its keys, as those to look up on the other side.
    pub(super) fn keys(&self) -> Result<Keys> {
        let values = self.side.keys().iter().map(|key| {
            let arrays = self.table.batches().iter().map(|rows| rows.column(*key).as_ref());
            concat(&arrays.collect::<Vec<&dyn Array>>())
                .map_err(|error| Error::compute("gather the keys of a join", error))
        });
        Ok(Keys::new(&self.side.keys[1 - self.side.port], values.collect::<Result<_>>()?))
    }

    pub(super) fn batches(&self) -> &[RecordBatch] {
        self.table.batches()
    }

    /// Returns the output of the rows that appear alone, given which have a match.
    pub(super) fn all_alone(self: &Arc<Self>, has_match: &[bool]) -> Rows<'static> {
        let (matched, others) = (0..self.len() as u32).partition(|row| has_match[*row as usize]);
        self.alone(matched, true, 1).chain(self.alone(others, false, 1)).boxed()
    }

    /// Returns the changes for the rows that have gained their first match, for which `has_match_now` is
    /// true, and for those that have lost their last.
    pub(super) fn transitions(
        self: &Arc<Self>,
        has_match_now: impl Fn(usize) -> Option<bool>,
    ) -> Rows<'static> {
        let [gained, lost] = [true, false].map(|has_match| {
            let rows = (0..self.len()).filter(|row| has_match_now(*row) == Some(has_match));
            rows.map(|row| row as u32).collect::<Vec<_>>()
        });
        let retracted =
            self.alone(gained.clone(), false, -1).chain(self.alone(lost.clone(), true, -1));
        retracted.chain(self.alone(gained, true, 1)).chain(self.alone(lost, false, 1)).boxed()
    }

    /// Returns the output of some rows that have a match or have none, if they then appear alone. Their
    /// weights are multiplied by `sign`.
    fn alone(self: &Arc<Self>, rows: Vec<u32>, has_match: bool, sign: i8) -> Rows<'static> {
        let Side { shape, port, .. } = &self.side;
        let count = if shape.roles[*port].is_alone(has_match) { rows.len() } else { 0 };
        let chunk = Arc::clone(self);
        let batch = move |first: usize| {
            let Side { shape, port, .. } = &chunk.side;
            let rows = &rows[first..count.min(first + TARGET_BATCH_ROWS)];
            let output = shape.marked(shape.stored_alone(*port, &chunk.table, rows)?, has_match)?;
            chunk.weighted(output, rows, sign)
        };
        stream::iter((0..count).step_by(TARGET_BATCH_ROWS).map(batch)).boxed()
    }

    fn weighted(&self, output: RecordBatch, rows: &[u32], sign: i8) -> Result<Batch> {
        let weights = rows.iter().map(|row| sign * self.weights[*row as usize]);
        if weights.clone().all(|weight| weight > 0) {
            return Ok(Batch::insert(output));
        }
        Batch::changes(output, Int8Array::from_iter_values(weights))
    }
}

/// Finds the matches of a chunk among the rows of the other side.
pub(super) struct Matcher<'a> {
    chunk: Arc<Chunk>,
    others: Rows<'a>,
    probing: Option<Probing>,
    has_match: Vec<bool>,
    unmatched: usize,
    /// If only the first match of a row counts, some hashes whose rows all have one.
    settled: Option<HashSet<u64>>,
}

/// A batch of the other side.
struct Probing {
    rows: RecordBatch,
    hashes: Vec<u64>,
    /// Which rows have no NULL key.
    valid: Option<NullBuffer>,
    cursor: Cursor,
}

impl<'a> Matcher<'a> {
    pub(super) fn new(chunk: &Arc<Chunk>, others: Rows<'a>) -> Self {
        let (has_match, unmatched) = (vec![false; chunk.len()], chunk.len());
        Self {
            chunk: Arc::clone(chunk),
            others,
            probing: None,
            has_match,
            unmatched,
            settled: None,
        }
    }

    /// Returns the output of the chunk's rows: their pairs, and then the rows that appear alone.
    pub(super) fn output(self) -> Rows<'a> {
        let next = move |matcher: Option<Self>| async move {
            let Some(mut matcher) = matcher else { return Ok::<_, Error>(None) };
            if let Some(batch) = matcher.next_output().await? {
                return Ok(Some((stream::iter([Ok(batch)]).boxed(), Some(matcher))));
            }
            let Self { chunk, has_match, .. } = matcher;
            Ok(chunk.side.is_tracked().then(|| (chunk.all_alone(&has_match), None)))
        };
        stream::try_unfold(Some(self), next).try_flatten().boxed()
    }

    /// Returns for each row of the chunk whether it has a match, given those that are known to have one.
    pub(super) async fn more_matches(mut self, has_match: Vec<bool>) -> Result<Vec<bool>> {
        self.unmatched = has_match.iter().filter(|has_match| !**has_match).count();
        self.has_match = has_match;
        self.settled = Some(HashSet::new());
        while self.unmatched > 0 && self.next_pairs().await?.is_some() {}
        Ok(self.has_match)
    }

    async fn next_output(&mut self) -> Result<Option<Batch>> {
        let Some((rows, pairs)) = self.next_pairs().await? else { return Ok(None) };
        let Chunk { side, table, .. } = &*self.chunk;
        let output = side.shape.assemble(1 - side.port, &rows, table, &pairs)?;
        self.chunk.weighted(output, &pairs.stored, 1).map(Some)
    }

    /// Returns the next pairs that satisfy the predicate, with their batch of the other side.
    async fn next_pairs(&mut self) -> Result<Option<(RecordBatch, Pairs)>> {
        loop {
            if let Some(found) = self.pairs_in_batch()? {
                return Ok(Some(found));
            }
            let Some(batch) = self.others.try_next().await? else { return Ok(None) };
            let (side, rows) = (&self.chunk.side, batch.into_parts().0);
            let keys = &side.keys[1 - side.port];
            let hashes = hash_keys(&rows, keys)?;
            let valid = without_nulls(&rows, keys.iter().copied());
            self.probing = Some(Probing { rows, hashes, valid, cursor: Cursor::default() });
        }
    }

    fn pairs_in_batch(&mut self) -> Result<Option<(RecordBatch, Pairs)>> {
        let Some(Probing { rows, hashes, valid, cursor }) = &mut self.probing else {
            return Ok(None);
        };
        let Chunk { side, table, .. } = &*self.chunk;
        loop {
            let find = |row: usize, pairs: &mut Pairs| {
                if valid.as_ref().is_some_and(|valid| valid.is_null(row)) {
                    return;
                }
                let first = pairs.len();
                let Some(settled) = &mut self.settled else {
                    table.find(hashes[row], |stored| pairs.push(row as u32, stored));
                    // The changes of the chunk keep their order, so that no retraction overtakes its row.
                    return pairs.stored[first..].sort_unstable();
                };
                if settled.contains(&hashes[row]) {
                    return;
                }
                let mut matched = 0;
                table.find(hashes[row], |stored| {
                    if self.has_match[stored as usize] {
                        matched += 1;
                    } else {
                        pairs.push(row as u32, stored);
                    }
                });
                if matched > 1 && pairs.len() == first {
                    settled.insert(hashes[row]);
                }
            };
            let Some(mut pairs) = cursor.next(hashes.len(), find) else { return Ok(None) };
            let failures = &mut Failures::default();
            side.shape.verify(1 - side.port, rows, table, &mut pairs, &|_, _| 1, failures)?;
            for row in &pairs.stored {
                let had_match = std::mem::replace(&mut self.has_match[*row as usize], true);
                self.unmatched -= usize::from(!had_match);
            }
            if !pairs.is_empty() {
                return Ok(Some((rows.clone(), pairs)));
            }
        }
    }
}
