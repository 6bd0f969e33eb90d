//! `change_weight`, which converts the row kind of a changelog record to a weight.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::batch::RowKind;
pub use rainstorm_core::wording::function_names::CHANGE_WEIGHT;

use crate::udf::SimpleUdf;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        SimpleUdf::new(CHANGE_WEIGHT, &[&[DataType::Utf8View]], |_| DataType::Int64, weights).udf(),
    ]
}

fn weights(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let weight = |kind| Ok(if RowKind::of(kind)?.adds() { 1_i64 } else { -1 });
    let kinds = args.args[0].to_array(args.number_rows)?;
    Ok(Arc::new(kinds.as_string_view().iter().map(weight).collect::<Result<Int64Array>>()?))
}
