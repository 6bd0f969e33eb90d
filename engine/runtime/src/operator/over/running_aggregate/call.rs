//! Evaluates one `OVER` call for many keys at once.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::kernels::zip::zip;
use arrow::compute::{concat, take, take_arrays};
use arrow::datatypes::{Int64Type, SchemaRef};
use datafusion::physical_expr::{PhysicalSortExpr, expressions};
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::size::array_bytes;
use rainstorm_core::graph::{ChangelogMode, RunningCall, is_order_sensitive};
use rainstorm_core::memory::generated::Tally;
use rainstorm_core::{Error, Result};

use crate::operator::aggregate::accumulators::{GroupAccumulator, column, with_frame};
use crate::operator::aggregate::call::Aggregate;

/// The rows of a batch in rounds: the first row of each key, then the second of each, and so on.
/// Each row's result is read before the next row of its key is added, yet all keys are processed as
/// a batch.
pub(super) struct Rounds {
    /// The row indices ordered by round, and the position of each row in that order.
    order: UInt32Array,
    places: UInt32Array,
    /// Their keys, in that order.
    ids: Vec<u32>,
    ranges: Vec<Range<usize>>,
}

impl Rounds {
    /// Creates the rounds from each row's key id and round.
    pub(super) fn new(ids: &[u32], round_of: &[u32]) -> Self {
        let mut order: Vec<u32> = (0..ids.len() as u32).collect();
        order.sort_by_key(|row| round_of[*row as usize]);
        let (mut places, mut rounds) = (vec![0; ids.len()], Vec::<Range<usize>>::new());
        for (place, row) in order.iter().enumerate() {
            places[*row as usize] = place as u32;
            match rounds.get_mut(round_of[*row as usize] as usize) {
                Some(round) => round.end += 1,
                None => rounds.push(place..place + 1),
            }
        }
        let ids = order.iter().map(|row| ids[*row as usize]).collect();
        Self { order: order.into(), places: places.into(), ids, ranges: rounds }
    }
}

/// Computes a call over rows whose last column is their number within their key.
pub(super) struct Call {
    pub(super) spec: RunningCall,
    aggregate: Arc<Aggregate>,
    has_frame: bool,
    pub(super) column: Box<dyn GroupAccumulator>,
}

impl Call {
    pub(super) fn new(spec: &RunningCall, input: &SchemaRef) -> Result<Self> {
        let mut call = spec.aggregate.clone();
        let slides = spec.frame.start.is_some() || spec.frame.fallback().is_some();
        if slides && !call.distinct && is_order_sensitive(&call.function, false) {
            let number = expressions::Column::new(super::NUMBER, input.fields().len() - 1);
            call.order_by = vec![PhysicalSortExpr::new_default(Arc::new(number))];
        }
        let aggregate = Arc::new(Aggregate::new(&call, input)?);
        let mode = if slides { ChangelogMode::Retract } else { ChangelogMode::AppendOnly };
        let mut column = column(&call, &aggregate, input, mode)?;
        let has_frame = slides || spec.frame.end.units > 0;
        if has_frame {
            column = with_frame(column, &aggregate.argument_types(input)?, spec.frame)?;
        }
        Ok(Self { spec: spec.clone(), aggregate, has_frame, column })
    }

    /// Adds rows at these positions, and returns the result of each.
    pub(super) fn compute(
        &mut self,
        rows: &RecordBatch,
        positions: &ArrayRef,
        rounds: &Rounds,
    ) -> Result<ArrayRef> {
        let output = &self.spec.aggregate.output;
        if self.aggregate.counts_rows() && !self.has_frame && !self.spec.frame.is_range {
            return cast_to_field(Arc::clone(positions), output);
        }
        let failed = |error| Error::compute(format!("compute {}", output.name()), error);
        let mut arguments = self.aggregate.arguments(rows)?;
        arguments.values.extend(self.has_frame.then(|| Arc::clone(positions)));
        let values = take_arrays(&arguments.values, &rounds.order, None).map_err(failed)?;
        let weights: Option<Vec<i8>> = arguments.filter.map(|filter| {
            let rows = rounds.order.values().iter().map(|row| *row as usize);
            rows.map(|row| i8::from(filter.is_valid(row) && filter.value(row))).collect()
        });
        let (mut results, mut tally) = (Vec::with_capacity(rounds.ranges.len()), Tally::default());
        for round in &rounds.ranges {
            let ids = &rounds.ids[round.clone()];
            let values: Vec<_> =
                values.iter().map(|it| it.slice(round.start, round.len())).collect();
            self.column.update(ids, &values, weights.as_ref().map(|it| &it[round.clone()]))?;
            let result = cast_to_field(self.column.read(ids)?, output)?;
            // The results are concatenated, and then put in order.
            tally.add(3 * array_bytes(&result))?;
            results.push(result);
        }
        let results = concat(&results.iter().map(AsRef::as_ref).collect::<Vec<_>>());
        let results = results.and_then(|all| take(&all, &rounds.places, None)).map_err(failed)?;
        let Some(default) = &self.spec.default else { return Ok(results) };
        let default = default.to_scalar().map_err(|error| self.aggregate.failed(error))?;
        let is_early = BooleanArray::from_unary(positions.as_primitive::<Int64Type>(), |number| {
            number <= self.spec.frame.end.units
        });
        zip(&is_early, &default, &results).map_err(failed)
    }
}
