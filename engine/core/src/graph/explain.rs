//! Formats lists of columns and expressions for EXPLAIN and for signatures.

use arrow::datatypes::Schema;
use datafusion::physical_expr::PhysicalExprRef;

use crate::wording::expression_sql;

/// Joins items for display.
pub(super) fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

/// Joins items for a signature.
pub(super) fn terse(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(",")
}

pub(super) fn names(columns: &[usize], schema: &Schema) -> impl Iterator<Item = String> {
    columns.iter().map(|column| schema.field(*column).name().clone())
}

pub(super) fn sql(exprs: &[PhysicalExprRef]) -> impl Iterator<Item = String> {
    exprs.iter().map(expression_sql)
}
