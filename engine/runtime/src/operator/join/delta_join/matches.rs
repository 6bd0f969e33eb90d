//! Finds out which rows of a tracked side have any match, and for which that has changed.
//!
//! One match decides, so a lookup first reads a [sample](Sample) of each key. Without a predicate beside the
//! keys, no pairs are formed, and only a key whose number of rows has changed is looked up at all.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::{cast, take_arrays};
use arrow::datatypes::FieldRef;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::batch::Batch;
use rainstorm_core::delta_join::DeltaNode;
use rainstorm_core::hash::hash_keys;
use rainstorm_core::{Error, Result};

use super::chunk::{Chunk, Matcher, Side};
use super::input::{hashes_of, ids_of};
use super::lookup::Sample;
use super::net::weight;
use super::{Keys, Rows, Tick, Version, expand, later};
use crate::operator::join::probe::keys::without_nulls;
use crate::state::memory::group_table::GroupTable;

/// The hashes whose lowest `bits` bits are those of `value`.
#[derive(Debug, Clone, Copy, Default)]
struct HashRange {
    bits: u32,
    value: u64,
}

impl HashRange {
    /// Smaller ranges are not divided.
    const BITS_MAX: u32 = 16;

    fn halves(self) -> [Self; 2] {
        [0, 1].map(|bit| Self { bits: self.bits + 1, value: self.value | (bit << self.bits) })
    }

    /// Returns the rows whose keys have such a hash.
    fn select(self, batch: Batch, keys: &[usize]) -> Result<Batch> {
        if self.bits == 0 {
            return Ok(batch);
        }
        let is_within = |hash: u64| hash & ((1 << self.bits) - 1) == self.value;
        let hashes = hash_keys(batch.rows(), keys)?.into_iter();
        batch.filter(&BooleanArray::from(hashes.map(is_within).collect::<Vec<_>>()))
    }
}

/// Distinct keys of a join without NULL, each with an id.
struct KeySet {
    fields: Vec<FieldRef>,
    table: GroupTable,
    /// The number of keys. The table may have more, which only share a hash with one of them.
    len: usize,
}

impl KeySet {
    fn new(side: &Side) -> Result<Self> {
        let schema = &side.shape.schemas[side.port];
        let fields: Vec<_> =
            side.keys().iter().map(|key| Arc::clone(&schema.fields()[*key])).collect();
        Ok(Self { table: GroupTable::new(&fields)?, fields, len: 0 })
    }

    /// Adds the keys in some columns, and returns the id of each row's. It must precede any search.
    fn add(&mut self, rows: &RecordBatch, columns: &[usize]) -> Result<Vec<Option<u32>>> {
        let ids = self.intern(rows, columns, |_, _| true)?;
        self.len = self.table.id_bound();
        Ok(ids)
    }

    /// Returns the id of each row's key, if it is in the set.
    fn search(&mut self, rows: &RecordBatch, columns: &[usize]) -> Result<Vec<Option<u32>>> {
        let is_known = |table: &GroupTable, hash| table.ids_with_hash(hash).next().is_some();
        let ids = self.intern(rows, columns, is_known)?;
        Ok(ids.into_iter().map(|id| id.filter(|id| (*id as usize) < self.len)).collect())
    }

    /// Returns the ids of the keys whose hashes are wanted.
    fn intern(
        &mut self,
        rows: &RecordBatch,
        columns: &[usize],
        is_wanted: impl Fn(&GroupTable, u64) -> bool,
    ) -> Result<Vec<Option<u32>>> {
        let typed =
            |(column, field): (&usize, &FieldRef)| cast(rows.column(*column), field.data_type());
        let keys = columns.iter().zip(&self.fields).map(typed).collect::<Result<Vec<_>, _>>();
        let keys = keys.map_err(failed)?;
        let valid = without_nulls(rows, columns.iter().copied());
        let hashes = hashes_of(&keys)?;
        let wanted = (0..rows.num_rows()).filter(|row| {
            valid.as_ref().is_none_or(|valid| valid.is_valid(*row))
                && is_wanted(&self.table, hashes[*row])
        });
        let wanted =
            UInt32Array::from_iter_values(wanted.map(|row| row as u32).collect::<Vec<_>>());
        let found = ids_of(&mut self.table, &take_arrays(&keys, &wanted, None).map_err(failed)?)?;
        let mut ids = vec![None; rows.num_rows()];
        for (row, id) in wanted.values().iter().zip(found) {
            ids[*row as usize] = Some(id);
        }
        Ok(ids)
    }

