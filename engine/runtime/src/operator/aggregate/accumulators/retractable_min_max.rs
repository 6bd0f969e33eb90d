//! `MIN` and `MAX` over input with retractions.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use arrow::array::ArrayRef;
use rainstorm_core::Result;

use super::journal::Journal;
use super::values::Values;
use super::{GroupAccumulator, ValueChanges, ValueLists, lists, unlist};
use crate::state::memory::pages::Pages;

/// The capacity and typical occupancy of a B-tree node. Nodes split in half, and values often
/// arrive sorted.
const NODE_ENTRIES: usize = 11;
const NODE_ENTRIES_USED: usize = 6;
/// The overhead of a node, including its share of the inner nodes, in bytes.
const NODE_BYTES: usize = 40;

/// Keeps all values in order. State: a list of values and a list of their counts.
pub(super) struct RetractableMinMax<V: Values> {
    values: V,
    groups: Pages<BTreeMap<V::Owned, i64>>,
    better: Ordering,
    held_bytes: usize,
    journal: Journal<V>,
}

impl<V: Values> RetractableMinMax<V> {
    /// The result is the value that is `better` than all others.
    pub(super) fn new(values: V, better: Ordering) -> Self {
        Self {
            values,
            groups: Pages::default(),
            better,
            held_bytes: 0,
            journal: Journal::default(),
        }
    }

    /// Estimates the size of a tree of `entries`, excluding their heap memory.
    fn tree_bytes(entries: usize) -> usize {
        let nodes = match entries {
            0 => 0,
            1..=NODE_ENTRIES => 1,
            more => more.div_ceil(NODE_ENTRIES_USED),
        };
        nodes * (NODE_ENTRIES * (size_of::<V::Owned>() + size_of::<i64>()) + NODE_BYTES)
    }

    /// Adds to the counts of values. A count is negative while a retraction waits for its
    /// insertion. `added` is called with each row and its value's previous count.
    pub(super) fn add(
        &mut self,
        ids: &[u32],
        args: &[ArrayRef],
        count: impl Fn(usize) -> i64,
        mut added: impl FnMut(usize, i64),
    ) -> Result<()> {
        let (groups, held_bytes) = (&mut self.groups, &mut self.held_bytes);
        let journal = &mut self.journal;
        self.values.each(args, |row, value| {
            let (Some(value), weight) = (value, count(row)) else { return };
            if weight == 0 {
                return;
            }
            journal.record(ids[row], value, weight);
            let group = &mut groups[ids[row] as usize];
            let before = group.len();
            let known = group.get_mut(value);
            added(row, known.as_deref().copied().unwrap_or(0));
            match known {
                Some(count) if *count + weight == 0 => {
                    group.remove(value);
                    *held_bytes -= V::heap_bytes(value);
                }
                Some(count) => *count += weight,
                None => {
                    group.insert(value.into(), weight);
                    *held_bytes += V::heap_bytes(value);
                }
            }
            *held_bytes += Self::tree_bytes(group.len());
            *held_bytes -= Self::tree_bytes(before);
        })
    }

    /// Returns the values of a group in order, each repeated by its count, up to `copies` times.
    pub(super) fn all(&self, id: u32, copies: i64) -> Result<ArrayRef> {
        let held = self.groups[id as usize].iter();
        self.values.array(
            held.flat_map(|(value, count)| (0..copies.min(*count)).map(move |_| Some(value))),
        )
    }

    fn best(&self, id: u32) -> Option<&V::Owned> {
        let mut entries = self.groups[id as usize].iter();
        let held = |entry: &(&V::Owned, &i64)| *entry.1 > 0;
        let best = match self.better {
            Ordering::Greater => entries.rfind(held),
            _ => entries.find(held),
        };
        best.map(|(value, _)| value)
    }
}

impl<V: Values> GroupAccumulator for RetractableMinMax<V> {
    fn grow(&mut self, groups: usize) {
        self.groups.grow(groups, BTreeMap::new);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        self.add(ids, args, |row| weights.map_or(1, |weights| i64::from(weights[row])), |_, _| {})
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        self.values.array(ids.iter().map(|id| self.best(*id)))
    }

    fn is_zero(&self, id: u32) -> bool {
        self.groups[id as usize].is_empty()
    }

    fn free(&mut self, ids: &[u32]) {
        for id in ids {
            self.journal.remove(*id);
            let tree = std::mem::take(&mut self.groups[*id as usize]);
            self.held_bytes -= Self::tree_bytes(tree.len());
            for value in tree.keys() {
                self.held_bytes -= V::heap_bytes(value.borrow());
            }
        }
    }

    fn state_columns(&self) -> usize {
        2
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        let empty = BTreeMap::new();
        let saved =
            |id: &u32| if self.journal.is_large(*id) { &empty } else { &self.groups[*id as usize] };
        let groups = || ids.iter().map(saved);
        let lengths = groups().map(BTreeMap::len).collect();
        let values = self.values.array(groups().flat_map(BTreeMap::keys).map(Some))?;
        Ok(lists(lengths, values, groups().flat_map(BTreeMap::values).copied().collect()))
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        let (values, counts, groups) = unlist(ids, state)?;
        self.add(&groups, &[values], |row| counts.value(row), |_, _| {})
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes() + self.held_bytes + self.journal.memory_bytes()
    }

    fn value_lists(&mut self) -> Option<&mut dyn ValueLists> {
        Some(self)
    }
}

impl<V: Values> ValueLists for RetractableMinMax<V> {
    fn take_outdated(&mut self) -> Vec<u32> {
        self.journal.take_outdated()
    }

    fn take_changes(&mut self, ids: &[u32]) -> Result<Option<ValueChanges>> {
        let groups = &self.groups;
        let all = |id: u32| groups[id as usize].iter().map(|(value, count)| (value, *count));
        self.journal.take_changes(ids, &self.values, all)
    }

    fn end_journal(&mut self) {
        self.journal = Journal::default();
    }

    fn restore_changes(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        self.restore(ids, state)
    }
}
