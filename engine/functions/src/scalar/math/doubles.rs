//! E, and Flink's logarithms and powers, which are always computed on doubles.

use std::f64::consts::{E, LN_2};
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array};
use arrow::compute::binary;
use arrow::datatypes::{DataType, Float64Type};
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};

use crate::udf::SimpleUdf;

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let (one, two) = (&[DataType::Float64], &[DataType::Float64, DataType::Float64]);
    let double = |_: &[DataType]| DataType::Float64;
    vec![
        SimpleUdf::strict("e", &[&[]], double, e).udf(),
        SimpleUdf::new("flink_log", &[one, two], double, log).udf(),
        SimpleUdf::new("flink_log2", &[one], double, |args| of_one(args, |x| x.ln() / LN_2)).udf(),
        SimpleUdf::new("flink_power", &[two], double, |args| of_two(args, power)).udf(),
    ]
}

#[expect(clippy::unnecessary_wraps, reason = "the signature of a function's body")]
fn e(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    Ok(Arc::new(Float64Array::from_value(E, args.number_rows)))
}

fn log(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    match args.args.len() {
        1 => of_one(args, f64::ln),
        _ => of_two(args, |base, number| number.ln() / base.ln()),
    }
}

/// Unlike C, Java has no exceptions for a base of 1.
fn power(base: f64, exponent: f64) -> f64 {
    let is_undefined = !exponent.is_finite() && base.abs().total_cmp(&1.0).is_eq();
    if is_undefined { f64::NAN } else { base.powf(exponent) }
}

fn of_one(args: &ScalarFunctionArgs, compute: fn(f64) -> f64) -> Result<ArrayRef> {
    let numbers = args.args[0].to_array(args.number_rows)?;
    Ok(Arc::new(numbers.as_primitive::<Float64Type>().unary::<_, Float64Type>(compute)))
}

fn of_two(args: &ScalarFunctionArgs, compute: fn(f64, f64) -> f64) -> Result<ArrayRef> {
    let (left, right) =
        (args.args[0].to_array(args.number_rows)?, args.args[1].to_array(args.number_rows)?);
    let (left, right) = (left.as_primitive::<Float64Type>(), right.as_primitive::<Float64Type>());
    let results: Float64Array = binary(left, right, compute)?;
    Ok(Arc::new(results))
}
