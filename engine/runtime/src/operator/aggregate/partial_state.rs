//! The encoding of partial aggregates: the number of rows and the state of each accumulator, in Arrow's row format.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryArray, Int64Array};
use arrow::datatypes::DataType;
use arrow::row::{RowConverter, SortField};
use rainstorm_core::{Error, Result};

use super::accumulators::GroupAccumulator;

pub(super) struct PartialState(RowConverter);

impl PartialState {
    pub(super) fn new(columns: &mut [Box<dyn GroupAccumulator>]) -> Result<Self> {
        let mut fields = vec![SortField::new(DataType::Int64)];
        for column in columns {
            fields.extend(
                column.state(&[])?.iter().map(|state| SortField::new(state.data_type().clone())),
            );
        }
        RowConverter::new(fields).map(Self).map_err(failed)
    }

    /// Encodes the groups with these ids. `rows` has their numbers of rows.
    pub(super) fn encode(
        &self,
        ids: &[u32],
        rows: Int64Array,
        columns: &mut [Box<dyn GroupAccumulator>],
    ) -> Result<BinaryArray> {
        let mut states: Vec<ArrayRef> = vec![Arc::new(rows)];
        for column in columns {
            states.extend(column.state(ids)?);
        }
        self.0.convert_columns(&states).and_then(arrow::row::Rows::try_into_binary).map_err(failed)
    }

    /// Returns the numbers of rows, followed by the states.
    pub(super) fn decode(&self, partials: BinaryArray) -> Result<Vec<ArrayRef>> {
        self.0.convert_rows(&self.0.from_binary(partials)).map_err(failed)
    }
}

fn failed(error: arrow::error::ArrowError) -> Error {
    Error::compute("convert partial aggregates", error)
}
