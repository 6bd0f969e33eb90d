//! Assignment casts: converts the columns of a query to those of an INSERT's target table.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use arrow::datatypes::{DataType, Schema};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::DataFusionError;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{
    Expr, LogicalPlan, LogicalPlanBuilder, Volatility, cast, ident, lit,
};
use rainstorm_binder::bind::{bind_constant, with_declared_digits};
use rainstorm_binder::check::types::is_ambiguous_cast;
use rainstorm_binder::coerce::conversions::with_float_digits;
use rainstorm_binder::coerce::row_casts::{cast_by_position, rename_fields};
use rainstorm_binder::coerce::time_zones::{cast_in_zone, converts_instants};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::metadata_columns::MetadataColumns as _;
use rainstorm_binder::resolve::{
    default_of, parse_constraint, resolve_expression, written_columns,
};
use rainstorm_catalog::{Column, TableDefinition, TableKind};
use rainstorm_core::condition::Condition;
use rainstorm_core::sql_type::stored_digits;
use rainstorm_core::time::Zone;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::postgres::JSONB_TRIMMED;
use rainstorm_functions::values::Rule;
use rainstorm_functions::{ASSIGN, ASSIGN_V4};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, counted};
use rainstorm_parser::syntax::Insert;
use rainstorm_parser::types::type_sql;
use sqlparser::ast::{Expr as SqlExpr, Ident, Query, Select, SelectItem, SetExpr, Spanned};
use sqlparser::tokenizer::Span;

use super::assignable::{always_fits, assigns, can_cast, fits};
use super::written::SourceExprs;
use crate::analyzer::analyze_expression;
use crate::diagnose::{from_datafusion, from_datafusion_in};
use crate::lower::physical;

/// Matches the columns of a coerced query with the INSERT's target columns by position.
///
/// Numbers are cast to any numeric type, and other values only if nothing can be lost. The
/// remaining columns get their PARTITION value, their DEFAULT or NULL. `prepared` is the query before coercion,
/// which is closer to what the user wrote.
///
/// # Errors
/// `InvalidStatement` if the number of columns is wrong, and `Type` if a type cannot be assigned.
pub(super) fn to_table(
    context: QueryContext<'_>,
    prepared: &LogicalPlan,
    plan: LogicalPlan,
    table: &TableDefinition,
    insert: &Insert,
) -> Result<LogicalPlan, SqlErrors> {
    let span = insert.source.span();
    let names = written_columns(table, insert);
    let columns = plan.schema().columns();
    if columns.len() != names.len() {
        let message = format!(
            "the query has {}, but table '{}' takes {}",
            counted(columns.len(), "column"),
            table.name,
            counted(names.len(), "column"),
        );
        return Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message)
            .with_help(format!("the table's columns are {}", names.join(", ")))
            .into());
    }
    let mut exprs = Vec::with_capacity(names.len());
    for column in table.physical_columns() {
        let given = names.iter().position(|name| *name == column.name);
        let expr = if let Some(index) = given {
            let target = Assigned { table, column, query: &insert.source };
            let text = |row| text_of(&insert.source, row, index, names.len());
            to_column(context, (prepared, &plan), index, &target, &text)?
        } else if let Some((_, value)) =
            insert.partition.iter().find(|(name, _)| name.value == column.name)
        {
            let (value, from) = constant(context, value)?;
            assigned(context, value, &from, column, table)
                .map_err(|error| from_datafusion(&error, span))?
        } else {
            omitted(context, table, column, span)?
        };
        exprs.push(expr.alias(&column.name));
    }
    LogicalPlanBuilder::from(plan)
        .project(exprs)
        .and_then(LogicalPlanBuilder::build)
        .map_err(|error| from_datafusion(&error, span))
}

/// A column that is assigned, and the query that computes its values.
pub(super) struct Assigned<'a> {
    pub(super) table: &'a TableDefinition,
    pub(super) column: &'a Column,
    pub(super) query: &'a Query,
}

