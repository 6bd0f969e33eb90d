//! `TimeFilter`: keeps a predicate such as `ts > NOW() - INTERVAL '5' MINUTE` true as time passes.

use std::sync::Arc;

use arrow::array::{Array as _, AsArray as _, BooleanArray, Int8Array, Int64Array, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, Schema};
use arrow::error::ArrowError;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::graph::{OperatorNode, TimeFilterSpec};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};
use rainstorm_functions::with_current_time;

use super::waiting_rows::WaitingRows;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::{StateReader, StateWriter};

/// Stores each row until the bound passes its time, and then retracts or inserts it.
///
/// Whether a retraction is forwarded depends only on whether its row is stored, so a clock that is
/// set back cannot make the output inconsistent.
///
/// State: [`WaitingRows`].
pub(crate) struct TimeFilter {
    spec: TimeFilterSpec,
    rows: WaitingRows,
}

impl TimeFilter {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` or `Compute` if the rows have no row format.
    pub(crate) fn new(
        spec: &TimeFilterSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        Ok(Self { spec: spec.clone(), rows: WaitingRows::new(&spec.keys, &node.output, context)? })
    }

    /// Returns the latest time that the bound has passed.
    fn passed(&self, now: TimestampMs) -> Result<i64> {
        let row = record_batch(Arc::new(Schema::empty()), vec![], 1);
        let row = row.map_err(failed)?;
        let bound = with_current_time(now, || integers(&self.spec.bound, &row))?;
        let null = || Error::Invalid("a predicate on the current time compares with NULL".into());
        let bound = bound.iter().next().flatten().ok_or_else(null)?;
        Ok(bound.saturating_sub((!self.spec.is_inclusive).into()))
    }
}

/// Evaluates a timestamp, a date or an integer as a number of its own units.
fn integers(expr: &PhysicalExprRef, rows: &RecordBatch) -> Result<Int64Array> {
    let values = expr.evaluate(rows).and_then(|values| values.into_array(rows.num_rows()));
    let values = values.map_err(|error| Error::expression(expr, rows.schema_ref(), error))?;
    Ok(cast(&values, &DataType::Int64).map_err(failed)?.as_primitive::<Int64Type>().clone())
}

fn failed(error: ArrowError) -> Error {
    Error::compute("compare rows with the current time", error)
}

impl Operator for TimeFilter {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let times_of = |batch: &Batch| integers(&self.spec.value, batch.rows());
        let Some((batch, times)) = out.failures.evaluate(batch, times_of)? else { return Ok(()) };
        let passed = self.passed(now)?;
        let due = |row: usize| {
            Some(times.value(row)).filter(|time| times.is_valid(row) && *time > passed)
        };
        let is_waiting = self.rows.update(&batch, due)?.into_iter().enumerate();
        let is_emitted = is_waiting
            .map(|(row, is_waiting)| times.is_valid(row) && is_waiting == self.spec.expires);
        out.push(batch.filter(&BooleanArray::from(is_emitted.collect::<Vec<_>>()))?)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.rows.next_check()
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        let passed = self.passed(now)?;
        self.rows.release(now, passed, |rows| {
            let weights = Int8Array::from(vec![-1; rows.num_rows()]);
            out.push(if self.spec.expires {
                Batch::changes(rows, weights)?
            } else {
                Batch::insert(rows)
            })
        })?;
        Ok(None)
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.rows.write(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.rows.restore(state, |rows| integers(&self.spec.value, rows))
    }

    fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes()
    }
}
