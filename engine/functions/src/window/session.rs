//! Assigns session windows in the batch engine, as window functions over all rows of a key.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, TimestampMillisecondArray};
use arrow::datatypes::{DataType, Field, FieldRef, Int64Type, TimeUnit};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{
    PartitionEvaluator, Signature, Volatility, WindowUDF, WindowUDFImpl,
};
use rainstorm_core::batch::columns::milliseconds;

pub(crate) const SESSION_PARTS: [&str; 3] =
    ["start_of_session", "end_of_session", "time_of_session"];

/// Returns the functions for `window_start`, `window_end` and `window_time`. Each takes the time
/// that orders the rows, which is never NULL, and the gap in milliseconds.
#[must_use]
pub fn session_parts() -> [Arc<WindowUDF>; 3] {
    [0, 1, 2].map(|part| {
        Arc::new(SessionPart { part, signature: Signature::any(2, Volatility::Immutable) }.into())
    })
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct SessionPart {
    /// The index in [`SESSION_PARTS`].
    part: usize,
    signature: Signature,
}

impl WindowUDFImpl for SessionPart {
    fn name(&self) -> &str {
        SESSION_PARTS[self.part]
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn partition_evaluator(
        &self,
        _: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        Ok(Box::new(self.clone()))
    }

    fn field(&self, args: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Field::new(args.name(), DataType::Timestamp(TimeUnit::Millisecond, None), false).into())
    }
}

impl PartitionEvaluator for SessionPart {
    fn evaluate_all(&mut self, values: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        let times =
            milliseconds(&values[0]).map_err(|error| DataFusionError::External(error.into()))?;
        let gap_ms =
            values[1].as_primitive_opt::<Int64Type>().and_then(|gaps| gaps.values().first());
        let end_after = |time: i64| time.saturating_add(gap_ms.copied().unwrap_or(0));
        let mut parts = Vec::with_capacity(rows);
        for session in times.values().chunk_by(|one, next| *next <= end_after(*one)) {
            let end = end_after(session[session.len() - 1]);
            parts.resize(parts.len() + session.len(), [session[0], end, end - 1][self.part]);
        }
        Ok(Arc::new(TimestampMillisecondArray::from(parts)))
    }
}
