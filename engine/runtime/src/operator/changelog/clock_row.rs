//! `ClockRow`: a relation of one row, which has a value of the current time such as `CURRENT_DATE`.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int8Array, RecordBatch};
use arrow::datatypes::{Schema, SchemaRef};
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::graph::{ClockRowSpec, OperatorNode};
use rainstorm_core::memory::generated;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};
use rainstorm_functions::with_current_time;

use crate::operator::{Operator, Output};
use crate::state::table::columns::unnamed_batch;
use crate::state::{StateReader, StateWriter};

const NAME: &str = "value";
const VERSION: u16 = 1;
/// How often a job without ticks computes the value.
const CHECK_INTERVAL_MS: TimestampMs = 200;

/// Runs in one subtask.
///
/// State: the list `value`, version 1, with the row that was last emitted.
pub(crate) struct ClockRow {
    value: PhysicalExprRef,
    output: SchemaRef,
    emitted: Option<ArrayRef>,
    next_check: TimestampMs,
}

impl ClockRow {
    pub(crate) fn new(spec: &ClockRowSpec, node: &OperatorNode) -> Self {
        let value = Arc::clone(&spec.value);
        let output = Arc::clone(&node.output);
        Self { value, output, emitted: None, next_check: 0 }
    }

    fn value_at(&self, now: TimestampMs) -> Result<ArrayRef> {
        let row = one_row(Arc::new(Schema::empty()), Vec::new())?;
        with_current_time(now, || generated::evaluate(&self.value, &row)?.into_array(1))
            .map_err(|error| Error::expression(&self.value, row.schema_ref(), error))
    }
}

fn one_row(schema: SchemaRef, columns: Vec<ArrayRef>) -> Result<RecordBatch> {
    record_batch(schema, columns, 1).map_err(|error| Error::compute("follow the clock", error))
}

impl Operator for ClockRow {
    fn process(&mut self, _: usize, _: Batch, _: TimestampMs, _: &mut Output) -> Result<()> {
        Ok(())
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        Some(self.next_check)
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        self.next_check = now + CHECK_INTERVAL_MS;
        let value = self.value_at(now)?;
        if self.emitted.as_ref() == Some(&value) {
            return Ok(None);
        }
        let row = |value| one_row(Arc::clone(&self.output), vec![value]);
        if let Some(earlier) = self.emitted.replace(Arc::clone(&value)) {
            out.push(Batch::changes(row(earlier)?, Int8Array::from(vec![-1]))?)?;
        }
        out.push(Batch::insert(row(value)?)).map(|()| None)
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        let Some(value) = &self.emitted else { return Ok(()) };
        writer.list(NAME, VERSION, unnamed_batch(vec![Arc::clone(value)], 1)?)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        let rows = state.list(NAME, VERSION)?;
        self.emitted = rows.first().map(|row| Arc::clone(row.column(0)));
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.emitted.as_ref().map_or(0, |value| value.get_array_memory_size())
    }
}

#[cfg(test)]
mod tests {
    use datafusion::physical_expr::ScalarFunctionExpr;
    use rainstorm_core::time::{ClockRef, SimulatedClock};

    use super::*;
    use crate::operator::testing::{Harness, schema};

    #[test]
    fn the_row_is_replaced_only_if_its_value_changes() {
        let clock: ClockRef = Arc::new(SimulatedClock::new(0));
        let now = rainstorm_functions::registry(&clock).scalar("localtimestamp").unwrap();
        let now = ScalarFunctionExpr::try_new(now, Vec::new(), &schema("t:ts"), Arc::default());
        let spec = ClockRowSpec { value: Arc::new(now.unwrap()) };
        let mut test = Harness::new(spec.into(), &["t:ts"], "t:ts");
        test.time(1000);
        assert_eq!(test.lines(), ["+ 1000"]);
        let state = test.snapshot();
        let mut test = test.restored(&state, 0, 1);
        test.time(1000);
        test.expect("");
        test.time(2000);
        assert_eq!(test.lines(), ["- 1000", "+ 2000"]);
    }
}
