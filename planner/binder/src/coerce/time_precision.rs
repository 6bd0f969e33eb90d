//! Makes casts to a lower time precision round down, and keeps comparisons of times exact.
//!
//! Arrow truncates towards zero, which rounds up before 1970. DataFusion compares a millisecond
//! column with a microsecond literal by truncating the literal, so `ts < '….000500'` would wrongly
//! exclude the millisecond just below it.
//! See <https://github.com/apache/datafusion/issues/22142>.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, ScalarUDF, TryCast};
use rainstorm_functions::loses_time_precision;

use crate::check::constants::constant_value;
use crate::inspect::comparison::compared;

/// Replaces casts that lower the precision, and casts that DataFusion would move to the other side
/// of a comparison, with a function that rounds down.
pub fn floor_time_casts(
    mut expr: Expr,
    schema: &DFSchema,
    function: &Arc<ScalarUDF>,
) -> Transformed<Expr> {
    if let Expr::Cast(Cast { expr: inner, field }) | Expr::TryCast(TryCast { expr: inner, field }) =
        &expr
        && inner.get_type(schema).is_ok_and(|from| loses_time_precision(&from, field.data_type()))
        && let Some(call) = called(function, inner, field.data_type())
    {
        return Transformed::yes(call);
    }
    let changed = keep_digits(compared(&mut expr), schema, function);
    Transformed::new_transformed(expr, changed)
}

fn called(function: &Arc<ScalarUDF>, value: &Expr, to: &DataType) -> Option<Expr> {
    let null = Expr::Literal(ScalarValue::try_from(to).ok()?, None);
    Some(function.call(vec![value.clone(), null]))
}

/// Hides casts of times to a higher precision from DataFusion, because a column may still be folded
/// to a constant. A cast stays if all other operands are constants that fit the lower precision.
fn keep_digits(mut parts: Vec<&mut Expr>, schema: &DFSchema, function: &Arc<ScalarUDF>) -> bool {
    let widened: Vec<(usize, DataType)> = parts
        .iter()
        .enumerate()
        .filter_map(|(index, part)| Some((index, time_before_cast(part, schema)?)))
        .collect();
    let loses_nothing = |part: &Expr, to: &DataType| {
        constant_value(part).is_some_and(|value| {
            let back = value.cast_to(to).and_then(|cut| cut.cast_to(&value.data_type()));
            back.is_ok_and(|back| back == value)
        })
    };
    let mut hidden = Vec::new();
    for (index, from) in widened {
        let mut others = parts.iter().enumerate().filter(|(other, _)| *other != index);
        if others.all(|(_, part)| loses_nothing(part, &from)) {
            continue;
        }
        if let Expr::Cast(Cast { expr, field }) = &*parts[index]
            && let Some(call) = called(function, expr, field.data_type())
        {
            hidden.push((index, call));
        }
    }
    let changed = !hidden.is_empty();
    for (index, call) in hidden {
        *parts[index] = call;
    }
    changed
}

/// Returns the original type of a time that is cast to a higher precision.
fn time_before_cast(expr: &Expr, schema: &DFSchema) -> Option<DataType> {
    let Expr::Cast(Cast { expr, field }) = expr else { return None };
    let from = expr.get_type(schema).ok()?;
    loses_time_precision(field.data_type(), &from).then_some(from)
}
