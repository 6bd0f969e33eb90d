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
    let failed = |error| Error::compute("compute a watermark", error);
    let values = expr.evaluate(rows).map_err(failed)?;
    let values = values.into_array(rows.num_rows()).map_err(failed)?;
    let greatest = if matches!(values.data_type(), DataType::Timestamp(..)) {
        max(&milliseconds(&values)?)
    } else {
        // Rounds down, also before 1970, so a watermark is never ahead of its rows.
        let coarser = floor_cast(&values, &DataType::Timestamp(TimeUnit::Millisecond, None))
            .map_err(|error| Error::compute("compute a watermark", error))?;
        max_ms(coarser.as_ref())
    };
    Ok(greatest.map_or(TimestampMs::MIN, |value| value.saturating_sub(1)))
}

fn max_ms(values: &dyn Array) -> Option<TimestampMs> {
    values.as_any().downcast_ref::<TimestampMillisecondArray>().and_then(max)
}
