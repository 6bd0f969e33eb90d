//! Names the time zone in casts between an instant and local time.
//!
//! ```text
//! CAST(instant AS DATE)    =>    cast_in_zone(instant, NULL::DATE, 'Europe/Berlin')
//! ```

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, TryCast, lit};
use rainstorm_core::semantics::Semantics;
use rainstorm_core::time::{Zone, is_instant, without_instants};
use rainstorm_functions::{
    CAST_IN_ZONE, Registry, TO_COARSER, TRY_CAST_IN_ZONE, at_time_zone, sql_name,
};

/// Rewrites a cast whose result depends on the zone.
pub(super) fn rewrite(
    expr: Expr,
    schema: &DFSchema,
    semantics: Semantics,
    functions: &Registry,
) -> Result<Transformed<Expr>> {
    let (zone, is_try) = (semantics.zone, matches!(expr, Expr::TryCast(_)));
    let Some((value, to)) = operand_and_type(&expr) else { return Ok(Transformed::no(expr)) };
    let Ok(from) = value.get_type(schema) else { return Ok(Transformed::no(expr)) };
    if !converts_instants(&from, &to) {
        return Ok(Transformed::no(expr));
    }
    if to.is_string() {
        // The string is that of the local time, which other rules format.
        let local = without_instants(&from);
        if local == from {
            return Ok(Transformed::no(expr));
        }
        let local = if is_instant(&from) {
            at_time_zone(value.clone(), zone)
        } else {
            cast_in_zone(value.clone(), &local, zone, functions)?
        };
        return Ok(Transformed::yes(cast(local, to, is_try)));
    }
    if semantics.is_flink() && from.is_string() && is_instant(&to) {
        // Flink's cast to TIMESTAMP accepts more forms of local time, but no offset.
        let standard = call(TRY_CAST_IN_ZONE, value.clone(), &to, zone, functions)?;
        let local = cast(value.clone(), without_instants(&to), is_try);
        let forms = vec![standard, cast_in_zone(local, &to, zone, functions)?];
        return Ok(Transformed::yes(functions.udf("coalesce")?.call(forms)));
    }
    let zone = match &to {
        DataType::Timestamp(_, Some(own)) if !is_instant(&to) => own.parse().unwrap_or(zone),
        // Arrow's cast is right, and the optimizer can move it from a column to a constant.
        _ if zone == Zone::UTC && !to.is_nested() => return Ok(Transformed::no(expr)),
        _ => zone,
    };
    let function = if is_try { TRY_CAST_IN_ZONE } else { CAST_IN_ZONE };
    call(function, value.clone(), &to, zone, functions).map(Transformed::yes)
}

/// Passes local times to `ARRAY_TO_STRING`, which formats the elements without a cast.
pub(super) fn localize_joined_arrays(
    mut expr: Expr,
    schema: &DFSchema,
    zone: Zone,
    functions: &Registry,
) -> Result<Transformed<Expr>> {
    if let Expr::ScalarFunction(call) = &mut expr
        && matches!(sql_name(call.func.name()), "array_to_string" | "array_join")
        && let Some(array) = call.args.first_mut()
        && let Ok(from) = array.get_type(schema)
        && without_instants(&from) != from
    {
        *array = cast_in_zone(std::mem::take(array), &without_instants(&from), zone, functions)?;
        return Ok(Transformed::yes(expr));
    }
    Ok(Transformed::no(expr))
}

fn cast(value: Expr, to: DataType, is_try: bool) -> Expr {
    let value = Box::new(value);
    if is_try { Expr::TryCast(TryCast::new(value, to)) } else { Expr::Cast(Cast::new(value, to)) }
}

fn operand_and_type(expr: &Expr) -> Option<(&Expr, DataType)> {
    match expr {
        Expr::Cast(Cast { expr, field }) | Expr::TryCast(TryCast { expr, field }) => {
            Some((expr, field.data_type().clone()))
        }
        Expr::ScalarFunction(call) if call.name() == TO_COARSER => match call.args.as_slice() {
            [value, Expr::Literal(null, _)] => Some((value, null.data_type())),
            _ => None,
        },
        _ => None,
    }
}

/// Returns whether a cast converts an instant to local time or back, possibly a nested one.
pub fn converts_instants(from: &DataType, to: &DataType) -> bool {
    use DataType::{List, Map, Struct, Timestamp};
    match (from, to) {
        (Struct(from), Struct(to)) => from
            .iter()
            .zip(to)
            .any(|(from, to)| converts_instants(from.data_type(), to.data_type())),
        (List(from), List(to)) | (Map(from, _), Map(to, _)) => {
            converts_instants(from.data_type(), to.data_type())
        }
        (Timestamp(_, Some(_)), Timestamp(_, Some(_))) => false,
        (Timestamp(_, Some(_)), other) | (other, Timestamp(_, Some(_))) => {
            other.is_temporal() || other.is_string()
        }
        (from, to) => to.is_string() && without_instants(from) != *from,
    }
}

/// Casts a value, with local time in `zone`. No rule changes the zone of the result.
///
/// # Errors
/// If the target type has no scalar representation.
pub fn cast_in_zone(value: Expr, to: &DataType, zone: Zone, functions: &Registry) -> Result<Expr> {
    call(CAST_IN_ZONE, value, to, zone, functions)
}

fn call(name: &str, value: Expr, to: &DataType, zone: Zone, functions: &Registry) -> Result<Expr> {
    let null = Expr::Literal(ScalarValue::try_from(to)?, None);
    Ok(functions.udf(name)?.call(vec![value, null, lit(zone.to_string())]))
}
