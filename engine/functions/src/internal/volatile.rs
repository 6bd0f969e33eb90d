//! Keeps calls of non-deterministic functions, such as RANDOM and UUID, distinct.
//!
//! Plans and job graphs evaluate equal expressions once, beginning with DataFusion's SQL planner
//! when it collects aggregates. Each call therefore gets a unique number when it is bound, so that
//! no two calls compare equal.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::datatypes::{DataType, FieldRef};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use crate::udf::identified_by;
use crate::{is_current_time, with_own_sequence};

/// The next call number. Numbers are unique in the process, so calls in different queries of one
/// job differ too.
static NEXT: AtomicU64 = AtomicU64::new(0);

/// Returns whether two calls of a function can differ for the same row. Functions of the current
/// time cannot.
#[must_use]
pub fn is_non_deterministic(function: &ScalarUDF) -> bool {
    function.signature().volatility == Volatility::Volatile && !is_current_time(function.name())
}

/// Gives a non-deterministic function a new call number. Other functions are returned unchanged.
pub fn with_new_call_number(function: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    if !is_non_deterministic(&function) {
        return function;
    }
    numbered(function, NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Copies a numbered call with a new number, for a query that is referenced again. Its column name
/// does not change. Returns `None` if the function has no number.
pub fn renumbered(call: &ScalarUDF) -> Option<Arc<ScalarUDF>> {
    let NumberedCall { function, written, .. } = call.inner().downcast_ref::<NumberedCall>()?;
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let again = NumberedCall { function: Arc::clone(function), number, written: *written };
    Some(Arc::new(ScalarUDF::from(again)))
}

/// Gives a function a known call number, as when a shipped plan is decoded.
pub fn numbered(function: Arc<ScalarUDF>, number: u64) -> Arc<ScalarUDF> {
    let function = with_own_sequence(function);
    Arc::new(ScalarUDF::from(NumberedCall { function, number, written: number }))
}

/// Returns the call number of a function, if it has one.
pub fn call_number(function: &ScalarUDF) -> Option<u64> {
    function.inner().downcast_ref::<NumberedCall>().map(|call| call.number)
}

/// A function with the number of one call.
#[derive(Debug)]
struct NumberedCall {
    function: Arc<ScalarUDF>,
    number: u64,
    /// The number of the original call, which is part of the column name.
    written: u64,
}

identified_by!(NumberedCall, number);

impl ScalarUDFImpl for NumberedCall {
    fn name(&self) -> &str {
        self.function.name()
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        // The call number keeps column names unique.
        Ok(format!("{}#{}", self.function.schema_name(args)?, self.written))
    }

    fn signature(&self) -> &Signature {
        self.function.signature()
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        self.function.return_type(arg_types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        self.function.return_field_from_args(args)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.function.invoke_with_args(args)
    }

    fn coerce_types(&self, arg_types: &[DataType]) -> Result<Vec<DataType>> {
        self.function.coerce_types(arg_types)
    }
}
