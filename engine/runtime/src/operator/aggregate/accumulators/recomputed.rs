//! Aggregates that cannot retract, recomputed from the remaining rows.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StructArray, UInt32Array};
use arrow::compute::take_arrays;
use arrow::datatypes::{DataType, Fields, SchemaRef};
use datafusion::logical_expr::Accumulator;
use datafusion::scalar::ScalarValue;
use rainstorm_core::graph::AggregateCall;
use rainstorm_core::{Error, Result};

use super::retractable_min_max::RetractableMinMax;
use super::values::{RowValues, fields};
use super::{GroupAccumulator, ValueLists, fallback};
use crate::operator::aggregate::call::Aggregate;

/// A group with at least this many rows keeps its accumulator, if that is incremental.
const CACHED_ROWS_MIN: usize = 32;

/// Stores the arguments of all rows and recomputes a group when it is read, which happens once per
/// flush rather than per row. Rows are fed in value order, so the result does not depend on arrival
/// order.
///
/// State: a list of argument rows and a list of their counts.
pub(super) struct Recomputed {
    /// The call without `DISTINCT`, because a distinct accumulator would impose its own order.
    aggregate: Aggregate,
    distinct: bool,
    arguments: Fields,
    rows: RetractableMinMax<RowValues>,
    result: DataType,
    /// The [incremental](Aggregate::is_incremental) accumulators of large groups, which follow the
    /// changes of `rows`. They are not saved.
    cached: BTreeMap<u32, Box<dyn Accumulator>>,
    cached_bytes: usize,
}

impl Recomputed {
    /// Creates an instance without groups.
    ///
    /// # Errors
    /// `Invalid` if arguments cannot be compared.
    pub(super) fn new(call: &AggregateCall, input: &SchemaRef) -> Result<Self> {
        let aggregate = Aggregate::new(&AggregateCall { distinct: false, ..call.clone() }, input)?;
        let arguments = fields(aggregate.argument_types(input)?.into_iter());
        let values = RowValues::new(&[DataType::Struct(arguments.clone())])?;
        let rows = RetractableMinMax::new(values, Ordering::Less);
        let result = call.output.data_type().clone();
        Ok(Self {
            aggregate,
            distinct: call.distinct,
            arguments,
            rows,
            result,
            cached: BTreeMap::new(),
            cached_bytes: 0,
        })
    }

    /// Returns the maximum number of copies of a row that are aggregated.
    fn copies_max(&self) -> i64 {
        if self.distinct { 1 } else { i64::MAX }
    }

    /// Calls `apply` with the kept accumulator of a group; `None` if there is none.
    fn with_cached<T>(
        &mut self,
        id: u32,
        apply: impl FnOnce(&mut dyn Accumulator) -> datafusion::error::Result<T>,
    ) -> Result<Option<T>> {
        let Some(cached) = self.cached.get_mut(&id) else { return Ok(None) };
        self.cached_bytes -= cached.size();
        let result = apply(cached.as_mut());
        self.cached_bytes += cached.size();
        result.map(Some).map_err(|error| self.aggregate.failed(error))
    }

    fn compute(&mut self, id: u32) -> Result<ScalarValue> {
        if let Some(result) =
            self.with_cached(id, datafusion::logical_expr::Accumulator::evaluate)?
        {
            return Ok(result);
        }
        let rows = self.rows.all(id, self.copies_max())?;
        let mut accumulator = self.aggregate.accumulator()?;
        let updated = accumulator.update_batch(rows.as_struct().columns());
        let result = updated.and_then(|()| accumulator.evaluate());
        if rows.len() >= CACHED_ROWS_MIN && self.aggregate.is_incremental() {
            self.cached_bytes += accumulator.size();
            self.cached.insert(id, accumulator);
        }
        result.map_err(|error| self.aggregate.failed(error))
    }
}

impl GroupAccumulator for Recomputed {
    fn grow(&mut self, groups: usize) {
        self.rows.grow(groups);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let rows = StructArray::try_new(self.arguments.clone(), args.to_vec(), None)
            .map_err(|error| Error::compute("combine the arguments of an aggregate", error))?;
        let weight = |row: usize| weights.map_or(1, |weights| i64::from(weights[row]));
        let (cached, copies_max) = (&self.cached, self.copies_max());
        // The group, whether it is a retraction, and the row. Insertions sort first, so a value is
        // present when it is retracted.
        let mut changes = Vec::new();
        self.rows.add(ids, &[Arc::new(rows)], weight, |row, before| {
            let [before, after] = [before, before + weight(row)].map(|it| it.clamp(0, copies_max));
            if before != after && cached.contains_key(&ids[row]) {
                changes.push((ids[row], after < before, row as u32));
            }
        })?;
        changes.sort_unstable();
        for same in changes.chunk_by(|one, next| (one.0, one.1) == (next.0, next.1)) {
            let rows = UInt32Array::from_iter_values(same.iter().map(|change| change.2));
            let args = take_arrays(args, &rows, None)
                .map_err(|error| Error::compute("gather the rows of groups", error))?;
            let (id, retracts, _) = same[0];
            self.with_cached(id, |cached| {
                if retracts { cached.retract_batch(&args) } else { cached.update_batch(&args) }
            })?;
        }
        Ok(())
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        let results = ids.iter().map(|id| self.compute(*id)).collect::<Result<_>>()?;
        fallback::column(results, || {
            ScalarValue::try_from(&self.result).map_err(|error| self.aggregate.failed(error))
        })
    }

    fn is_zero(&self, id: u32) -> bool {
        self.rows.is_zero(id)
    }

    fn free(&mut self, ids: &[u32]) {
        self.rows.free(ids);
        for cached in ids.iter().filter_map(|id| self.cached.remove(id)) {
            self.cached_bytes -= cached.size();
        }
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
        self.rows.memory_bytes() + self.cached_bytes
    }

    fn handles_all_rows(&self) -> bool {
        !self.aggregate.is_incremental()
    }

    fn value_lists(&mut self) -> Option<&mut dyn ValueLists> {
        self.rows.value_lists()
    }
}
