//! The JSON functions, with Flink's meaning. A document is a STRING.
//!
//! The planner rewrites their clauses to arguments; [`rainstorm_core::wording::json`] lists the forms.

mod construct;
mod encode;
mod lookup;
mod query;
mod shared_scan;
mod value;

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};

use crate::udf::Strings;

const TEXT: DataType = DataType::Utf8View;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    [value::functions(), query::functions(), construct::functions()].concat()
}

/// Returns the words of a clause, or `default` if the call has no clauses.
fn clause<'a>(args: &'a ScalarFunctionArgs, index: usize, default: &'a str) -> Result<&'a str> {
    match args.args.get(index).map(Strings::of).transpose()? {
        None => Ok(default),
        Some(Strings::Scalar(Some(words))) => Ok(words),
        Some(_) => exec_err!("a clause of a JSON function must be a literal"),
    }
}

/// Returns the type that a string argument is coerced to, or `None` if it is not a string.
fn as_text(found: &DataType) -> Option<DataType> {
    (found.is_string() || found.is_null()).then_some(TEXT)
}
