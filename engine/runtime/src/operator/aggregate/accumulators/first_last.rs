//! `FIRST_VALUE` and `LAST_VALUE` in arrival order.

use std::borrow::Borrow;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray};
use rainstorm_core::{Error, Result};

use super::values::Values;
use super::{GroupAccumulator, mismatch};
use crate::state::memory::pages::Pages;

/// Keeps the first or last value. State: the value, and whether there is one.
pub(super) struct FirstLast<V: Values> {
    values: V,
    stored: Pages<Option<V::Owned>>,
    /// Whether a group has a value. NULL counts as one unless nulls are ignored.
    seen: Pages<bool>,
    last: bool,
    nulls: bool,
    heap_bytes: usize,
}

impl<V: Values> FirstLast<V> {
    /// Keeps the last value if `last` is set, and otherwise the first. `nulls` includes NULL
    /// values.
    pub(super) fn new(values: V, last: bool, nulls: bool) -> Self {
        Self {
            values,
            stored: Pages::default(),
            seen: Pages::default(),
            last,
            nulls,
            heap_bytes: 0,
        }
    }

    fn held_bytes(value: Option<&V::Owned>) -> usize {
        value.map_or(0, |value| V::heap_bytes(value.borrow()))
    }

    fn put(
        &mut self,
        ids: &[u32],
        args: &[ArrayRef],
        takes: impl Fn(usize, bool) -> bool,
    ) -> Result<()> {
        let (stored, seen, heap_bytes) = (&mut self.stored, &mut self.seen, &mut self.heap_bytes);
        let last = self.last;
        self.values.each(args, |row, value| {
            let id = ids[row] as usize;
            if !takes(row, value.is_none()) || (seen[id] && !last) {
                return;
            }
            seen[id] = true;
            *heap_bytes += value.map_or(0, V::heap_bytes);
            *heap_bytes -= Self::held_bytes(stored[id].as_ref());
            stored[id] = value.map(V::Owned::from);
        })
    }
}

impl<V: Values> GroupAccumulator for FirstLast<V> {
    fn grow(&mut self, groups: usize) {
        self.stored.grow(groups, || None);
        self.seen.grow(groups, || false);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let nulls = self.nulls;
        self.put(ids, args, |row, null| {
            weights.is_none_or(|weights| weights[row] != 0) && (nulls || !null)
        })
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        self.values.array(ids.iter().map(|id| self.stored[*id as usize].as_ref()))
    }

    fn is_zero(&self, id: u32) -> bool {
        !self.seen[id as usize]
    }

    fn free(&mut self, ids: &[u32]) {
        for id in ids {
            let freed = self.stored[*id as usize].take();
            self.heap_bytes -= Self::held_bytes(freed.as_ref());
            self.seen[*id as usize] = false;
        }
    }

    fn state_columns(&self) -> usize {
        2
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        let seen: BooleanArray = ids.iter().map(|id| Some(self.seen[*id as usize])).collect();
        Ok(vec![self.read(ids)?, Arc::new(seen)])
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        let [values, seen] = state else {
            return Err(Error::Internal(
                "FIRST_VALUE and LAST_VALUE expect two state columns".to_owned(),
            ));
        };
        let seen = seen.as_boolean_opt().ok_or_else(|| mismatch("a flag", seen))?;
        self.put(ids, std::slice::from_ref(values), |row, _| seen.value(row))
    }

    fn memory_bytes(&self) -> usize {
        self.stored.memory_bytes() + self.seen.memory_bytes() + self.heap_bytes
    }
}
