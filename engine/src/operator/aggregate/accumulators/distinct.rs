//! `DISTINCT`, in front of another accumulator.

use std::borrow::Borrow;
use std::hash::{BuildHasher, Hash};

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::take_arrays;
use hashbrown::DefaultHashBuilder;
use hashbrown::hash_table::Entry;

use super::values::Values;
use super::{GroupAccumulator, lists, unlist};
use crate::graph::ChangelogMode;
use crate::state::memory::pages::Pages;
use crate::state::memory::partitioned_table::PartitionedTable;
use crate::{Error, Result};

/// The size of the cache of recent values, which is used once the table is `RECENT_SHARE` times as
/// large.
const RECENT_VALUES: usize = 4096;
const RECENT_SHARE: usize = 4;

/// A group and one of its values.
type Recent<T> = Option<(u32, T)>;

/// Counts each group's values. The inner accumulator gets an insertion when a value first appears
/// and a retraction when it disappears.
///
/// State: a list of values, a list of their counts, then the inner state.
pub(super) struct Distinct<V: Values> {
    values: V,
    counts: Counts<V>,
    /// A direct-mapped cache of recent values. Without retractions the counts do not matter, so a
    /// hit can skip the main table, which does not fit in the CPU cache.
    recent: Option<Vec<Recent<V::Owned>>>,
    inner: Box<dyn GroupAccumulator>,
}

/// The values of all groups with their counts. One shared table is smaller than one per group.
struct Counts<V: Values> {
    entries: PartitionedTable<ValueCount<V::Owned>>,
    hasher: DefaultHashBuilder,
    /// The number of distinct values of each group.
    of_group: Pages<u32>,
    heap_bytes: usize,
}

struct ValueCount<T> {
    id: u32,
    value: T,
    count: i64,
}

impl<V: Values> Counts<V> {
    /// Adds to a value's count and returns the count before and after.
    fn add(&mut self, id: u32, value: &V::Borrowed, weight: i64) -> (i64, i64) {
        let hasher = &self.hasher;
        let hash = |id: u32, value: &V::Borrowed| hasher.hash_one((id, Keyed(value)));
        let entry = self.entries.entry(
            hash(id, value),
            |counted| counted.id == id && counted.value.borrow() == value,
            |counted| hash(counted.id, counted.value.borrow()),
        );
        match entry {
            Entry::Occupied(mut entry) => {
                let before = entry.get().count;
                entry.get_mut().count += weight;
                if before + weight == 0 {
                    self.heap_bytes -= V::heap_bytes(value);
                    self.of_group[id as usize] -= 1;
                    entry.remove();
                }
                (before, before + weight)
            }
            Entry::Vacant(entry) => {
                self.heap_bytes += V::heap_bytes(value);
                self.of_group[id as usize] += 1;
                entry.insert(ValueCount { id, value: value.into(), count: weight });
                (0, weight)
            }
        }
    }
}

impl<V: Values> Counts<V> {
    /// Removes the values of groups, in one scan of the table.
    fn free(&mut self, ids: &[u32]) {
        if ids.iter().all(|id| self.of_group[*id as usize] == 0) {
            return;
        }
        for id in ids {
            self.of_group[*id as usize] = 0;
        }
        let (of_group, heap_bytes) = (&self.of_group, &mut self.heap_bytes);
        self.entries.retain(|counted| {
            let kept = of_group[counted.id as usize] > 0;
            if !kept {
                *heap_bytes -= V::heap_bytes(counted.value.borrow());
            }
            kept
        });
    }
}

/// Wraps an unsized value so that it can be hashed in a tuple.
struct Keyed<'a, T: ?Sized>(&'a T);

impl<T: Hash + ?Sized> Hash for Keyed<'_, T> {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl<V: Values> Distinct<V> {
    /// Wraps `inner`, which receives the distinct values.
    pub(super) fn new(values: V, inner: Box<dyn GroupAccumulator>, mode: ChangelogMode) -> Self {
        let counts = Counts {
            entries: PartitionedTable::default(),
            hasher: DefaultHashBuilder::default(),
            of_group: Pages::default(),
            heap_bytes: 0,
        };
        let is_cheap = !std::mem::needs_drop::<V::Owned>();
        let recent = (mode == ChangelogMode::AppendOnly && is_cheap).then(Vec::new);
        Self { values, counts, recent, inner }
    }

    /// Returns the rows with a non-zero weight that miss the cache; `None` if there is no cache.
    fn unseen(
        &mut self,
        ids: &[u32],
        args: &[ArrayRef],
        weights: Option<&[i8]>,
    ) -> Result<Option<Vec<u32>>> {
        let Counts { entries, hasher, .. } = &self.counts;
        let is_large =
            entries.memory_bytes() > RECENT_SHARE * RECENT_VALUES * size_of::<Recent<V::Owned>>();
        let Some(recent) = self.recent.as_mut().filter(|_| is_large) else { return Ok(None) };
        recent.resize_with(RECENT_VALUES, || None);
        let (mut rows, mut hashes) = (Vec::new(), Vec::new());
        self.values.each(args, |row, value| {
            let Some(value) = value.filter(|_| weights.is_none_or(|all| all[row] != 0)) else {
                return;
            };
            let hash = hasher.hash_one((ids[row], Keyed(value)));
            let place = &mut recent[hash as usize % RECENT_VALUES];
            if place.as_ref().is_none_or(|(id, seen)| *id != ids[row] || seen.borrow() != value) {
                *place = Some((ids[row], value.into()));
                rows.push(row as u32);
                hashes.push(hash);
            }
        })?;
        entries.warm(&hashes);
        Ok(Some(rows))
    }

    fn count(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let (mut rows, mut groups, mut changes) = (Vec::new(), Vec::new(), Vec::new());
        self.values.each(args, |row, value| {
            let weight = weights.map_or(1, |weights| weights[row]);
            let Some(value) = value.filter(|_| weight != 0) else { return };
            let (before, after) = self.counts.add(ids[row], value, i64::from(weight));
            if (before > 0) != (after > 0) {
                rows.push(row as u32);
                groups.push(ids[row]);
                changes.push(if after > 0 { 1 } else { -1 });
            }
        })?;
        if rows.is_empty() {
            return Ok(());
        }
        self.inner.update(&groups, &take_rows(args, rows)?, Some(&changes))
    }
}

