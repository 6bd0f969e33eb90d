//! The accumulator of retractable sums, averages and variances of floats.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, Float64Array, Int64Array};
use arrow::datatypes::Float64Type;
use rainstorm_core::{Error, Result};
use rainstorm_functions::exact::{CLASSES, ExactMoments, ExactSum, Statistic};

use super::{GroupAccumulator, Merge, each_row, integers, mismatch};
use crate::state::memory::pages::Pages;

/// Keeps the count, the exact sum and, if needed, the exact sum of squares of each group.
///
/// State: the sum, the sum of squares, then the counts of finite, +∞, -∞ and NaN values.
pub(super) struct Moments {
    statistic: Statistic,
    groups: Pages<ExactMoments>,
    heap_bytes: usize,
}

impl Moments {
    /// Creates an instance without groups.
    pub(super) fn new(statistic: Statistic) -> Self {
        Self { statistic, groups: Pages::default(), heap_bytes: 0 }
    }
}

impl GroupAccumulator for Moments {
    fn grow(&mut self, groups: usize) {
        self.groups.grow(groups, ExactMoments::default);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let values = args[0]
            .as_primitive_opt::<Float64Type>()
            .ok_or_else(|| Error::Internal(format!("moments of {}", args[0].data_type())))?;
        each_row(ids, values.nulls(), weights, |row, id, weight| {
            let group = &mut self.groups[id];
            self.heap_bytes -= group.heap_bytes();
            group.add(values.value(row), weight, self.statistic);
            self.heap_bytes += group.heap_bytes();
        });
        Ok(())
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        let results = ids.iter().map(|id| self.groups[*id as usize].result(self.statistic));
        Ok(Arc::new(results.collect::<Float64Array>()))
    }

    fn is_zero(&self, id: u32) -> bool {
        let ExactMoments { counts, sum, squares } = &self.groups[id as usize];
        *counts == [0; CLASSES.len()] && sum.is_zero() && squares.is_zero()
    }

    fn free(&mut self, ids: &[u32]) {
        for id in ids {
            self.heap_bytes -= std::mem::take(&mut self.groups[*id as usize]).heap_bytes();
        }
    }

    fn state_columns(&self) -> usize {
        2 + CLASSES.len()
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        let groups = || ids.iter().map(|id| &self.groups[*id as usize]);
        let mut state: Vec<ArrayRef> = vec![
            Arc::new(BinaryArray::from_iter_values(groups().map(|group| group.sum.to_bytes()))),
            Arc::new(BinaryArray::from_iter_values(groups().map(|group| group.squares.to_bytes()))),
        ];
        for class in 0..CLASSES.len() {
            let counts = groups().map(|group| group.counts[class]);
            state.push(Arc::new(Int64Array::from_iter_values(counts)));
        }
        Ok(state)
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        self.free(ids);
        self.merge(ids, state)
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes() + self.heap_bytes
    }

    fn mergeable(&mut self) -> Option<&mut dyn Merge> {
        Some(self)
    }
}

impl Merge for Moments {
    fn merge(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        let [sums, squares, counts @ ..] = state else {
            return Err(Error::Internal("accumulator state has no sum columns".to_owned()));
        };
        for (row, id) in ids.iter().enumerate() {
            let read = |sums: &ArrayRef| {
                let bytes = sums.as_binary_opt::<i32>().map(|sums| sums.value(row));
                bytes.and_then(ExactSum::from_bytes).ok_or_else(|| mismatch("an exact sum", sums))
            };
            let group = &mut self.groups[*id as usize];
            self.heap_bytes -= group.heap_bytes();
            group.sum.add_sum(&read(sums)?);
            group.squares.add_sum(&read(squares)?);
            for (count, counts) in group.counts.iter_mut().zip(counts) {
                *count += integers(counts)?.value(row);
            }
            self.heap_bytes += group.heap_bytes();
        }
        Ok(())
    }
}
