//! Tracks the rows of each group, to recognise retractions of expired rows.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use rainstorm_core::Result;
use rainstorm_core::batch::size::allocated_bytes;
use rainstorm_core::hash::hash_columns;

use super::{integers, lists, unlist};
use crate::operator::aggregate::call::Arguments;
use crate::state::memory::pages::Pages;

/// The maximum number of distinct rows tracked per group. Rows that expire upstream are never
/// retracted, and must not make a long-lived group grow forever.
const MEMBERS_MAX: usize = 256;
/// A wildcard hash, for rows beyond that limit and rows from a checkpoint without membership.
const ANY_ROW: i64 = 0;

/// The hash of a row's aggregate arguments, and its multiplicity.
type Member = (i64, i64);

/// Distinguishes the retraction of a group's own row from that of a row that expired with an
/// earlier group of the same key.
#[derive(Default)]
pub(crate) struct Membership {
    /// Sorted by hash.
    groups: Pages<Vec<Member>>,
    heap_bytes: usize,
    hashes: Vec<u64>,
}

impl Membership {
    /// The columns of its state.
    pub(crate) const STATE_COLUMNS: usize = 2;

    /// Makes room for ids below `groups`.
    pub(crate) fn grow(&mut self, groups: usize) {
        self.groups.grow(groups, Vec::new);
    }

    /// Inserts or retracts rows. Retractions of unknown rows get the weight 0; returns their
    /// number.
    pub(crate) fn update(
        &mut self,
        ids: &[u32],
        arguments: &[Arguments],
        mut weights: Option<&mut [i8]>,
    ) -> Result<u64> {
        let filters =
            arguments.iter().filter_map(|it| Some(Arc::new(it.filter.clone()?) as ArrayRef));
        let values = arguments.iter().flat_map(|it| it.values.iter().cloned());
        hash_columns(&values.chain(filters).collect::<Vec<_>>(), &mut self.hashes)?;
        let mut absent = 0;
        for (row, id) in ids.iter().enumerate() {
            let hash = self.hashes.get(row).map_or(ANY_ROW, |hash| *hash as i64);
            match weights.as_deref_mut().map(|weights| &mut weights[row]) {
                Some(weight @ ..0) => {
                    if !self.remove(*id, hash) && !self.remove(*id, ANY_ROW) {
                        (*weight, absent) = (0, absent + 1);
                    }
                }
                _ => self.add(*id, (hash, 1)),
            }
        }
        Ok(absent)
    }

    fn add(&mut self, id: u32, (hash, copies): Member) {
        let group = &mut self.groups[id as usize];
        match group.binary_search_by_key(&hash, |member| member.0) {
            Ok(place) => group[place].1 += copies,
            Err(_) if group.len() >= MEMBERS_MAX && hash != ANY_ROW => {
                self.add(id, (ANY_ROW, copies));
            }
            Err(place) => {
                self.heap_bytes -= heap_bytes(group);
                group.insert(place, (hash, copies));
                self.heap_bytes += heap_bytes(group);
            }
        }
    }

    /// Removes one copy of a row, and returns whether there was one.
    fn remove(&mut self, id: u32, hash: i64) -> bool {
        let group = &mut self.groups[id as usize];
        let Ok(place) = group.binary_search_by_key(&hash, |member| member.0) else { return false };
        group[place].1 -= 1;
        if group[place].1 == 0 {
            group.remove(place);
        }
        true
    }

    /// Resets groups to the empty state.
    pub(crate) fn free(&mut self, ids: &[u32]) {
        for id in ids {
            self.heap_bytes -= heap_bytes(&std::mem::take(&mut self.groups[*id as usize]));
        }
    }

    /// Returns the state of groups.
    pub(crate) fn state(&self, ids: &[u32]) -> Vec<ArrayRef> {
        let groups = ids.iter().map(|id| &self.groups[*id as usize]);
        let (hashes, copies): (Vec<i64>, _) = groups.clone().flatten().copied().unzip();
        lists(groups.map(Vec::len).collect(), Arc::new(Int64Array::from(hashes)), copies)
    }

    /// Restores groups with the row counts `rows`. `state` is empty if they were saved without a
    /// TTL.
    pub(crate) fn restore(&mut self, ids: &[u32], rows: &[i64], state: &[ArrayRef]) -> Result<()> {
        if state.is_empty() {
            let filled = ids.iter().zip(rows).filter(|(_, rows)| **rows > 0);
            filled.for_each(|(id, rows)| self.add(*id, (ANY_ROW, *rows)));
            return Ok(());
        }
        let (hashes, copies, ids) = unlist(ids, state)?;
        for ((id, hash), copies) in ids.iter().zip(integers(&hashes)?.values()).zip(copies.values())
        {
            self.add(*id, (*hash, *copies));
        }
        Ok(())
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes() + self.heap_bytes
    }
}

fn heap_bytes(group: &Vec<Member>) -> usize {
    allocated_bytes(group.capacity() * size_of::<Member>())
}
