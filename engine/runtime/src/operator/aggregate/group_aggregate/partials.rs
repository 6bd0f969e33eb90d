//! Merges the partial aggregates of a [local phase](crate::operator::aggregate::local_group_aggregate).

use arrow::array::{Array as _, AsArray as _, BooleanArray};
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::{Error, Result};

use super::GroupAggregate;
use crate::operator::Output;
use crate::operator::aggregate::accumulators::integers;
use crate::operator::aggregate::partial_state::PartialState;

impl GroupAggregate {
    /// Merges the partial aggregates in a batch, and returns its other rows without that column.
    pub(super) fn merge_partials(&mut self, batch: Batch, out: &mut Output) -> Result<Batch> {
        let width = self.input_schema.fields().len();
        let Some(partials) = batch.rows().columns().get(width) else { return Ok(batch) };
        let mut rest = batch.clone();
        if partials.null_count() < partials.len() {
            let is_partial = arrow::compute::is_not_null(partials).map_err(failed)?;
            self.merge(&batch.filter(&is_partial)?, out)?;
            rest = batch.filter(&BooleanArray::new(!is_partial.values(), None))?;
        }
        let columns = rest.rows().columns()[..width].to_vec();
        let rows =
            record_batch(self.input_schema.clone(), columns, rest.num_rows()).map_err(failed)?;
        let plain = rest.with_rows(rows)?;
        Ok(match rest.hashes_of(&self.keys) {
            Some(hashes) => plain.with_hashes(&self.keys, hashes.clone()),
            None => plain,
        })
    }

    fn merge(&mut self, partials: &Batch, out: &mut Output) -> Result<()> {
        let unexpected =
            || Error::Internal("an aggregate cannot merge its partial results".to_owned());
        let encoded = partials.column(self.input_schema.fields().len()).as_binary_opt();
        let encoding =
            self.encoding.take().map_or_else(|| PartialState::new(&mut self.columns), Ok)?;
        let decoded =
            self.encoding.insert(encoding).decode(encoded.ok_or_else(unexpected)?.clone())?;
        let (counts, mut states) = decoded.split_first().ok_or_else(unexpected)?;
        self.find_groups(partials)?;
        self.touch_groups(out)?;
        for (id, count) in self.ids.iter().zip(integers(counts)?.values()) {
            self.groups.rows[*id as usize] += count;
        }
        for column in &mut self.columns {
            let (own, rest) = states.split_at(column.state_columns());
            column.mergeable().ok_or_else(unexpected)?.merge(&self.ids, own)?;
            states = rest;
        }
        Ok(())
    }
}

fn failed(error: arrow::error::ArrowError) -> Error {
    Error::compute("separate partial aggregates", error)
}
