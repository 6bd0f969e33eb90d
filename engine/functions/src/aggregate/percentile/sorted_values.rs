//! A multiset that finds the value of a rank while values are inserted and removed.

use rainstorm_core::work;

/// A run with more values than this is split.
const RUN_VALUES_MAX: usize = 256;

/// Values are sorted only when ranks are read repeatedly or a value is removed. From then on, a
/// change costs a binary search and a move within one run, and reading a rank near the previous one
/// costs a step or two.
#[derive(Debug)]
pub(super) struct SortedValues<T> {
    /// The values that are in no run yet.
    unsorted: Vec<T>,
    /// Non-empty sorted runs whose concatenation is sorted.
    runs: Vec<Vec<T>>,
    len: usize,
    /// The run that was read last, and the number of values in the runs before it.
    cursor: (usize, usize),
    was_read: bool,
}

impl<T> Default for SortedValues<T> {
    fn default() -> Self {
        Self { unsorted: Vec::new(), runs: Vec::new(), len: 0, cursor: (0, 0), was_read: false }
    }
}

impl<T: Ord + Copy> SortedValues<T> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn extend(&mut self, values: impl Iterator<Item = T>) {
        let before = self.unsorted.len();
        self.unsorted.extend(values);
        work::count(self.unsorted.len() - before);
        self.len += self.unsorted.len() - before;
    }

    /// Removes one copy of a value, if there is one.
    pub(super) fn remove(&mut self, value: T) {
        self.sort();
        let at = self.run_of(value);
        let Some(Ok(index)) = self.runs.get(at).map(|run| run.binary_search(&value)) else {
            return;
        };
        self.runs[at].remove(index);
        self.len -= 1;
        self.cursor.1 -= usize::from(at < self.cursor.0);
        if self.runs[at].is_empty() {
            self.runs.remove(at);
            self.cursor.0 -= usize::from(at < self.cursor.0);
        }
    }

    /// Returns the value of a rank below [`len`](Self::len), counted from 0, and the next value.
    pub(super) fn neighbours(&mut self, rank: usize) -> (T, Option<T>) {
        if !std::mem::replace(&mut self.was_read, true) && self.runs.is_empty() {
            // Most groups are read once, and selecting is cheaper than sorting.
            work::count(self.len);
            let (_, value, above) = self.unsorted.select_nth_unstable(rank);
            return (*value, above.iter().min().copied());
        }
        self.sort();
        let (at, first) = &mut self.cursor;
        while rank < *first {
            work::count(1);
            *at -= 1;
            *first -= self.runs[*at].len();
        }
        while rank >= *first + self.runs[*at].len() {
            work::count(1);
            *first += self.runs[*at].len();
            *at += 1;
        }
        let (run, index) = (&self.runs[*at], rank - *first);
        let next = run.get(index + 1).or_else(|| self.runs.get(*at + 1)?.first());
        (run[index], next.copied())
    }

    /// Returns all values, in no particular order.
    pub(super) fn iter(&self) -> impl Iterator<Item = T> {
        work::count(self.len);
        self.runs.iter().flatten().chain(&self.unsorted).copied()
    }

    /// Returns an estimate of its heap memory, in bytes.
    pub(super) fn memory_bytes(&self) -> usize {
        // Runs are two thirds full on average.
        let in_runs = (self.len - self.unsorted.len()) * 3 / 2;
        (self.unsorted.capacity() + in_runs) * size_of::<T>()
            + self.runs.capacity() * size_of::<Vec<T>>()
    }

    /// Returns the first run that ends at or after a value, or else the last run.
    fn run_of(&self, value: T) -> usize {
        work::count(1);
        let others = &self.runs[..self.runs.len().saturating_sub(1)];
        others.partition_point(|run| run.last().is_some_and(|last| *last < value))
    }

    /// Moves the unsorted values into runs.
    fn sort(&mut self) {
        let mut values = std::mem::take(&mut self.unsorted);
        if self.runs.is_empty() {
            work::count(values.len());
            values.sort_unstable();
            self.runs = values.chunks(RUN_VALUES_MAX).map(<[T]>::to_vec).collect();
            return;
        }
        for value in values {
            let at = self.run_of(value);
            let run = &mut self.runs[at];
            run.insert(run.partition_point(|other| *other <= value), value);
            self.cursor.1 += usize::from(at < self.cursor.0);
            if run.len() > RUN_VALUES_MAX {
                let rest = run.split_off(RUN_VALUES_MAX / 2);
                run.shrink_to_fit();
                self.runs.insert(at + 1, rest);
                self.cursor.0 += usize::from(at < self.cursor.0);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compared with a sorted list while it grows to many runs and shrinks to nothing, twice.
    #[test]
    fn ranks_are_those_of_a_sorted_list() {
        let (mut values, mut model) = (SortedValues::default(), Vec::new());
        let mut random = 7_u64;
        for step in 0..16_000 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let pick = (random >> 33) as usize;
            let inserts = (random >> 20) % 10 < if step % 8000 < 3500 { 8 } else { 2 };
            if inserts {
                values.extend([pick % 500].into_iter());
                model.insert(model.partition_point(|other| *other < pick % 500), pick % 500);
            } else if !model.is_empty() {
                values.remove(model.remove(pick % model.len()));
            }
            assert_eq!(values.len(), model.len());
            if !model.is_empty() && step % 3 == 0 {
                let rank = pick / 7 % model.len();
                assert_eq!(values.neighbours(rank), (model[rank], model.get(rank + 1).copied()));
            }
        }
    }
}
