//! `MIN` and `MAX` over append-only input.

use std::borrow::Borrow;
use std::cmp::Ordering;

use arrow::array::ArrayRef;
use rainstorm_core::{Error, Result};

use super::values::Values;
use super::{GroupAccumulator, Merge};
use crate::state::memory::pages::Pages;

/// Keeps the minimum or maximum. State: that value.
pub(super) struct MinMax<V: Values> {
    values: V,
    best: Pages<Option<V::Owned>>,
    /// How a value must compare with the current result to replace it.
    better: Ordering,
    heap_bytes: usize,
}

impl<V: Values> MinMax<V> {
    /// Keeps the value that is `better` than all others.
    pub(super) fn new(values: V, better: Ordering) -> Self {
        Self { values, best: Pages::default(), better, heap_bytes: 0 }
    }

    fn held_bytes(value: Option<&V::Owned>) -> usize {
        value.map_or(0, |value| V::heap_bytes(value.borrow()))
    }
}

impl<V: Values> GroupAccumulator for MinMax<V> {
    fn grow(&mut self, groups: usize) {
        self.best.grow(groups, || None);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let (best, better, heap_bytes) = (&mut self.best, self.better, &mut self.heap_bytes);
        self.values.each(args, |row, value| {
            let Some(value) = value else { return };
            if weights.is_some_and(|weights| weights[row] == 0) {
                return;
            }
            let best = &mut best[ids[row] as usize];
            if best.as_ref().is_none_or(|best| value.cmp(best.borrow()) == better) {
                *heap_bytes += V::heap_bytes(value);
                *heap_bytes -= Self::held_bytes(best.as_ref());
                *best = Some(value.into());
            }
        })
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        self.values.array(ids.iter().map(|id| self.best[*id as usize].as_ref()))
    }

    fn is_zero(&self, id: u32) -> bool {
        self.best[id as usize].is_none()
    }

    fn free(&mut self, ids: &[u32]) {
        for id in ids {
            let freed = self.best[*id as usize].take();
            self.heap_bytes -= Self::held_bytes(freed.as_ref());
        }
    }

    fn state_columns(&self) -> usize {
        1
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        Ok(vec![self.read(ids)?])
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        if state.len() != 1 {
            return Err(Error::Internal("MIN and MAX expect one state column".to_owned()));
        }
        self.update(ids, state, None)
    }

    fn memory_bytes(&self) -> usize {
        self.best.memory_bytes() + self.heap_bytes
    }

    fn mergeable(&mut self) -> Option<&mut dyn Merge> {
        Some(self)
    }
}

impl<V: Values> Merge for MinMax<V> {
    fn merge(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        self.restore(ids, state)
    }
}
