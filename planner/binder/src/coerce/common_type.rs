//! Finds common types for comparison operands, CASE results, array elements, join keys and VALUES.
//!
//! The operands are cast before DataFusion sees them, wherever its choice would differ:
//!
//! - DECIMAL with DOUBLE is DOUBLE, as in Flink. DataFusion chooses a decimal with 15 fractional
//!   digits, which loses small values and rejects large ones.
//!   See <https://github.com/apache/datafusion/issues/14272>.
//! - DATE with TIMESTAMP takes the precision of the TIMESTAMP. DataFusion chooses nanoseconds,
//!   whose range ends in 2262.
//! - TIMESTAMP with TIMESTAMP_LTZ is TIMESTAMP_LTZ, as in Flink and PostgreSQL.
//! - The fields of ROWs match by position, as in SQL, and take the names of the first ROW.
//!   DataFusion matches them by name.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, TimeUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::expr::{InSubquery, SetComparison};
use datafusion::logical_expr::type_coercion::binary::comparison_coercion;
use datafusion::logical_expr::type_coercion::other::get_coerce_type_for_case_expression;
use datafusion::logical_expr::{
    BinaryExpr, Cast, Expr, ExprSchemable, Join, LogicalPlan, LogicalPlanBuilder, Operator,
    Projection, Subquery, Values,
};
use rainstorm_core::time::{instant_type, is_instant};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::{Registry, renamed};

use super::row_casts::cast_by_position;
use super::time_zones::converts_instants;
use crate::check::types::same_shape;
use crate::inspect::comparison::compared;
use crate::inspect::free_name;

/// Returns the type for each of several operands, or `None` if DataFusion's coercion is right.
pub(crate) fn unified_types(types: &[DataType]) -> Option<Vec<DataType>> {
    let has = |is: fn(&DataType) -> bool| types.iter().any(is);
    let has_doubles = has(DataType::is_floating) && has(DataType::is_decimal);
    let times = types.iter().filter(|data_type| matches!(data_type, DataType::Timestamp(..)));
    // Units are ordered from seconds to nanoseconds.
    let finest = times.max_by_key(|data_type| match data_type {
        DataType::Timestamp(unit, _) => Some(*unit),
        _ => None,
    });
    let instant = match finest {
        Some(DataType::Timestamp(unit, _)) if has(is_instant) => Some(instant_type(*unit)),
        _ => None,
    };
    let finest = instant.as_ref().or(finest);
    let nested = types.iter().find(|data_type| data_type.is_nested());
    let agreed = types.iter().map(|own| match (own, finest, nested) {
        (own, ..) if own.is_decimal() && has_doubles => DataType::Float64,
        (DataType::Date32, Some(time), _) => time.clone(),
        (DataType::Timestamp(..), Some(time), _) if is_instant(time) && !is_instant(own) => {
            time.clone()
        }
        (own, _, Some(first)) if same_shape(own, first) => renamed(own, first),
        (own, ..) => own.clone(),
    });
    let agreed: Vec<DataType> = agreed.collect();
    (agreed != types).then_some(agreed)
}

/// Returns the types for the operands of a comparison. Decimals whose common type would exceed the
/// precision of DECIMAL are compared with up to 76 digits, which every operand fits.
fn comparison_types(types: &[DataType]) -> Option<Vec<DataType>> {
    let exact = || {
        let numbers = types.iter().filter(|data_type| !data_type.is_null());
        let digits = numbers.map(digits).collect::<Option<Vec<_>>>()?;
        let whole = digits.iter().map(|(whole, _)| *whole).max()?;
        let scale = digits.iter().map(|(_, scale)| *scale).max()?;
        (whole + scale > DECIMAL128_MAX_PRECISION)
            .then(|| vec![DataType::Decimal256(whole + scale, scale as i8); types.len()])
    };
    let has_decimals = types.iter().any(DataType::is_decimal);
    has_decimals.then(exact).flatten().or_else(|| unified_types(types))
}

/// Returns the common type for the results of a CASE. Before coercion a CASE has the type of its
/// first result, which subqueries would wrongly assume for their outer references.
fn case_result_types(types: &[DataType]) -> Option<Vec<DataType>> {
    let agreed = unified_types(types);
    let now = agreed.as_deref().unwrap_or(types);
    let common = match now.split_last() {
        Some((last, others)) if others.iter().any(|other| other != last) => {
            get_coerce_type_for_case_expression(others, Some(last))
        }
        _ => None,
    };
    common.map(|common| vec![common; types.len()]).or(agreed)
}

