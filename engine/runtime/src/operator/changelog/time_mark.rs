//! `TimeMark`: keeps the value of a comparison such as `NOW() - ts < INTERVAL '7' DAY` up to date.

use std::sync::Arc;

use arrow::array::{
    Array as _, ArrayRef, AsArray as _, BooleanArray, Date32Array, Int8Array, Int64Array,
    RecordBatch, TimestampMillisecondArray, UInt32Array,
};
use arrow::compute::take_record_batch;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use datafusion::common::tree_node::Transformed;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{PhysicalExprRef, ScalarFunctionExpr};
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::{OperatorNode, TimeMarkSpec};
use rainstorm_core::memory::generated;
use rainstorm_core::time::{DAY_MS, TimestampMs, Watermark};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_core::{Error, Result};
use rainstorm_functions::is_current_time;

use super::waiting_rows::WaitingRows;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::{StateReader, StateWriter};

/// The first moment of the year 2200. Later changes are ignored, so that nanoseconds cannot overflow.
const HORIZON: TimestampMs = 7_258_118_400_000;

/// Appends a predicate's value to each row. If that value will change, it stores the row until then, and
/// then replaces it.
///
/// A row that is not stored has its final value, and a stored row has the opposite. A retraction therefore
/// repeats its row even if the clock was set back.
///
/// State: [`WaitingRows`].
pub(crate) struct TimeMark {
    predicate: Predicate,
    output: SchemaRef,
    rows: WaitingRows,
}

/// A predicate that can be evaluated at a different time for each row.
struct Predicate {
    written: PhysicalExprRef,
    /// The same, with a further column in the place of each call of the current time.
    with_columns: PhysicalExprRef,
    /// The columns of the input, followed by those of the calls.
    schema: SchemaRef,
}

impl Predicate {
    fn new(written: &PhysicalExprRef, input: &SchemaRef) -> Result<Self> {
        let mut fields = input.fields().to_vec();
        let replaced = Arc::clone(written).transform_up(|part| {
            let call = part.downcast_ref::<ScalarFunctionExpr>();
            let Some(call) =
                call.filter(|call| call.args().is_empty() && is_current_time(call.name()))
            else {
                return Ok(Transformed::no(part));
            };
            let column = Column::new(call.name(), fields.len());
            fields.push(Arc::new(Field::new(call.name(), call.return_type().clone(), true)));
            Ok(Transformed::yes(Arc::new(column) as PhysicalExprRef))
        });
        let with_columns = replaced.map_err(|error| Error::expression(written, input, error))?.data;
        Ok(Self {
            written: Arc::clone(written),
            with_columns,
            schema: Arc::new(Schema::new(fields)),
        })
    }

    /// Evaluates it for each row at that row's time.
    fn at(&self, rows: &RecordBatch, times: &[TimestampMs]) -> Result<BooleanArray> {
        let mut columns = rows.columns().to_vec();
        for call in &self.schema.fields()[rows.num_columns()..] {
            columns.push(clock_values(call.data_type(), times)?);
        }
        let timed = record_batch(Arc::clone(&self.schema), columns, times.len()).map_err(failed)?;
        let values = generated::evaluate(&self.with_columns, &timed)
            .and_then(|values| values.into_array(times.len()))
            .map_err(|error| Error::expression(&self.written, rows.schema_ref(), error))?;
        Ok(values.as_boolean().clone())
    }

    fn final_values(&self, rows: &RecordBatch) -> Result<BooleanArray> {
        self.at(rows, &vec![HORIZON; rows.num_rows()])
    }

    /// Returns the final value of each row, and the time after `now` at which it gets that value, if any.
    /// The times are found by bisection, so the predicate need not be solved for the current time.
    fn changes(&self, rows: &RecordBatch, now: TimestampMs) -> Result<(BooleanArray, Int64Array)> {
        let last = self.final_values(rows)?;
        let present = self.at(rows, &vec![now; rows.num_rows()])?;
        let will_change = |row: &u32| {
            let row = *row as usize;
            last.is_valid(row) && present.is_valid(row) && last.value(row) != present.value(row)
        };
        let changing =
            UInt32Array::from((0..rows.num_rows() as u32).filter(will_change).collect::<Vec<_>>());
        let mut due = vec![None; rows.num_rows()];
        if changing.is_empty() {
            return Ok((last, due.into()));
        }
        let some = take_record_batch(rows, &changing).map_err(failed)?;
        // The latest times at which the rows are known to have their present values.
        let mut unchanged = vec![now; changing.len()];
        for bit in (0..=(HORIZON - now).max(1).ilog2()).rev() {
            let times: Vec<_> =
                unchanged.iter().map(|time| HORIZON.min(time + (1 << bit))).collect();
            let values = self.at(&some, &times)?;
            for (index, row) in changing.values().iter().enumerate() {
                if values.value(index) == present.value(*row as usize) {
                    unchanged[index] = times[index];
                }
            }
        }
        for (row, time) in changing.values().iter().zip(unchanged) {
            due[*row as usize] = Some(time + 1);
        }
        Ok((last, due.into()))
    }
}

