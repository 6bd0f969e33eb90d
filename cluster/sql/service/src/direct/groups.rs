//! Aggregates rows in a few groups.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, UInt32Array, new_empty_array};
use arrow::compute::take_arrays;
use rainstorm_core::batch::record_batch;
use rainstorm_planner::indexed::Aggregation;
use rainstorm_relation::index::encode;

use super::{Declined, Executor, Result};

const GROUPS_MAX: usize = 256;

impl Executor<'_> {
    pub(super) fn aggregate(
        &self,
        rows: &RecordBatch,
        aggregation: &Aggregation,
    ) -> Result<RecordBatch> {
        let Aggregation { keys, calls, schema } = aggregation;
        if rows.num_rows() == 0 && !keys.is_empty() {
            return Ok(RecordBatch::new_empty(Arc::clone(schema)));
        }
        let keys: Vec<_> =
            keys.iter().map(|key| self.evaluate(key, rows)).collect::<Result<_>>()?;
        let groups = groups_of(&keys, rows.num_rows())?;
        let first_rows: UInt32Array =
            groups.iter().filter_map(|group| group.values().first().copied()).collect();
        let mut columns = take_arrays(&keys, &first_rows, None)?;
        for call in calls {
            let values = match rows.num_rows() {
                0 => new_empty_array(&arrow::datatypes::DataType::Null),
                _ => self.evaluate(&call.argument, rows)?,
            };
            columns.push(self.compute(|| call.results(&values, &groups))?);
        }
        Ok(record_batch(Arc::clone(schema), columns, groups.len())?)
    }
}

/// Returns the positions of the rows of each group.
fn groups_of(keys: &[ArrayRef], rows: usize) -> Result<Vec<UInt32Array>> {
    if keys.is_empty() {
        return Ok(vec![(0..rows as u32).collect()]);
    }
    let keys = encode(keys)?;
    let (mut numbers, mut groups) = (HashMap::new(), Vec::<Vec<u32>>::new());
    for (key, row) in keys.iter().zip(0..) {
        let number = *numbers.entry(key.data()).or_insert(groups.len());
        (number < GROUPS_MAX).then_some(()).ok_or(Declined)?;
        groups.resize_with(groups.len().max(number + 1), Vec::new);
        groups[number].push(row);
    }
    Ok(groups.into_iter().map(UInt32Array::from).collect())
}
