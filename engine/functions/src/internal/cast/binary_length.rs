//! The length of a cast to `BINARY(n)` or `VARBINARY(n)`, which only the Flink dialect applies.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryBuilder};
use arrow::datatypes::DataType;
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};

use crate::MAX_LENGTH;
use crate::udf::{Integers, SimpleUdf};

/// `binary_length(bytes, least, most)` truncates bytes, or pads them with zeros.
pub const BINARY_LENGTH: &str = "binary_length";

pub(super) fn function() -> Arc<ScalarUDF> {
    let takes = [DataType::Binary, DataType::Int64, DataType::Int64];
    SimpleUdf::new(BINARY_LENGTH, &[&takes], |_| DataType::Binary, resized).udf()
}

fn resized(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let length =
        |index| Integers::new(args, index).map(|it| it.get(0).unwrap_or(0).max(0) as usize);
    let (least, most) = (length(1)?, length(2)?);
    if least > MAX_LENGTH as usize || least * args.number_rows > i32::MAX as usize / 2 {
        return exec_err!("BINARY({least}) is too long; use VARBINARY");
    }
    let (mut results, mut padded) = (BinaryBuilder::new(), Vec::new());
    for bytes in args.args[0].to_array(args.number_rows)?.as_binary::<i32>() {
        padded.clear();
        padded.extend(bytes.unwrap_or_default().iter().take(most));
        padded.resize(padded.len().max(least), 0);
        results.append_option(bytes.and(Some(&padded)));
    }
    Ok(Arc::new(results.finish()))
}
