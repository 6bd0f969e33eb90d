//! `DISTINCT`, in front of another accumulator.

use std::borrow::Borrow;

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::take_arrays;
use rainstorm_core::{Error, Result};

use super::journal::Journal;
use super::value_counts::{Occurrences, ValueCounts};
use super::values::Values;
use super::{GroupAccumulator, ValueChanges, ValueLists, lists, unlist};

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
pub(super) struct Distinct<V: Values, C> {
    values: V,
    counts: ValueCounts<V, C>,
    journal: Journal<V>,
    /// A direct-mapped cache of recent values. Without retractions the counts do not matter, so a
    /// hit can skip the main table, which does not fit in the CPU cache.
    recent: Option<Vec<Recent<V::Owned>>>,
    inner: Box<dyn GroupAccumulator>,
}

impl<V: Values, C: Occurrences> Distinct<V, C> {
    /// Wraps `inner`, which receives the distinct values.
    pub(super) fn new(values: V, inner: Box<dyn GroupAccumulator>) -> Self {
        let counts = ValueCounts::default();
        let is_cheap = !std::mem::needs_drop::<V::Owned>();
        let recent = (size_of::<C>() == 0 && is_cheap).then(Vec::new);
        Self { values, counts, journal: Journal::default(), recent, inner }
    }

    /// Returns the rows with a non-zero weight that miss the cache; `None` if there is no cache.
    fn unseen(
        &mut self,
        ids: &[u32],
        args: &[ArrayRef],
        weights: Option<&[i8]>,
    ) -> Result<Option<Vec<u32>>> {
        let counts = &self.counts;
        let is_large =
            counts.memory_bytes() > RECENT_SHARE * RECENT_VALUES * size_of::<Recent<V::Owned>>();
        let Some(recent) = self.recent.as_mut().filter(|_| is_large) else { return Ok(None) };
        recent.resize_with(RECENT_VALUES, || None);
        let (mut rows, mut hashes) = (Vec::new(), Vec::new());
        self.values.each(args, |row, value| {
            let Some(value) = value.filter(|_| weights.is_none_or(|all| all[row] != 0)) else {
                return;
            };
            let hash = counts.hash(value);
            let place = &mut recent[(hash as usize ^ ids[row] as usize) % RECENT_VALUES];
            if place.as_ref().is_none_or(|(id, seen)| *id != ids[row] || seen.borrow() != value) {
                *place = Some((ids[row], value.into()));
                rows.push(row as u32);
                hashes.push((ids[row], hash));
            }
        })?;
        counts.warm(&hashes);
        Ok(Some(rows))
    }

    fn count(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let (mut rows, mut groups, mut changes) = (Vec::new(), Vec::new(), Vec::new());
        self.values.each(args, |row, value| {
            let weight = weights.map_or(1, |weights| weights[row]);
            let Some(value) = value.filter(|_| weight != 0) else { return };
            let before = self.counts.add(ids[row], value, i64::from(weight));
            let after = before + i64::from(weight);
            if C::of(after).count() != before {
                self.journal.record(ids[row], value, weight.into());
            }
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

impl<V: Values, C: Occurrences> GroupAccumulator for Distinct<V, C> {
    fn grow(&mut self, groups: usize) {
        self.counts.grow(groups);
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
        self.counts.of_group(id).next().is_none() && self.inner.is_zero(id)
    }

    fn free(&mut self, ids: &[u32]) {
        self.recent.iter_mut().for_each(Vec::clear);
        for id in ids {
            self.counts.free(*id);
            self.journal.remove(*id);
        }
        self.inner.free(ids);
    }

    fn state_columns(&self) -> usize {
        2 + self.inner.state_columns()
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        let (mut found, mut counts, mut lengths) = (Vec::new(), Vec::new(), Vec::new());
        for id in ids {
            let before = found.len();
            if !self.journal.is_large(*id) {
                self.counts.of_group(*id).for_each(|(value, count)| {
                    found.push(value);
                    counts.push(count.count());
                });
            }
            lengths.push(found.len() - before);
        }
        let values = self.values.array(found.into_iter().map(Some))?;
        let mut state = lists(lengths, values, counts);
        state.extend(self.inner.state(ids)?);
        Ok(state)
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        self.restore_changes(ids, state)?;
        self.inner.restore(ids, &state[2..])
    }

    fn memory_bytes(&self) -> usize {
        self.counts.memory_bytes()
            + self.recent.as_deref().map_or(0, size_of_val)
            + self.journal.memory_bytes()
            + self.inner.memory_bytes()
    }

    fn value_lists(&mut self) -> Option<&mut dyn ValueLists> {
        Some(self)
    }
}

impl<V: Values, C: Occurrences> ValueLists for Distinct<V, C> {
    fn take_outdated(&mut self) -> Vec<u32> {
        self.journal.take_outdated()
    }

    fn take_changes(&mut self, ids: &[u32]) -> Result<Option<ValueChanges>> {
        let counts = &self.counts;
        let all = |id: u32| counts.of_group(id).map(|(value, count)| (value, count.count()));
        self.journal.take_changes(ids, &self.values, all)
    }

    fn end_journal(&mut self) {
        self.journal = Journal::default();
    }

    fn restore_changes(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        let (values, counts, groups) = unlist(ids, state)?;
        let counted = &mut self.counts;
        self.values.each(&[values], |row, value| {
            if let Some(value) = value.filter(|_| counts.value(row) != 0) {
                counted.add(groups[row], value, counts.value(row));
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::Int64Array;
    use arrow::datatypes::{DataType, Int64Type};

    use super::*;
    use crate::operator::aggregate::accumulators::value_counts::Once;
    use crate::operator::aggregate::accumulators::values::Natives;
    use crate::operator::aggregate::accumulators::{Count, integers};

    #[test]
    fn values_that_were_seen_lately_count_for_another_group_and_for_one_that_was_freed() {
        let values = Natives::<Int64Type>::new(&DataType::Int64);
        let mut column = Distinct::new(values, Box::new(Count::default()));
        column.grow(2);
        let count = |column: &mut Distinct<_, Once>, id, values: i64| {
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