/// Casts a column of a query, whose plans are given before and after coercion. `text` returns its
/// expression in a row of VALUES.
///
/// # Errors
/// `Type` if it cannot be assigned.
pub(super) fn to_column<'a>(
    context: QueryContext<'_>,
    (prepared, plan): (&LogicalPlan, &LogicalPlan),
    index: usize,
    &Assigned { table, column, query }: &Assigned<'_>,
    text: &dyn Fn(usize) -> Option<&'a SqlExpr>,
) -> Result<Expr, SqlErrors> {
    let (from, to) = (plan.schema().field(index).data_type(), &column.data_type);
    let misfit = match SourceExprs::of(prepared, index) {
        Some(written) => written
            .first_misfit(to)
            .map_err(|(row, error)| is_none_of_column(&error, column, table, text(row), query))?,
        None => Some(0),
    };
    let goes = fits(from, to) || assigns(from, to);
    if !can_cast(from, to) || (misfit.is_some() && !goes) {
        return Err(
            does_not_fit(from, column, table, text(misfit.unwrap_or(0)), query.span()).into()
        );
    }
    let value = Expr::from(plan.schema().qualified_field(index));
    assigned(context, value, from, column, table).map_err(|it| from_datafusion(&it, query.span()))
}

/// Returns the value of a column that an INSERT leaves out: its DEFAULT, or else NULL.
///
/// # Errors
/// `MissingValue` if it is NOT NULL and has no DEFAULT.
pub(super) fn omitted(
    context: QueryContext<'_>,
    table: &TableDefinition,
    column: &Column,
    span: Span,
) -> Result<Expr, SqlErrors> {
    let place = |error| from_datafusion(&error, span);
    if let Some(default) = default_of(context, table, &column.name)? {
        let (value, from) =
            constant(context, &resolve_expression(context, &default, &Schema::empty())?)?;
        return assigned(context, value, &from, column, table).map_err(place);
    }
    // The leader numbers the rows that have NULL in an identity column.
    if column.nullable || table.constraints.identities.contains_key(&column.name) {
        return Ok(Expr::Literal(ScalarValue::try_from(&column.data_type).map_err(place)?, None));
    }
    let message =
        format!("column '{}' of table '{}' is NOT NULL and gets no value", column.name, table.name);
    Err(SqlError::at(SqlErrorCode::MissingValue, span, message).into())
}

/// Returns the default of a column, if it is the same whenever it is computed.
pub fn constant_default(
    context: QueryContext<'_>,
    table: &TableDefinition,
    column: &str,
) -> Option<ScalarValue> {
    let column = table.physical_columns().find(|own| own.name == column)?;
    let value = omitted(context, table, column, Span::empty()).ok()?;
    let value = rainstorm_binder::check::constants::constant_value(&value)?;
    // The functions of a session are constants once they are bound.
    value.cast_to(&column.data_type).ok().filter(|_| !context.session.client.is_used())
}

/// Converts the columns that an INSERT assigns to those of its [sink](TableDefinition::for_sink):
/// metadata follows the physical columns, and has the connector's types.
///
/// # Errors
/// If a metadata column cannot be cast.
pub(super) fn to_sink(
    context: QueryContext<'_>,
    plan: LogicalPlan,
    table: &TableDefinition,
    sink: &TableDefinition,
) -> Result<LogicalPlan, DataFusionError> {
    if sink.columns.iter().all(|field| table.writer_of(&field.name).is_none()) {
        return Ok(plan);
    }
    let value_of = |field: &Column| {
        let Some(column) = table.writer_of(&field.name) else { return Ok(ident(&field.name)) };
        let target = Column { name: column.name.clone(), ..field.clone() };
        let value = assigned(context, ident(&column.name), &column.data_type, &target, table)?;
        Ok(value.alias(&field.name))
    };
    let exprs: Result<Vec<Expr>, DataFusionError> = sink.physical_columns().map(value_of).collect();
    LogicalPlanBuilder::from(plan).project(exprs?)?.build()
}

/// Returns the folders that the PARTITION clause of an INSERT OVERWRITE names, one for each column.
///
/// # Errors
/// `InvalidStatement` if a value is not constant, and the error of a value that does not fit its column.
pub(super) fn overwritten_partition(
    context: QueryContext<'_>,
    table: &TableDefinition,
    insert: &Insert,
) -> Result<Vec<String>, SqlErrors> {
    let mut folders = Vec::new();
    // Lowering reports a connector that does not exist.
    let Some(connector) = table.implementation() else { return Ok(folders) };
    for column in table.physical_columns().filter(|_| insert.overwrite) {
        let given = insert.partition.iter().find(|(name, _)| name.value == column.name);
        let Some((name, written)) = given else { continue };
        let help = "select the value in the query, and set the table's option \
                    'sink.partition-overwrite-mode' = 'dynamic'";
        let (value, from) = partition_constant(context, name, written, help)?;
        let value = assigned(context, value, &from, column, table)
            .and_then(|value| evaluate(&value))
            .map_err(|error| from_datafusion(&error, name.span))?;
        let folder = connector
            .writing()
            .partition_folder(&column.name, &value)
            .map_err(|error| SqlError::at(SqlErrorCode::Type, name.span, error.to_string()))?;
        folders.push(folder);
    }
    Ok(folders)
}