/// Returns the number of digits before and after the decimal point of an integer or decimal type.
pub(crate) fn digits(data_type: &DataType) -> Option<(u8, u8)> {
    match data_type {
        DataType::Decimal128(precision, scale) => {
            let scale = u8::try_from(*scale).ok()?;
            Some((precision.checked_sub(scale)?, scale))
        }
        DataType::Int8 | DataType::UInt8 => Some((3, 0)),
        DataType::Int16 | DataType::UInt16 => Some((5, 0)),
        DataType::Int32 | DataType::UInt32 => Some((10, 0)),
        DataType::Int64 => Some((19, 0)),
        DataType::UInt64 => Some((20, 0)),
        _ => None,
    }
}

/// Unifies the types of each pair of join keys, and of each column of VALUES.
///
/// # Errors
/// If the plan is invalid.
pub fn unify_key_and_values_types(
    plan: LogicalPlan,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Values(values) => unify_values(values, functions),
        LogicalPlan::Join(join) => unify_join_keys(join, functions),
        other => Ok(Transformed::no(other)),
    }
}

/// Unifies the types of the operands of an expression that need a common type.
///
/// # Errors
/// If the target type has no scalar representation.
pub fn unify_operand_types(
    mut expr: Expr,
    schema: &DFSchema,
    functions: &Registry,
) -> Result<Transformed<Expr>> {
    let mut changed = parse_timestamp_literals(compared(&mut expr), schema);
    each_group(&mut expr, |group, common| {
        changed |= unify(group, common, schema, functions)?;
        Ok(())
    })?;
    if let Expr::InSubquery(InSubquery { expr, subquery, .. })
    | Expr::SetComparison(SetComparison { expr, subquery, .. }) = &mut expr
    {
        changed |= unify_with_subquery(expr, subquery, schema, functions)?;
    }
    Ok(Transformed::new_transformed(expr, changed))
}

/// Chooses the types for a group of operands.
pub(super) type Common = fn(&[DataType]) -> Option<Vec<DataType>>;

/// Visits each group of operands that needs a common type.
fn each_group(
    expr: &mut Expr,
    mut visit: impl FnMut(Vec<&mut Expr>, Common) -> Result<()>,
) -> Result<()> {
    visit(compared(expr), comparison_types)?;
    match expr {
        Expr::Case(case) => {
            let thens = case.when_then_expr.iter_mut().map(|(_, then)| then.as_mut());
            visit(thens.chain(case.else_expr.as_deref_mut()).collect(), case_result_types)
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Minus, right }) => {
            visit(vec![left, right], unified_types)
        }
        _ => Ok(()),
    }
}

/// Converts string literals that are compared with a timestamp to timestamps. Returns whether there
/// were any. DataFusion would cast both to nanoseconds, whose range ends in 2262.
fn parse_timestamp_literals(mut parts: Vec<&mut Expr>, schema: &DFSchema) -> bool {
    let time = parts.iter().find_map(|part| match part.get_type(schema) {
        Ok(time @ DataType::Timestamp(..)) => Some(time),
        _ => None,
    });
    let Some(time) = time else { return false };
    let as_time = |part: &Expr| {
        let Expr::Literal(value, _) = part else { return None };
        let text = value.try_as_str()??;
        let digits = text.rsplit_once('.').map_or(0, |(_, fraction)| fraction.trim().len());
        // DataFusion reports invalid literals when it parses them.
        let micros = value.cast_to(&DataType::Timestamp(TimeUnit::Microsecond, None)).ok()?;
        let own = micros.cast_to(&time).ok()?;
        let is_whole = own.cast_to(&micros.data_type()).is_ok_and(|back| back == micros);
        (digits <= 6).then_some(if is_whole { own } else { micros })
    };
    let mut changed = false;
    for part in &mut parts {
        if let Some(value) = as_time(part) {
            **part = match value.data_type() {
                // The instant depends on the session's zone, which a later rule adds to the cast.
                DataType::Timestamp(unit, _) if is_instant(&time) => {
                    let text = Box::new(std::mem::take(*part));
                    Expr::Cast(Cast::new(text, instant_type(unit)))
                }
                _ => Expr::Literal(value, None),
            };
            changed = true;
        }
    }
    changed
}

/// Casts a group of operands to their common type. Returns whether any changed.
pub(super) fn unify(
    group: Vec<&mut Expr>,
    common: Common,
    schema: &DFSchema,
    functions: &Registry,
) -> Result<bool> {
    let types = group.iter().map(|expr| expr.get_type(schema)).collect::<Result<Vec<_>>>();
    // A type error is reported by a later check.
    let Ok(types) = types else { return Ok(false) };
    let Some(agreed) = common(&types) else { return Ok(false) };
    for ((expr, from), to) in group.into_iter().zip(&types).zip(&agreed) {
        *expr = converted(std::mem::take(expr), from, to, functions)?;
    }
    Ok(true)
}

