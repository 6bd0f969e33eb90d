//! `COUNT`.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use arrow::buffer::NullBuffer;
use rainstorm_core::{Error, Result};

use super::{GroupAccumulator, Merge, each_row, integers, pick};
use crate::state::memory::pages::Pages;

/// Counts the rows in which no argument is NULL. State: the count.
#[derive(Default)]
pub(super) struct Count {
    counts: Pages<i64>,
}

impl GroupAccumulator for Count {
    fn grow(&mut self, groups: usize) {
        self.counts.grow(groups, || 0);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let nulls = args.iter().filter(|arg| Array::is_nullable(*arg)).fold(None, |nulls, arg| {
            NullBuffer::union(nulls.as_ref(), arg.logical_nulls().as_ref())
        });
        each_row(ids, nulls.as_ref(), weights, |_, id, weight| self.counts[id] += weight);
        Ok(())
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        Ok(Arc::new(pick(&self.counts, ids)))
    }

    fn is_zero(&self, id: u32) -> bool {
        self.counts[id as usize] == 0
    }

    fn free(&mut self, ids: &[u32]) {
        for id in ids {
            self.counts[*id as usize] = 0;
        }
    }

    fn state_columns(&self) -> usize {
        1
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        Ok(vec![Arc::new(pick(&self.counts, ids))])
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        self.free(ids);
        self.merge(ids, state)
    }

    fn memory_bytes(&self) -> usize {
        self.counts.memory_bytes()
    }

    fn mergeable(&mut self) -> Option<&mut dyn Merge> {
        Some(self)
    }
}

impl Merge for Count {
    fn merge(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        let [counts] = state else {
            return Err(Error::Internal("COUNT expects one state column".to_owned()));
        };
        for (id, count) in ids.iter().zip(integers(counts)?.values()) {
            self.counts[*id as usize] += *count;
        }
        Ok(())
    }
}
