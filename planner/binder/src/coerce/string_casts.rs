//! Makes explicit and implicit casts of timestamps and durations to strings use Flink's format.
//!
//! DataFusion formats a timestamp with a `T` and with as many fractional digits as the value needs.
//! Flink uses a space and the precision of the type. DataFusion also formats the difference of two
//! timestamps in ISO 8601, unlike other intervals.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, ScalarUDF, TryCast};
use rainstorm_functions::{INTERVAL_IN_DAYS, Registry, TIMESTAMP_TEXT};
use std::sync::Arc;

/// The functions that format timestamps and durations.
pub struct StringCasts {
    timestamp: Arc<ScalarUDF>,
    interval: Arc<ScalarUDF>,
}

impl StringCasts {
    /// Looks up the functions.
    ///
    /// # Errors
    /// If the registry lacks one of them.
    pub fn new(functions: &Registry) -> Result<Self> {
        let (timestamp, interval) =
            (functions.udf(TIMESTAMP_TEXT)?, functions.udf(INTERVAL_IN_DAYS)?);
        Ok(Self { timestamp, interval })
    }

    /// Rewrites `CAST(timestamp AS STRING)` and `CAST(timestamp - timestamp AS STRING)`.
    pub fn rewrite_cast(&self, expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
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
