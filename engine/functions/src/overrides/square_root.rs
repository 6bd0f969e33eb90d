//! SQRT of negative numbers.
//!
//! DataFusion fails. Rainstorm returns NaN, as LN and POWER do, so that one row does not stop a
//! stream.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array};
use arrow::datatypes::{DataType, Float64Type};
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};

use crate::udf::SimpleUdf;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let number = DataType::Float64;
    vec![SimpleUdf::new("sqrt", &[&[number]], |_| DataType::Float64, square_roots).udf()]
}

fn square_roots(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let numbers = args.args[0].to_array(args.number_rows)?;
    let roots: Float64Array = numbers.as_primitive::<Float64Type>().unary(f64::sqrt);
    Ok(Arc::new(roots))
}
