//! Timestamps and lengths of time that become texts, by a cast that is written or one that a text
//! function needs.
//!
//! DataFusion writes timestamps with a `T`, and with as many digits as the value has; Flink with a
//! space, and with as many as the type has. What lies between two of them it writes as ISO 8601
//! does, and not as other intervals.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, ScalarUDF, TryCast};
use rainstorm_engine::function::{INTERVAL_IN_DAYS, Registry, TIMESTAMP_TEXT};
use std::sync::Arc;

/// The functions that write them.
pub(crate) struct StringCasts {
    timestamp: Arc<ScalarUDF>,
    interval: Arc<ScalarUDF>,
}

impl StringCasts {
    /// Finds the functions.
    ///
    /// # Errors
    /// Where the registry lacks them.
    pub(crate) fn new(functions: &Registry) -> Result<Self> {
        let (timestamp, interval) =
            (functions.udf(TIMESTAMP_TEXT)?, functions.udf(INTERVAL_IN_DAYS)?);
        Ok(Self { timestamp, interval })
    }

    /// Rewrites `CAST(timestamp AS STRING)` and `CAST(timestamp - timestamp AS STRING)`.
    pub(crate) fn rewrite_cast(&self, expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
        let (Expr::Cast(Cast { expr: inner, field })
        | Expr::TryCast(TryCast { expr: inner, field })) = &expr
        else {
            return Transformed::no(expr);
        };
        if !field.data_type().is_string() {
            return Transformed::no(expr);
        }
        let cast = |expr, to: &DataType| Expr::Cast(Cast::new(Box::new(expr), to.clone()));
        let call = |function: &Arc<ScalarUDF>, argument| {
            Expr::ScalarFunction(ScalarFunction::new_udf(Arc::clone(function), vec![argument]))
        };
        let value = inner.as_ref().clone();
        let text = match inner.get_type(schema) {
            Ok(DataType::Timestamp(TimeUnit::Second, None)) => {
                let millis = DataType::Timestamp(TimeUnit::Millisecond, None);
                call(&self.timestamp, cast(value, &millis))
            }
            Ok(DataType::Timestamp(_, None)) => call(&self.timestamp, value),
            Ok(DataType::Duration(_)) => {
                return Transformed::yes(cast(call(&self.interval, value), field.data_type()));
            }
            _ => return Transformed::no(expr),
        };
        Transformed::yes(match field.data_type() {
            DataType::Utf8View => text,
            other => cast(text, other),
        })
    }
}
