//! The fallback for all other aggregate functions: one DataFusion accumulator per group.

use std::sync::Arc;

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::take_arrays;
use datafusion::logical_expr::Accumulator;
use datafusion::scalar::ScalarValue;
use rainstorm_core::batch::views::own;
use rainstorm_core::{Error, Result};

use super::GroupAccumulator;
use crate::operator::aggregate::call::Aggregate;
use crate::state::memory::pages::Pages;

/// The assumed minimum size of an accumulator, in bytes.
const ACCUMULATOR_BYTES: usize = 64;

/// One DataFusion accumulator per group, for append-only input. State: that of the accumulator.
pub(super) struct Fallback {
    aggregate: Arc<Aggregate>,
    groups: Pages<Option<Group>>,
    held_bytes: usize,
}

/// A group's accumulator.
struct Group {
    accumulator: Box<dyn Accumulator>,
    /// Its size when last measured.
    held_bytes: usize,
    updates: usize,
    /// The update count at which it is measured again. Measuring can scan the whole accumulator, so
    /// it waits for an eighth more updates.
    look_at: usize,
}

impl Group {
    fn new(accumulator: Box<dyn Accumulator>) -> Self {
        Self { accumulator, held_bytes: 0, updates: 0, look_at: 0 }
    }

    /// Records an update. Returns the previous and current size estimates.
    fn note_update(&mut self) -> (usize, usize) {
        let before = self.held_bytes;
        if self.updates >= self.look_at {
            self.held_bytes = self.accumulator.size();
            self.look_at = self.updates + self.updates / 8 + 1;
        }
        self.updates += 1;
        (before, self.held_bytes)
    }
}

impl Fallback {
    /// Creates an instance without groups.
    pub(super) fn new(aggregate: Arc<Aggregate>) -> Self {
        Self { aggregate, groups: Pages::default(), held_bytes: 0 }
    }

    fn group(&mut self, id: u32) -> Result<&mut Group> {
        let group = &mut self.groups[id as usize];
        if group.is_none() {
            self.held_bytes += ACCUMULATOR_BYTES;
            *group = Some(Group::new(self.aggregate.accumulator()?));
        }
        group.as_mut().ok_or_else(|| Error::Internal("a group has no accumulator".to_owned()))
    }

    fn failed(&self, error: datafusion::error::DataFusionError) -> Error {
        self.aggregate.failed(error)
    }

    /// Returns a group's state. Reading it may consume the accumulator, which is therefore rebuilt.
    fn state_of(&mut self, id: u32) -> Result<Vec<ScalarValue>> {
        let state = self.group(id)?.accumulator.state().map_err(|error| self.failed(error))?;
        if !self.aggregate.is_incremental() {
            let accumulator = self.of_state(&state)?;
            self.group(id)?.accumulator = accumulator;
        }
        Ok(state)
    }

    fn of_state(&self, state: &[ScalarValue]) -> Result<Box<dyn Accumulator>> {
        let mut accumulator = self.aggregate.accumulator()?;
        let columns = state
            .iter()
            .map(ScalarValue::to_array)
            .collect::<Result<Vec<_>, _>>()
            .and_then(|columns| accumulator.merge_batch(&columns));
        columns.map_err(|error| self.failed(error))?;
        Ok(accumulator)
    }
}

impl GroupAccumulator for Fallback {
    fn handles_all_rows(&self) -> bool {
        self.aggregate.state_fields().iter().any(|field| field.data_type().is_list())
    }

    fn grow(&mut self, groups: usize) {
        self.groups.grow(groups, || None);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let counts = |row: &u32| weights.is_none_or(|weights| weights[*row as usize] != 0);
        let mut rows: Vec<u32> = (0..ids.len() as u32).filter(counts).collect();
        // The sort is stable because some functions depend on arrival order.
        rows.sort_by_key(|row| ids[*row as usize]);
        let rows = UInt32Array::from(rows);
        let args = take_arrays(args, &rows, None)
            .map_err(|error| Error::compute("gather the rows of groups", error))?;
        let mut first = 0;
        for run in rows.values().chunk_by(|left, right| ids[*left as usize] == ids[*right as usize])
        {
            let args: Vec<ArrayRef> =
                args.iter().map(|arg| own(&arg.slice(first, run.len()))).collect();
            first += run.len();
            let group = self.group(ids[run[0] as usize])?;
            let updated = group.accumulator.update_batch(&args);
            let (before, after) = group.note_update();
            updated.map_err(|error| self.failed(error))?;
            self.held_bytes = (self.held_bytes + after).saturating_sub(before);
        }
        Ok(())
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        let mut results = Vec::with_capacity(ids.len());
        for id in ids {
            let result = if self.aggregate.is_incremental() {
                self.group(*id)?.accumulator.evaluate()
            } else {
                // Evaluation may consume the accumulator too, so it uses a copy.
                let state = self.state_of(*id)?;
                self.of_state(&state)?.evaluate()
            };
            results.push(result.map_err(|error| self.failed(error))?);
        }
        column(results, || {
            let mut empty = self.aggregate.accumulator()?;
            empty.evaluate().map_err(|error| self.failed(error))
        })
    }

    fn is_zero(&self, id: u32) -> bool {
        self.groups[id as usize].is_none()
    }

    fn free(&mut self, ids: &[u32]) {
        for id in ids {
            if let Some(group) = self.groups[*id as usize].take() {
                let freed = group.held_bytes + ACCUMULATOR_BYTES;
                self.held_bytes = self.held_bytes.saturating_sub(freed);
            }
        }
    }

    fn state_columns(&self) -> usize {
        self.aggregate.state_columns()
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        let states = ids.iter().map(|id| self.state_of(*id)).collect::<Result<Vec<_>>>()?;
        (0..self.state_columns())
            .map(|index| {
                let states = states.iter().filter_map(|state| state.get(index).cloned());
                column(states.collect(), || Ok(ScalarValue::Null))
            })
            .collect()
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        for (row, id) in ids.iter().enumerate() {
            let state: Vec<ArrayRef> =
                state.iter().map(|column| own(&column.slice(row, 1))).collect();
            let group = self.group(*id)?;
            let merged = group.accumulator.merge_batch(&state);
            let (before, after) = group.note_update();
            merged.map_err(|error| self.failed(error))?;
            self.held_bytes = (self.held_bytes + after).saturating_sub(before);
        }
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes() + self.held_bytes
    }
}

/// Builds a column from scalars. `example` supplies the type if there are none.
pub(super) fn column(
    values: Vec<ScalarValue>,
    example: impl FnOnce() -> Result<ScalarValue>,
) -> Result<ArrayRef> {
    let made = if values.is_empty() {
        example()?.to_array_of_size(0)
    } else {
        ScalarValue::iter_to_array(values)
    };
    made.map_err(|error| Error::compute("build a column of results", error))
}