/// Casts an expression, unless it already has the type.
///
/// # Errors
/// If the target type has no scalar representation.
pub(crate) fn converted(
    expr: Expr,
    from: &DataType,
    to: &DataType,
    functions: &Registry,
) -> Result<Expr> {
    if from == to {
        return Ok(expr);
    }
    if let Expr::Literal(value, metadata) = &expr
        && !to.is_nested()
        && !converts_instants(from, to)
        && let Ok(value) = value.cast_to(to)
    {
        return Ok(Expr::Literal(value, metadata.clone()));
    }
    cast_by_position(expr, from, to, functions)
}

/// Casts an operand and the column of its subquery to their common type. Returns whether either
/// changed.
fn unify_with_subquery(
    value: &mut Expr,
    query: &mut Subquery,
    schema: &DFSchema,
    functions: &Registry,
) -> Result<bool> {
    let Ok(own) = value.get_type(schema) else { return Ok(false) };
    let types = [own, query.subquery.schema().field(0).data_type().clone()];
    let mut agreed = comparison_types(&types).unwrap_or_else(|| types.to_vec());
    // DataFusion adds the other casts, and rejects types that are not comparable.
    if agreed.iter().all(DataType::is_numeric)
        && let Some(common) = comparison_coercion(&agreed[0], &agreed[1])
    {
        agreed = vec![common; 2];
    }
    if agreed == types {
        return Ok(false);
    }
    *value = converted(std::mem::take(value), &types[0], &agreed[0], functions)?;
    if types[1] != agreed[1] {
        let convert = |column| converted(column, &types[1], &agreed[1], functions);
        *query = query.with_plan(Arc::new(with_column(&query.subquery, convert)?));
    }
    Ok(true)
}

/// Changes the single column of a subquery in the projection that computes it, because another
/// projection on top would block decorrelation. The column gets a new name, since correlated
/// predicates may need the original.
fn with_column(
    query: &Arc<LogicalPlan>,
    change: impl FnOnce(Expr) -> Result<Expr>,
) -> Result<LogicalPlan> {
    let (column, input) = match query.as_ref() {
        LogicalPlan::Projection(Projection { expr, input, .. }) if expr.len() == 1 => {
            (expr[0].clone().unalias(), input)
        }
        _ => (Expr::from(query.schema().qualified_field(0)), query),
    };
    // Decorrelation later adds the columns of correlated predicates to this projection.
    let is_correlated = |name: &str| {
        let reads = |it: &Expr| {
            it.contains_outer() && it.column_refs().iter().any(|column| column.name == name)
        };
        input.exists(|node| Ok(node.expressions().iter().any(reads))).unwrap_or(true)
    };
    let column = change(column)?.alias(free_name("value".to_owned(), is_correlated));
    Projection::try_new(vec![column], Arc::clone(input)).map(LogicalPlan::Projection)
}

fn unify_join_keys(mut join: Join, functions: &Registry) -> Result<Transformed<LogicalPlan>> {
    let mut changed = false;
    for (left, right) in &mut join.on {
        let types = [left.get_type(join.left.schema())?, right.get_type(join.right.schema())?];
        if let Some(agreed) = comparison_types(&types) {
            *left = converted(std::mem::take(left), &types[0], &agreed[0], functions)?;
            *right = converted(std::mem::take(right), &types[1], &agreed[1], functions)?;
            changed = true;
        }
    }
    Ok(Transformed::new_transformed(LogicalPlan::Join(join), changed))
}

/// Removes the casts that DataFusion added to a column of VALUES, unless they are to the common
/// type.
fn unify_values(values: Values, functions: &Registry) -> Result<Transformed<LogicalPlan>> {
    let empty = DFSchema::empty();
    let mut rows = values.values.clone();
    let mut changed = false;
    for (index, field) in values.schema.fields().iter().enumerate() {
        let written = |expr: &Expr| match expr {
            Expr::Cast(cast) if cast.field.data_type() == field.data_type() => (*cast.expr).clone(),
            // A NULL of the column's type may have been written without a type.
            Expr::Literal(value, metadata) if value.is_null() => {
                Expr::Literal(ScalarValue::Null, metadata.clone())
            }
            expr => expr.clone(),
        };
        let mut column: Vec<Expr> = values.values.iter().map(|row| written(&row[index])).collect();
        if unify(column.iter_mut().collect(), unified_types, &empty, functions)? {
            changed = true;
            for (row, expr) in rows.iter_mut().zip(column) {
                row[index] = expr;
            }
        }
    }
    if changed {
        LogicalPlanBuilder::values(rows)?.build().map(Transformed::yes)
    } else {
        Ok(Transformed::no(LogicalPlan::Values(values)))
    }
}
