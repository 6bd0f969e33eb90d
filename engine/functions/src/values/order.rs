//! Says by what the values of a type are compared, grouped and sorted.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array, make_comparator};
use arrow::compute::{SortOptions, cast};
use arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::binary::comparison_coercion;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::sql_type::SqlType;

use super::TRIMMED;
use crate::postgres::JSONB_KEY;
use crate::udf::SimpleUdf;

/// `postgres_compare(left, right)` returns -1, 0 or 1 for two arrays. A NULL element is the greatest.
pub const COMPARE: &str = "postgres_compare";

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let takes = |found: &[DataType]| match found {
        [left, right] => comparison_coercion(left, right).map(|common| vec![common; 2]),
        _ => None,
    };
    vec![SimpleUdf::coercing(COMPARE, takes, |_| DataType::Int32, compare).udf()]
}

fn compare(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let left = args.args[0].to_array(args.number_rows)?;
    let right = cast(&args.args[1].to_array(args.number_rows)?, left.data_type())?;
    let order = make_comparator(&left, &right, SortOptions::default().nulls_last())?;
    let of_row = |row| (left.is_valid(row) && right.is_valid(row)).then(|| order(row, row) as i32);
    Ok(Arc::new((0..left.len()).map(of_row).collect::<Int32Array>()))
}

/// Returns the function whose results compare as values of a type do, unless the values themselves do.
/// The order of an enum depends on the catalog, so the planner has it.
pub fn key_function(sql_type: &SqlType) -> Option<&'static str> {
    match sql_type.leaf() {
        SqlType::Jsonb => Some(JSONB_KEY),
        SqlType::Bpchar(None) => Some(TRIMMED),
        _ => None,
    }
}
