//! Aggregates that cannot take a row back are computed anew of the rows that are left.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StructArray};
use arrow::datatypes::{DataType, Fields, SchemaRef};
use datafusion::scalar::ScalarValue;

use super::super::aggregate::Aggregate;
use super::ordered::Ordered;
use super::values::{RowValues, fields};
use super::{Column, accumulated};
use crate::graph::AggregateCall;
use crate::{Error, Result};

/// Keeps the arguments of all rows. A group is computed where it is read, which is not for each row
/// but around a flush, and of its rows in the order of their values: the same rows give the same
/// result, however they have come.
pub(super) struct Recomputed {
    /// The call without DISTINCT, whose accumulators would have an order of their own.
    aggregate: Aggregate,
    distinct: bool,
    arguments: Fields,
    rows: Ordered<RowValues>,
    result: DataType,
}

impl Recomputed {
    /// Starts without groups.
    ///
    /// # Errors
    /// `Invalid` where arguments cannot be compared.
    pub(super) fn new(call: &AggregateCall, input: &SchemaRef) -> Result<Self> {
        let aggregate = Aggregate::new(&AggregateCall { distinct: false, ..call.clone() }, input)?;
        let arguments = fields(aggregate.argument_types(input)?.into_iter());
        let values = RowValues::new(&[DataType::Struct(arguments.clone())])?;
        let rows = Ordered::new(values, Ordering::Less);
        let result = call.output.data_type().clone();
        Ok(Self { aggregate, distinct: call.distinct, arguments, rows, result })
    }

    fn compute(&self, id: u32) -> Result<ScalarValue> {
        let rows = self.rows.all(id, if self.distinct { 1 } else { i64::MAX })?;
        let mut accumulator = self.aggregate.accumulator()?;
        let updated = accumulator.update_batch(rows.as_struct().columns());
        updated.and_then(|()| accumulator.evaluate()).map_err(|error| self.aggregate.failed(error))
    }
}

impl Column for Recomputed {
    fn grow(&mut self, groups: usize) {
        self.rows.grow(groups);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let rows = StructArray::try_new(self.arguments.clone(), args.to_vec(), None)
            .map_err(|error| Error::compute("put an aggregate's arguments together", error))?;
        self.rows.update(ids, &[Arc::new(rows)], weights)
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        let results = ids.iter().map(|id| self.compute(*id)).collect::<Result<_>>()?;
        accumulated::column(results, || {
            ScalarValue::try_from(&self.result).map_err(|error| self.aggregate.failed(error))
        })
    }

    fn is_zero(&self, id: u32) -> bool {
        self.rows.is_zero(id)
    }

    fn free(&mut self, ids: &[u32]) {
        self.rows.free(ids);
    }

    fn state_columns(&self) -> usize {
        self.rows.state_columns()
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        self.rows.state(ids)
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        self.rows.restore(ids, state)
    }

    fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes()
    }
}