    fn values(&self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        self.table.keys(ids)
    }
}

fn failed(error: arrow::error::ArrowError) -> Error {
    Error::compute("gather the keys of a join", error)
}

/// The keys of those changes of a side whose hashes lie in a range.
struct ChangedKeys {
    range: HashRange,
    set: KeySet,
    /// By how much the number of each key's rows has changed.
    sums: Vec<i64>,
}

impl Tick {
    /// Returns for each row of a chunk whether it has a match in a version of the other side.
    pub(super) async fn matches(
        &self,
        chunk: &Arc<Chunk>,
        other: &DeltaNode,
        version: Version,
    ) -> Result<Vec<bool>> {
        let side = &chunk.side;
        if side.shape.has_predicate() {
            return self.matches_by_pairs(chunk, other, version).await;
        }
        let mut set = KeySet::new(side)?;
        let mut ids = Vec::with_capacity(chunk.len());
        for rows in chunk.batches() {
            ids.extend(set.add(rows, side.keys())?);
        }
        let mut is_present = vec![true; set.len];
        let needed = vec![1; set.len];
        for id in self.short_of(&mut set, &needed, side.other().keys(), other, version).await? {
            is_present[id as usize] = false;
        }
        Ok(ids.into_iter().map(|id| id.is_some_and(|id| is_present[id as usize])).collect())
    }

    async fn matches_by_pairs(
        &self,
        chunk: &Arc<Chunk>,
        other: &DeltaNode,
        version: Version,
    ) -> Result<Vec<bool>> {
        let mut has_match = vec![false; chunk.len()];
        let all = chunk.keys()?;
        for sample in Sample::rounds(1) {
            let open = (0..chunk.len() as u32).filter(|row| !has_match[*row as usize]);
            let open = UInt32Array::from(open.collect::<Vec<_>>());
            let values = take_arrays(&all.values, &open, None).map_err(failed)?;
            let keys = Keys { sample: sample.clone(), ..Keys::new(&all.columns, values) };
            let matcher = Matcher::new(chunk, self.rows(other, version, Some(keys)));
            has_match = matcher.more_matches(has_match).await?;
            if !sample.is_some_and(|sample| sample.is_cut()) {
                break;
            }
        }
        Ok(has_match)
    }

    /// Returns the keys that fewer rows of a node have in `columns` than are `needed` for them.
    async fn short_of(
        &self,
        set: &mut KeySet,
        needed: &[i64],
        columns: &[usize],
        node: &DeltaNode,
        version: Version,
    ) -> Result<Vec<u32>> {
        let mut ids: Vec<u32> = (0..set.len as u32).filter(|id| needed[*id as usize] > 0).collect();
        let mut lacking = vec![0; set.len];
        for sample in Sample::rounds(needed.iter().max().map_or(0, |most| *most as usize)) {
            for id in &ids {
                lacking[*id as usize] = needed[*id as usize];
            }
            let keys = Keys { sample: sample.clone(), ..Keys::new(columns, set.values(&ids)?) };
            let mut rows = self.rows(node, version, Some(keys));
            let mut open = ids.len();
            while open > 0
                && let Some(batch) = rows.try_next().await?
            {
                for id in set.search(batch.rows(), columns)?.into_iter().flatten() {
                    lacking[id as usize] -= 1;
                    open -= usize::from(lacking[id as usize] == 0);
                }
            }
            ids.retain(|id| lacking[*id as usize] > 0);
            if !sample.is_some_and(|sample| sample.is_cut()) {
                break;
            }
        }
        Ok(ids)
    }

