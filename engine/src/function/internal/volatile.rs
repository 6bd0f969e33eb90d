//! Calls of RANDOM, UUID and the like: each has values of its own.
//!
//! Plans and graphs compute once what is written twice, and find it by comparing expressions,
//! DataFusion's SQL planner first of all where it gathers aggregates. So that two calls are never
//! equal, each gets a number as it is bound.

use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::datatypes::{DataType, FieldRef};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use crate::function::is_current_time;

/// Numbers are never used twice in a process, so that several queries of one job differ too.
static NEXT: AtomicU64 = AtomicU64::new(0);

/// Tells whether each call of a function has values of its own. Those of the current time have one per row.
#[must_use]
pub fn is_non_deterministic(function: &ScalarUDF) -> bool {
    function.signature().volatility == Volatility::Volatile && !is_current_time(function.name())
}

/// Returns a function as one call of a text has it.
pub fn with_new_call_number(function: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    if !is_non_deterministic(&function) {
        return function;
    }
    numbered(function, NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Makes another call of one, for a query that is used once more. Its columns keep their names.
pub fn renumbered(call: &ScalarUDF) -> Option<Arc<ScalarUDF>> {
    let NumberedCall { function, written, .. } = call.inner().downcast_ref::<NumberedCall>()?;
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let again = NumberedCall { function: Arc::clone(function), number, written: *written };
    Some(Arc::new(ScalarUDF::from(again)))
}

/// Gives a function the number of a call, as one that was shipped has it.
pub fn numbered(function: Arc<ScalarUDF>, number: u64) -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(NumberedCall { function, number, written: number }))
}

/// Returns the number of the call that a function belongs to.
pub fn call_number(function: &ScalarUDF) -> Option<u64> {
    function.inner().downcast_ref::<NumberedCall>().map(|call| call.number)
}

/// A function as one call has it.
#[derive(Debug)]
struct NumberedCall {
    function: Arc<ScalarUDF>,
    number: u64,
    /// The number of the call as it was written, which its column is called by.
    written: u64,
}

impl PartialEq for NumberedCall {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl Eq for NumberedCall {}

impl Hash for NumberedCall {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.number.hash(state);
    }
}

impl ScalarUDFImpl for NumberedCall {
    fn name(&self) -> &str {
        self.function.name()
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        // Two columns of one name would be one too many.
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
