//! `ReplaceWatermark`: gives rows another watermark than that of their source.

use std::sync::Arc;

use arrow::array::{RecordBatch, TimestampMillisecondArray};
use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::connector::LOOKUPS_READY;
use rainstorm_core::graph::ReplaceWatermarkSpec;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use crate::operator::{Operator, Output, StrayGuard, batch_watermark};
use crate::state::{StateReader, StateWriter};

/// Forwards rows unchanged, and replaces every watermark but the final one.
///
/// State: none. After a restore, a watermark that is computed from rows waits for the next row.
pub(crate) struct ReplaceWatermark {
    spec: ReplaceWatermarkSpec,
    of_rows: TimestampMs,
    strays: StrayGuard,
}

impl ReplaceWatermark {
    pub(crate) fn new(spec: &ReplaceWatermarkSpec) -> Self {
        Self { spec: spec.clone(), of_rows: TimestampMs::MIN, strays: StrayGuard::default() }
    }
}

/// Evaluates a watermark expression over one column that holds `time`.
fn at_time(time: TimestampMs, schema: &SchemaRef, expr: &PhysicalExprRef) -> Result<TimestampMs> {
    let time = TimestampMillisecondArray::from(vec![time]);
    let columns = schema.fields().iter().map(|it| cast_to_field(Arc::new(time.clone()), it));
    let row = RecordBatch::try_new(Arc::clone(schema), columns.collect::<Result<_>>()?);
    batch_watermark(expr, &row.map_err(|error| Error::compute("compute a watermark", error))?)
}

impl Operator for ReplaceWatermark {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        if let ReplaceWatermarkSpec::FromRows { expr } = &self.spec {
            self.of_rows =
                self.of_rows.max(self.strays.watermark(expr, batch.rows(), self.of_rows, now)?);
            out.notes.merge(self.strays.take_notes());
        }
        out.push(batch)
    }

    fn watermark(&mut self, watermark: Watermark, _out: &mut Output) -> Result<Watermark> {
        Ok(match &self.spec {
            _ if watermark == Watermark::MAX => watermark,
            ReplaceWatermarkSpec::Held => Watermark::MIN,
            ReplaceWatermarkSpec::CaughtUp => Watermark::MAX,
            _ if watermark.0 <= LOOKUPS_READY => Watermark::MIN,
            ReplaceWatermarkSpec::FromRows { .. } => Watermark(self.of_rows),
            ReplaceWatermarkSpec::FromProgress { progress, expr } => {
                Watermark(at_time(watermark.0, progress, expr)?)
            }
        })
    }

    fn snapshot(&mut self, _writer: &mut StateWriter) -> Result<()> {
        Ok(())
    }

    fn restore(&mut self, _state: &StateReader) -> Result<()> {
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}