fn take_rows(args: &[ArrayRef], rows: Vec<u32>) -> Result<Vec<ArrayRef>> {
    take_arrays(args, &UInt32Array::from(rows), None)
        .map_err(|error| Error::compute("gather distinct values", error))
}

impl<V: Values> GroupAccumulator for Distinct<V> {
    fn grow(&mut self, groups: usize) {
        self.counts.of_group.grow(groups, || 0);
        self.inner.grow(groups);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let Some(rows) = self.unseen(ids, args, weights)? else {
            return self.count(ids, args, weights);
        };
        let ids: Vec<u32> = rows.iter().map(|row| ids[*row as usize]).collect();
        self.count(&ids, &take_rows(args, rows)?, None)
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        self.inner.read(ids)
    }

    fn is_zero(&self, id: u32) -> bool {
        self.counts.of_group[id as usize] == 0 && self.inner.is_zero(id)
    }

    fn free(&mut self, ids: &[u32]) {
        self.recent.iter_mut().for_each(Vec::clear);
        self.counts.free(ids);
        self.inner.free(ids);
    }

    fn state_columns(&self) -> usize {
        2 + self.inner.state_columns()
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        // Ids mostly come in order and close to each other.
        let least = ids.iter().min().copied().unwrap_or(0);
        let bound = ids.iter().max().map_or(0, |id| (id - least) as usize + 1);
        let mut places = vec![None; bound];
        for (place, id) in ids.iter().enumerate() {
            places[(id - least) as usize] = Some(place);
        }
        let place = |counted: &ValueCount<V::Owned>| {
            let index = counted.id.checked_sub(least)?;
            places.get(index as usize).copied().flatten()
        };
        let mut found: Vec<(usize, &ValueCount<V::Owned>)> = self
            .counts
            .entries
            .iter()
            .filter_map(|counted| place(counted).map(|place| (place, counted)))
            .collect();
        found.sort_unstable_by(|left, right| {
            left.0.cmp(&right.0).then_with(|| left.1.value.cmp(&right.1.value))
        });
        let mut lengths = vec![0; ids.len()];
        for (place, _) in &found {
            lengths[*place] += 1;
        }
        let values = self.values.array(found.iter().map(|(_, counted)| Some(&counted.value)))?;
        let counts = found.iter().map(|(_, counted)| counted.count).collect();
        let mut state = lists(lengths, values, counts);
        state.extend(self.inner.state(ids)?);
        Ok(state)
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        let (values, counts, groups) = unlist(ids, state)?;
        let counted = &mut self.counts;
        self.values.each(&[values], |row, value| {
            if let Some(value) = value {
                counted.add(groups[row], value, counts.value(row));
            }
        })?;
        self.inner.restore(ids, &state[2..])
    }

    fn memory_bytes(&self) -> usize {
        self.counts.entries.memory_bytes()
            + self.counts.of_group.memory_bytes()
            + self.counts.heap_bytes
            + self.recent.as_deref().map_or(0, size_of_val)
            + self.inner.memory_bytes()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::Int64Array;
    use arrow::datatypes::{DataType, Int64Type};

    use super::*;
    use crate::operator::aggregate::accumulators::values::Natives;
    use crate::operator::aggregate::accumulators::{Count, integers};

    #[test]
    fn values_that_were_seen_lately_count_for_another_group_and_for_one_that_was_freed() {
        let values = Natives::<Int64Type>::new(&DataType::Int64);
        let mut column =
            Distinct::new(values, Box::new(Count::default()), ChangelogMode::AppendOnly);
        column.grow(2);
        let count = |column: &mut Distinct<_>, id, values: i64| {
            let args = [Arc::new(Int64Array::from_iter_values(0..values)) as ArrayRef];
            column.update(&vec![id; values as usize], &args, None).unwrap();
            integers(&column.read(&[id]).unwrap()).unwrap().value(0)
        };
        assert_eq!([50_000, 100].map(|values| count(&mut column, 0, values)), [50_000; 2]);
        assert_eq!([100, 101].map(|values| count(&mut column, 1, values)), [100, 101]);
        column.free(&[1]);
        assert_eq!(count(&mut column, 1, 100), 100);
    }
}