    /// Returns the changes for those rows of `node` that get their first match in `changed`, or lose their last.
    pub(super) fn rematched<'a>(
        &'a self,
        side: Side,
        node: &'a DeltaNode,
        version: Version,
        changed: &'a DeltaNode,
    ) -> Rows<'a> {
        expand(self.changed_keys(side.other(), changed), move |keys: ChangedKeys| {
            if !side.shape.has_predicate() {
                return Ok(later(self.rematched_keys(side.clone(), node, version, changed, keys)));
            }
            let ChangedKeys { range, set, .. } = keys;
            let keys =
                Keys::new(side.keys(), set.values(&(0..set.len as u32).collect::<Vec<_>>())?);
            let columns = side.keys().to_vec();
            // A lookup may return further rows, which must not count in two ranges or shares.
            let select = move |batch: Result<Batch>| range.select(batch?, &columns);
            let rows =
                self.own_rows(node, self.rows(node, version, Some(keys))).map(select).boxed();
            Ok(expand(self.chunks(side.clone(), rows), move |chunk| {
                Ok(later(self.rematched_chunk(chunk, changed)))
            }))
        })
    }

    async fn rematched_chunk<'a>(
        &'a self,
        chunk: Arc<Chunk>,
        changed: &'a DeltaNode,
    ) -> Result<Rows<'a>> {
        let before = self.matches(&chunk, changed, Version::Old).await?;
        let after = self.matches(&chunk, changed, Version::New).await?;
        Ok(chunk.transitions(|row| (before[row] != after[row]).then_some(after[row])))
    }

    /// Like [`rematched`](Self::rematched), for some keys of a join without a further predicate.
    async fn rematched_keys<'a>(
        &'a self,
        side: Side,
        node: &'a DeltaNode,
        version: Version,
        changed: &'a DeltaNode,
        ChangedKeys { mut set, sums, .. }: ChangedKeys,
    ) -> Result<Rows<'a>> {
        let other = side.other();
        let mut has_match_now = vec![None; set.len];
        // A key is new if it has only the rows that it has gained, and gone if it has lost rows and has none.
        let needed: Vec<_> =
            sums.iter().map(|sum| if *sum == 0 { 0 } else { sum.max(&0) + 1 }).collect();
        let ids = self.short_of(&mut set, &needed, other.keys(), changed, Version::New).await?;
        for id in &ids {
            has_match_now[*id as usize] = Some(sums[*id as usize] > 0);
        }
        if ids.is_empty() {
            return Ok(stream::empty().boxed());
        }
        let rows = self.rows(node, version, Some(Keys::new(side.keys(), set.values(&ids)?)));
        Ok(expand(self.chunks(side, rows), move |chunk: Arc<Chunk>| {
            let mut ids = Vec::with_capacity(chunk.len());
            for rows in chunk.batches() {
                ids.extend(set.search(rows, chunk.side.keys())?);
            }
            Ok(chunk.transitions(|row| has_match_now[ids[row]? as usize]))
        }))
    }

    /// Returns the distinct keys of the changes of one side. It reads the changes again for each range of
    /// hashes if their keys do not fit in memory.
    fn changed_keys<'a>(
        &'a self,
        side: Side,
        node: &'a DeltaNode,
    ) -> BoxStream<'a, Result<ChangedKeys>> {
        let next = move |mut ranges: Vec<HashRange>| {
            let side = side.clone();
            async move {
                while let Some(range) = ranges.pop() {
                    match self.keys_in(range, &side, node).await? {
                        Some(keys) => return Ok(Some((keys, ranges))),
                        None => ranges.extend(range.halves()),
                    }
                }
                Ok(None)
            }
        };
        stream::try_unfold(vec![HashRange::default()], next).boxed()
    }

    /// Returns `None` if the keys in the range need too much memory.
    async fn keys_in(
        &self,
        range: HashRange,
        side: &Side,
        node: &DeltaNode,
    ) -> Result<Option<ChangedKeys>> {
        let mut keys = ChangedKeys { range, set: KeySet::new(side)?, sums: Vec::new() };
        let mut changes = self.net_changes_of(node);
        while let Some(batch) = changes.try_next().await? {
            let batch = range.select(batch, side.keys())?;
            let ids = keys.set.add(batch.rows(), side.keys())?;
            keys.sums.resize(keys.set.len, 0);
            for (row, id) in ids.into_iter().enumerate() {
                if let Some(id) = id {
                    keys.sums[id as usize] += weight(&batch, row);
                }
            }
            let is_divisible = range.bits < HashRange::BITS_MAX && keys.set.len > 1;
            if is_divisible && keys.set.table.memory_bytes() > self.chunk_bytes {
                return Ok(None);
            }
        }
        Ok(Some(keys))
    }
}
