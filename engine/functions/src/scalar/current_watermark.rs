//! `CURRENT_WATERMARK`, which returns the watermark of the operator that evaluates it.

use std::cell::Cell;
use std::sync::Arc;

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::{ScalarValue, internal_err, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use rainstorm_core::time::Watermark;

/// The name of the function.
pub const CURRENT_WATERMARK: &str = "current_watermark";

thread_local! {
    /// The watermark of the operator that this thread is running.
    static WATERMARK: Cell<Watermark> = const { Cell::new(Watermark::MIN) };
}

/// Runs `compute` with this as the current watermark of all expressions on this thread.
#[doc(hidden)]
pub fn with_current_watermark<T>(watermark: Watermark, compute: impl FnOnce() -> T) -> T {
    let before = WATERMARK.replace(watermark);
    let result = compute();
    WATERMARK.set(before);
    result
}

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![Arc::new(CurrentWatermark(Signature::any(1, Volatility::Volatile)).into())]
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct CurrentWatermark(Signature);

impl ScalarUDFImpl for CurrentWatermark {
    fn name(&self) -> &'static str {
        CURRENT_WATERMARK
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let [DataType::Timestamp(_, zone)] = types else {
            return plan_err!("CURRENT_WATERMARK takes an event-time column");
        };
        Ok(DataType::Timestamp(TimeUnit::Millisecond, zone.clone()))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let DataType::Timestamp(_, zone) = args.return_type() else {
            return internal_err!("CURRENT_WATERMARK returns a timestamp");
        };
        // A watermark is one millisecond below the value of its expression.
        let known = Some(WATERMARK.get()).filter(|watermark| *watermark > Watermark::MIN);
        let time = known.and_then(|watermark| watermark.0.checked_add(1));
        Ok(ColumnarValue::Scalar(ScalarValue::TimestampMillisecond(time, zone.clone())))
    }
}