/// Binds the value of a column in a PARTITION clause. `help` is the hint if it is not a constant.
fn partition_constant(
    context: QueryContext<'_>,
    name: &Ident,
    written: &SqlExpr,
    help: &str,
) -> Result<(Expr, DataType), SqlErrors> {
    let (value, from) = constant(context, written)?;
    let varies = |part: &Expr| {
        Ok(matches!(part, Expr::ScalarFunction(call)
            if call.func.signature().volatility != Volatility::Immutable))
    };
    if value.exists(varies).unwrap_or(true) {
        let message = format!("the value of '{}' in PARTITION must be a constant", name.value);
        let error = SqlError::at(SqlErrorCode::InvalidStatement, name.span, message);
        return Err(error.with_help(help).into());
    }
    Ok((value, from))
}

/// Computes the value by which a PARTITION clause selects existing partitions.
///
/// # Errors
/// If it is not a constant, or the column cannot hold it. A rounded number would select another
/// partition.
pub(super) fn partition_value(
    context: QueryContext<'_>,
    table: &TableDefinition,
    column: &Column,
    (name, written): &(Ident, SqlExpr),
) -> Result<ScalarValue, SqlErrors> {
    let (given, from) = partition_constant(context, name, written, "write it as a literal")?;
    let scalar = |value: &Expr| ScalarValue::try_from_array(&evaluate(value)?, 0);
    let exact = || {
        let value = scalar(&assigned(context, given.clone(), &from, column, table)?)?;
        let may_round =
            from.is_numeric() || (from.is_temporal() && value.data_type() == DataType::Date32);
        Ok((!may_round || value.cast_to(&from)? == scalar(&given)?).then_some(value))
    };
    let value = exact().map_err(|error: DataFusionError| from_datafusion(&error, name.span))?;
    value.ok_or_else(|| {
        let why = format!("{written} is not a value of type {}", column.type_sql());
        table.column_error(SqlErrorCode::Type, column, &why).or_at(name.span).into()
    })
}

/// Computes the SQL of an expression without columns and subqueries, as an array of one value.
///
/// # Errors
/// If it is invalid, or its evaluation fails.
pub fn evaluate_sql(context: QueryContext<'_>, sql: &str) -> Result<ArrayRef, SqlErrors> {
    let written = parse_constraint(sql, context.is_postgres())?;
    let (value, _) = constant(context, &resolve_expression(context, &written, &Schema::empty())?)?;
    evaluate(&value).map_err(|error| from_datafusion(&error, Span::empty()))
}

/// Computes an expression without columns, as an array of one value.
fn evaluate(value: &Expr) -> Result<ArrayRef, DataFusionError> {
    let one_row = RecordBatchOptions::new().with_row_count(Some(1));
    let row = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &one_row)?;
    physical(value, &DFSchema::empty())?.evaluate(&row)?.into_array(1)
}

/// Casts a value to the type of its target column, and applies the length or the precision of that.
fn assigned(
    context: QueryContext<'_>,
    value: Expr,
    from: &DataType,
    column: &Column,
    table: &TableDefinition,
) -> Result<Expr, DataFusionError> {
    let converted = |value| converted(context, value, from, column, table);
    if table.is_trimmed(column) && !from.is_null() {
        return Ok(context.functions.udf(JSONB_TRIMMED)?.call(vec![converted(value)?]));
    }
    let semantics = context.session.settings.semantics();
    let Some(rule) = Rule::of(&column.sql_type, &column.data_type, semantics) else {
        return converted(value);
    };
    let is_own = table.kind == TableKind::Plain && table.managed().is_some();
    let (function, modifier) = rule.function();
    let apply =
        |value| Ok(context.functions.udf(function)?.call(vec![value, lit(modifier.cast_signed())]));
    match rule {
        Rule::Round(digits) if stored_digits(from) > Some(digits) => converted(apply(value)?),
        // Other systems check the lengths in their own tables, and a view has those of its query.
        Rule::Varchar(_) | Rule::Bpchar(_) if is_own && !from.is_null() => apply(converted(value)?),
        _ => converted(value),
    }
}

