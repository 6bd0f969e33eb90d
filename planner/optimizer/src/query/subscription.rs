//! Binds the expressions of SUBSCRIBE and AS OF.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use rainstorm_binder::bind::bind_expression;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::resolve::resolve_expression;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::batch::record_batch;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::settings::parse_position;
use sqlparser::ast::{self, Spanned as _};

use crate::analyzer::analyze_expression;
use crate::diagnose::from_datafusion;
use crate::lower::physical;
use crate::rewrite::{Simplify, simplified};
use crate::steps::{RowFilter, WantedKeys};

fn bind(
    context: QueryContext<'_>,
    expr: &ast::Expr,
    schema: &SchemaRef,
) -> Result<(Expr, DataType), SqlErrors> {
    let resolved = resolve_expression(context, expr, schema)?;
    let bound = || {
        let schema = DFSchema::try_from(Arc::clone(schema))?;
        analyze_expression(bind_expression(context, &resolved, &schema)?, schema, context)
    };
    let (bound, field) = bound().map_err(|error| from_datafusion(&error, expr.span()))?;
    Ok((bound.unalias(), field.data_type().clone()))
}

/// Binds the WHERE of a SUBSCRIBE.
///
/// # Errors
/// If it is not a condition that depends on one row alone.
pub fn bind_row_filter(
    context: QueryContext<'_>,
    table: &TableDefinition,
    filter: &ast::Expr,
) -> Result<RowFilter, SqlErrors> {
    let nullable = table.physical_columns().map(|column| column.field().with_nullable(true));
    let schema = Arc::new(Schema::new(nullable.collect::<Vec<_>>()));
    let (condition, data_type) = bind(context, filter, &schema)?;
    if !matches!(data_type, DataType::Boolean | DataType::Null) {
        let message = "the WHERE of a SUBSCRIBE must be a condition";
        return Err(SqlError::at(SqlErrorCode::Type, filter.span(), message).into());
    }
    if condition.is_volatile() {
        let message =
            "a function whose result varies, such as NOW(), is not supported in SUBSCRIBE";
        let error = unsupported(filter.span(), message);
        return Err(error.with_help("put the condition into a materialized view").into());
    }
    let lower = || {
        let read = condition.column_refs();
        let read =
            schema.fields().iter().filter(|field| read.iter().any(|it| it.name == *field.name()));
        let columns = Arc::new(Schema::new(read.cloned().collect::<Vec<_>>()));
        let schema = DFSchema::try_from(Arc::clone(&columns))?;
        let condition =
            simplified(condition.clone(), &schema, Simplify::of(&context.session.settings))?;
        let keys = split_conjunction(&condition).into_iter().find_map(compared_values);
        let keys = keys.map(|(key, values)| {
            Ok::<_, datafusion::error::DataFusionError>(WantedKeys {
                key: physical(key, &schema)?,
                column: key.try_as_col().map(|column| table.id_of(&column.name).to_owned()),
                values,
            })
        });
        let keys = keys.transpose()?;
        let columns = Arc::new(Schema::new(table.stored_fields(columns.fields())));
        Ok(RowFilter { condition: physical(&condition.is_true(), &schema)?, columns, keys })
    };
    lower().map_err(|error| from_datafusion(&error, filter.span()))
}

/// Returns `key` and the values of a condition that holds only if `key` is one of these constants.
fn compared_values(condition: &Expr) -> Option<(&Expr, ArrayRef)> {
    fn collect<'a>(condition: &'a Expr, pairs: &mut Vec<(&'a Expr, &'a Expr)>) -> Option<()> {
        match condition {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
                pairs.push((left, right));
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
                collect(left, pairs).and(collect(right, pairs))?;
            }
            Expr::InList(it) if !it.negated => {
                pairs.extend(it.list.iter().map(|value| (&*it.expr, value)));
            }
            _ => return None,
        }
        Some(())
    }

    let mut pairs = Vec::new();
    collect(condition, &mut pairs)?;
    let key = pairs.first()?.0;
    let values =
        pairs.iter().map(|(own, value)| value.as_literal().filter(|_| *own == key).cloned());
    let values = ScalarValue::iter_to_array(values.collect::<Option<Vec<_>>>()?).ok()?;
    // Equal values of other types may differ in their bytes.
    let is_exact = |it: &DataType| {
        it.is_string()
            || it.is_integer()
            || matches!(
                it,
                DataType::Boolean
                    | DataType::Date32
                    | DataType::Decimal128(..)
                    | DataType::Timestamp(..)
            )
    };
    is_exact(values.data_type()).then_some((key, values))
}

/// Evaluates the expression of an AS OF: a timestamp of the timeline, a time, or the position of a
/// subscriber. Also returns the origin of a position.
///
/// # Errors
/// If it is none of these.
pub fn timestamp_of(
    context: QueryContext<'_>,
    at: &ast::Expr,
) -> Result<(Timestamp, Option<String>), SqlErrors> {
    let schema = Arc::new(Schema::new(Vec::<Field>::new()));
    let (mut expr, data_type) = bind(context, at, &schema)?;
    if matches!(data_type, DataType::Timestamp(_, None)) {
        // The time is local.
        let sql = format!("CAST({at} AS TIMESTAMP_LTZ(6))");
        expr =
            bind(context, &rainstorm_binder::resolve::parse_constraint(&sql, false)?, &schema)?.0;
    }
    let evaluate = || -> Result<ScalarValue> {
        let row = record_batch(Arc::clone(&schema), Vec::new(), 1)?;
        let value = physical(&expr, &DFSchema::empty())?.evaluate(&row)?.into_array(1)?;
        ScalarValue::try_from_array(&value, 0)
    };
    let value = evaluate().map_err(|error| from_datafusion(&error, at.span()))?;
    if let Some(position) = value.try_as_str().flatten().and_then(parse_position) {
        return Ok(position);
    }
    let micros = match value.data_type() {
        DataType::Timestamp(_, zone) => {
            value.cast_to(&DataType::Timestamp(TimeUnit::Microsecond, zone)).ok()
        }
        other => (other.is_integer() || other.is_string()).then_some(value),
    };
    let micros = micros.and_then(|micros| micros.cast_to(&DataType::Int64).ok());
    let Some(ScalarValue::Int64(Some(micros @ 0..))) = micros else {
        let message = "AS OF needs a timestamp of a subscription or a write, or a TIMESTAMP";
        return Err(SqlError::at(SqlErrorCode::Type, at.span(), message).into());
    };
    Ok((Timestamp(micros as u64), None))
}