/// Returns what a function of the current time with this result type gives at some times.
fn clock_values(data_type: &DataType, times: &[TimestampMs]) -> Result<ArrayRef> {
    let in_units = |unit_ms: i64| times.iter().map(move |time| time.div_euclid(unit_ms));
    Ok(match data_type {
        DataType::Timestamp(_, zone) => Arc::new(
            TimestampMillisecondArray::from(times.to_vec()).with_timezone_opt(zone.clone()),
        ),
        DataType::Date32 => {
            Arc::new(Date32Array::from_iter_values(in_units(DAY_MS).map(|day| day as i32)))
        }
        DataType::Int64 => Arc::new(Int64Array::from_iter_values(in_units(1000))),
        other => {
            return Err(Error::Invalid(format!(
                "the current time as {other} does not always grow"
            )));
        }
    })
}

fn failed(error: ArrowError) -> Error {
    Error::compute("compare rows with the current time", error)
}

/// Appends the marks: the final value of each row, or its opposite if the row is waiting.
fn marked(
    schema: &SchemaRef,
    rows: &RecordBatch,
    last: &BooleanArray,
    is_waiting: &[bool],
) -> Result<RecordBatch> {
    let marks =
        last.iter().zip(is_waiting).map(|(last, is_waiting)| last.map(|last| last != *is_waiting));
    let mut columns = rows.columns().to_vec();
    columns.push(Arc::new(marks.collect::<BooleanArray>()));
    record_batch(Arc::clone(schema), columns, rows.num_rows()).map_err(failed)
}

impl TimeMark {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` or `Compute` if the rows have no row format.
    pub(crate) fn new(
        spec: &TimeMarkSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        Ok(Self {
            predicate: Predicate::new(&spec.predicate, &node.inputs[0])?,
            output: Arc::clone(&node.output),
            rows: WaitingRows::new(&spec.keys, &node.inputs[0], context)?,
        })
    }
}

impl Operator for TimeMark {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let changes = |batch: &Batch| self.predicate.changes(batch.rows(), now);
        let Some((batch, (last, due))) = out.failures.evaluate(batch, changes)? else {
            return Ok(());
        };
        let is_waiting =
            self.rows.update(&batch, |row| due.is_valid(row).then(|| due.value(row)))?;
        out.push(batch.with_rows(marked(&self.output, batch.rows(), &last, &is_waiting)?)?)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.rows.next_check()
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        self.rows.release(now, now, |rows| {
            // Each retraction is followed by its new row.
            let twice: Vec<_> = (0..2 * rows.num_rows() as u32).map(|index| index / 2).collect();
            for indices in twice.chunks(TARGET_BATCH_ROWS) {
                let rows = take_record_batch(&rows, &UInt32Array::from(indices.to_vec()))
                    .map_err(failed)?;
                let pairs = indices.len() / 2;
                let last = self.predicate.final_values(&rows)?;
                let rows = marked(&self.output, &rows, &last, &[true, false].repeat(pairs))?;
                out.push(Batch::changes(rows, Int8Array::from([-1, 1].repeat(pairs)))?)?;
            }
            Ok(())
        })?;
        Ok(None)
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.rows.write(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.rows.restore(state, |rows| {
            let (_, due) = self.predicate.changes(rows, 0)?;
            Ok(due.iter().map(Option::unwrap_or_default).collect::<Vec<_>>().into())
        })
    }

    fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes()
    }
}

#[cfg(test)]
mod tests {
    use datafusion::logical_expr::Operator::Gt;
    use datafusion::physical_expr::expressions::BinaryExpr;
    use rainstorm_core::time::{ClockRef, SimulatedClock};

    use super::*;
    use crate::operator::testing::{Harness, schema};

    /// Marks the rows whose time is after the current time.
    fn is_future() -> Harness {
        let clock: ClockRef = Arc::new(SimulatedClock::new(0));
        let now = rainstorm_functions::registry(&clock).scalar("localtimestamp").unwrap();
        let now = ScalarFunctionExpr::try_new(now, Vec::new(), &schema("t:ts"), Arc::default());
        let predicate = BinaryExpr::new(Arc::new(Column::new("t", 0)), Gt, Arc::new(now.unwrap()));
        let spec = TimeMarkSpec { keys: vec![0], predicate: Arc::new(predicate) };
        Harness::new(spec.into(), &["t:ts"], "t:ts is_future:bool")
    }

    #[test]
    fn a_row_is_replaced_at_the_moment_at_which_its_value_changes() {
        let mut test = is_future();
        test.time(1000);
        test.rows("+ 1000\n + 5001\n + 5001\n + 7000\n + 9000\n + ~\n - 7000");
        test.expect("+ 1000 false\n + 5001 true\n + 5001 true\n + 7000 true\n + 9000 true\n + ~ ~\n - 7000 true");
        test.time(5000);
        test.expect("");
        let state = test.snapshot();
        let mut test = test.restored(&state, 0, 1);
        test.time(5001);
        assert_eq!(test.lines(), ["- 5001 true", "+ 5001 false"].repeat(2));
        test.time(20_000);
        assert_eq!(test.lines(), ["- 9000 true", "+ 9000 false"]);
        assert!(test.snapshot().is_empty());
    }

    #[test]
    fn a_retraction_repeats_its_row_after_the_clock_is_set_back() {
        let mut test = is_future();
        test.time(9000);
        test.rows("+ 5000");
        test.time(1000);
        test.rows("+ 5000\n - 5000\n - 5000");
        assert_eq!(test.lines(), ["+ 5000 false", "+ 5000 true", "- 5000 true", "- 5000 false"]);
    }
}