fn converted(
    context: QueryContext<'_>,
    value: Expr,
    from: &DataType,
    column: &Column,
    table: &TableDefinition,
) -> Result<Expr, DataFusionError> {
    let to = &column.data_type;
    if from == to {
        return with_declared_digits(value, &column.sql_type, context.functions);
    }
    let zone = context.semantics().zone;
    if zone != Zone::UTC && converts_instants(from, to) {
        let value = cast_in_zone(value, to, zone, context.functions)?;
        return with_declared_digits(value, &column.sql_type, context.functions);
    }
    if !assigns(from, to) || always_fits(from, to) {
        let value = cast_by_position(value, from, to, context.functions)?;
        return with_declared_digits(value, &column.sql_type, context.functions);
    }
    let mut value = rename_fields(value, from, to, context.functions)?;
    let reads_digits = with_float_digits(from, to, context.semantics().version).is_some();
    if reads_digits && context.semantics().is_flink() && *from == DataType::Float32 {
        // Flink's CAST reads the digits of a DOUBLE.
        value = cast(value, DataType::Float64);
    }
    let function = if reads_digits { ASSIGN_V4 } else { ASSIGN };
    let wanted = Expr::Literal(ScalarValue::try_from(to)?, None);
    let names = [&table.name, &column.name].map(|name| lit(name.as_str()));
    let [table, column] = names;
    Ok(context.functions.udf(function)?.call(vec![value, wanted, table, column]))
}

fn constant(context: QueryContext<'_>, value: &SqlExpr) -> Result<(Expr, DataType), SqlErrors> {
    let typed = bind_constant(context, value)
        .and_then(|value| analyze_expression(value, DFSchema::empty(), context));
    typed
        .map(|(value, column)| (value, column.data_type().clone()))
        .map_err(|error| from_datafusion_in(&error, value))
}

/// Returns the expression that the query has for one of `count` columns in this row of VALUES, if
/// any.
fn text_of(query: &Query, row: usize, index: usize, count: usize) -> Option<&SqlExpr> {
    let mut body = query.body.as_ref();
    loop {
        match body {
            SetExpr::Query(query) => body = &query.body,
            SetExpr::Values(values) => return values.rows.get(row)?.content.get(index),
            SetExpr::Select(select) => return selected(select, index, count),
            _ => return None,
        }
    }
}

fn selected(select: &Select, index: usize, count: usize) -> Option<&SqlExpr> {
    match select.projection.get(index).filter(|_| select.projection.len() == count)? {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

/// The maximum length of an expression that is quoted in a message.
const REPEATED_CHARS: usize = 40;

fn does_not_fit(
    from: &DataType,
    column: &Column,
    table: &TableDefinition,
    text: Option<&SqlExpr>,
    whole: Span,
) -> SqlError {
    let to = &column.data_type;
    let (name, to_sql, from_sql) = (&column.name, type_sql(to), type_sql(from));
    let message = format!("column '{name}' of table '{}' is {to_sql}, not {from_sql}", table.name);
    let span = text.map(Spanned::span).filter(|span| span.start.line > 0);
    let error = SqlError::at(SqlErrorCode::Type, span.unwrap_or(whole), message);
    if !can_cast(from, to) || is_ambiguous_cast(from, to) {
        return error;
    }
    let text = text.map(ToString::to_string).filter(|text| text.chars().count() <= REPEATED_CHARS);
    let text = text.as_deref().unwrap_or("…");
    error.with_help(format!("write CAST({text} AS {to_sql})"))
}

/// Returns the error for a constant that a column cannot represent.
fn is_none_of_column(
    error: &DataFusionError,
    column: &Column,
    table: &TableDefinition,
    text: Option<&SqlExpr>,
    source: &Query,
) -> SqlErrors {
    let mut errors = match text.filter(|text| text.span().start.line > 0) {
        Some(text) => from_datafusion(error, text.span()),
        None => from_datafusion_in(error, source),
    };
    for error in &mut errors.0 {
        let number = text.filter(|_| column.data_type.is_numeric()).map(ToString::to_string);
        let number = number.filter(|text| text.parse::<f64>().is_ok());
        let why = match number {
            Some(number) => {
                error.code = SqlErrorCode::Constant(Condition::OutOfRange);
                format!("{number} does not fit {}", type_sql(&column.data_type))
            }
            None => error.message.clone(),
        };
        error.message = format!("column '{}' of table '{}': {why}", column.name, table.name);
    }
    errors
}
