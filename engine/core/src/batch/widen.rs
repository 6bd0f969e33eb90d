//! Casts integers to a decimal type that holds all of them, as the sums of the dialect `postgres` do.
//!
//! Arrow's cast multiplies and checks each value, which costs more than the sum itself.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, Decimal128Array, RecordBatch};
use arrow::datatypes::{DataType, Int32Type, Int64Type};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{CastExpr, Column};

/// Evaluates an expression if it is such a cast of a column.
pub(crate) fn widened(expr: &Arc<dyn PhysicalExpr>, rows: &RecordBatch) -> Option<ArrayRef> {
    let cast = expr.downcast_ref::<CastExpr>()?;
    let DataType::Decimal128(precision, 0) = cast.cast_type() else { return None };
    let values = rows.columns().get(cast.expr().downcast_ref::<Column>()?.index())?;
    let wide: Decimal128Array = match (values.data_type(), precision) {
        (DataType::Int32, 10..) => values.as_primitive::<Int32Type>().unary(i128::from),
        (DataType::Int64, 19..) => values.as_primitive::<Int64Type>().unary(i128::from),
        _ => return None,
    };
    Some(Arc::new(wide.with_data_type(cast.cast_type().clone())))
}

#[cfg(test)]
mod tests {
    use arrow::array::Int64Array;

    use super::*;

    #[test]
    fn only_a_cast_that_cannot_fail_is_taken_and_it_equals_arrows() {
        let values: ArrayRef =
            Arc::new(Int64Array::from(vec![Some(i64::MIN), None, Some(i64::MAX)]));
        let rows = RecordBatch::try_from_iter([("n", values)]).unwrap();
        let cast = |precision, scale| -> Arc<dyn PhysicalExpr> {
            let column = Arc::new(Column::new("n", 0));
            Arc::new(CastExpr::new(column, DataType::Decimal128(precision, scale), None))
        };
        let expected = cast(19, 0).evaluate(&rows).unwrap().into_array(3).unwrap();
        assert_eq!(widened(&cast(19, 0), &rows), Some(expected));
        assert_eq!([widened(&cast(18, 0), &rows), widened(&cast(30, 2), &rows)], [None, None]);
    }
}
