//! Widens the arguments of functions whose results have wider types in the Flink dialect.

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, ExprSchemable, cast};
use rainstorm_core::semantics::Semantics;
use rainstorm_functions::aggregate_name;

use crate::normalize::composite_calls::SUMMED_PRECISION;

/// Functions that DataFusion computes as FLOAT if their arguments are, and Flink always as DOUBLE.
const OF_DOUBLES: &[&str] = &[
    "acos", "asin", "atan", "atan2", "cos", "cosh", "cot", "degrees", "exp", "ln", "log10",
    "radians", "sin", "sinh", "tan", "tanh",
];

/// Casts the FLOAT arguments of mathematical functions to DOUBLE, and the decimal argument of SUM
/// so that the sum has 38 digits.
pub fn widen_flink_arguments(
    mut expr: Expr,
    schema: &DFSchema,
    semantics: Semantics,
) -> Transformed<Expr> {
    let (args, is_summed) = match &mut expr {
        _ if !semantics.is_flink() => return Transformed::no(expr),
        Expr::ScalarFunction(call) if OF_DOUBLES.contains(&call.name()) => (&mut call.args, false),
        Expr::AggregateFunction(call) if aggregate_name(call.func.name()) == "sum" => {
            (&mut call.params.args, true)
        }
        Expr::WindowFunction(call) if aggregate_name(call.fun.name()) == "sum" => {
            (&mut call.params.args, true)
        }
        _ => return Transformed::no(expr),
    };
    let mut changed = false;
    for argument in args {
        let wider = match argument.get_type(schema) {
            Ok(DataType::Float32) if !is_summed => DataType::Float64,
            Ok(DataType::Decimal128(..SUMMED_PRECISION, scale)) if is_summed => {
                DataType::Decimal128(SUMMED_PRECISION, scale)
            }
            _ => continue,
        };
        *argument = cast(std::mem::take(argument), wider);
        changed = true;
    }
    Transformed::new_transformed(expr, changed)
}
