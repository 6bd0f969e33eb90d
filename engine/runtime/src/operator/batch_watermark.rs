//! Computes the watermark of a batch.

use arrow::array::{Array, RecordBatch, TimestampMillisecondArray};
use arrow::compute::max;
use arrow::datatypes::{DataType, TimeUnit};
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_functions::floor_cast;

/// Returns the maximum of a watermark expression over `rows`, minus one millisecond.
pub(crate) fn batch_watermark(expr: &PhysicalExprRef, rows: &RecordBatch) -> Result<TimestampMs> {
    Ok(max(&watermark_values(expr, rows)?)
        .map_or(TimestampMs::MIN, |value| value.saturating_sub(1)))
}

/// Evaluates a watermark expression for each row.
pub(super) fn watermark_values(
    expr: &PhysicalExprRef,
    rows: &RecordBatch,
) -> Result<TimestampMillisecondArray> {
    let failed = |error| Error::compute("compute a watermark", error);
    let values = expr.evaluate(rows).map_err(failed)?;
    let values = values.into_array(rows.num_rows()).map_err(failed)?;
    if matches!(values.data_type(), DataType::Timestamp(..)) {
        return milliseconds(&values);
    }
    // Rounds down, also before 1970, so a watermark is never ahead of its rows.
    let coarser = floor_cast(&values, &DataType::Timestamp(TimeUnit::Millisecond, None));
    milliseconds(&coarser.map_err(|error| Error::compute("compute a watermark", error))?)
}
