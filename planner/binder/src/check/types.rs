//! Type checks that DataFusion omits, or performs only while rows are processed.

use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::compute::can_cast_types;
use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::logical_expr::expr::InSubquery;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    Between, BinaryExpr, Cast, Expr, ExprSchemable, LogicalPlan, Operator, TryCast,
};
use datafusion::optimizer::simplify_expressions::SimplifyExpressions;
use datafusion::optimizer::{Optimizer, OptimizerContext};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_core::wording::type_sql;
use rainstorm_functions::is_own_cast;
use rainstorm_functions::sql_name;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail, span_from};
use sqlparser::tokenizer::Span;

use super::constants::{
    STRING_GENERATORS, check_aggregate_constants, check_function_options, check_generated_length,
    check_row_count_argument, compute_constants,
};
use super::lead_lag::check_default;
use crate::inspect::comparison::compares;
use crate::options::options;

/// Checks the types of a plan before coercion.
///
/// # Errors
/// The first type error.
pub fn check_types(plan: &LogicalPlan) -> Result<()> {
    each_expression(plan, |expr, schema| {
        expr.apply(|part| check_expression(part, schema)).map(drop)
    })
}

/// Evaluates the constants of a coerced plan, so that an expression that would fail on every row
/// fails now.
///
/// # Errors
/// The first constant that cannot be evaluated.
pub fn check_constants(plan: &LogicalPlan) -> Result<()> {
    // Without a start time nothing folds the current time into a constant.
    let context = OptimizerContext::new_with_config_options(Arc::new(options()))
        .without_query_execution_start_time();
    let simplify = Optimizer::with_rules(vec![Arc::new(SimplifyExpressions::new())]);
    let simplified = simplify.optimize(plan.clone(), &context, |_, _| {})?;
    each_expression(&simplified, |expr, schema| {
        compute_constants(expr)?;
        check_function_options(expr, schema)
    })?;
    check_aggregate_constants(&simplified)
}

fn each_expression(
    plan: &LogicalPlan,
    mut look: impl FnMut(&Expr, &DFSchema) -> Result<()>,
) -> Result<()> {
    plan.walk_with_subqueries(|node| {
        let schema = merge_schema(&node.inputs());
        node.walk_expressions(|expr| {
            look(expr, &schema)?;
            Ok(TreeNodeRecursion::Continue)
        })
    })
    .map(drop)
}

fn check_expression(expr: &Expr, schema: &DFSchema) -> Result<TreeNodeRecursion> {
    match expr {
        Expr::Case(case) => {
            for (when, _) in &case.when_then_expr {
                match &case.expr {
                    Some(operand) => check_comparable(operand, Operator::Eq, when, schema)?,
                    None => check_predicate(when, schema, "WHEN")?,
                }
            }
        }
        Expr::AggregateFunction(call) => {
            if let Some(filter) = &call.params.filter {
                check_predicate(filter, schema, "FILTER")?;
            }
            check_row_count_argument(call.func.name(), &call.params.args)?;
            check_orderable(call.func.name(), &call.params.args, schema)?;
        }
        Expr::WindowFunction(call) => {
            check_row_count_argument(call.fun.name(), &call.params.args)?;
            check_default(call.fun.name(), &call.params.args, schema)?;
            check_orderable(call.fun.name(), &call.params.args, schema)?;
        }
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if compares(*op) => {
            check_comparable(left, *op, right, schema)?;
        }
        Expr::InList(list) => {
            for value in &list.list {
                check_comparable(&list.expr, Operator::Eq, value, schema)?;
            }
        }
        Expr::InSubquery(InSubquery { expr, subquery, .. }) => {
            let found = subquery.subquery.schema().field(0).data_type();
            check_comparable_types(expr, &expr.get_type(schema)?, Operator::Eq, None, found)?;
        }
        Expr::Cast(Cast { expr, field }) | Expr::TryCast(TryCast { expr, field }) => {
            check_cast(expr, field.data_type(), schema)?;
        }
        Expr::ScalarFunction(call) if STRING_GENERATORS.contains(&sql_name(call.name())) => {
            check_generated_length(sql_name(call.name()), &call.args)?;
        }
        Expr::ScalarFunction(call) if MAP_ELEMENTS.contains(&call.func.name()) => {
            if let [map, key, ..] = call.args.as_slice() {
                check_map_key(map, key, schema)?;
            }
        }
        Expr::ScalarFunction(call) if ALIKE.contains(&sql_name(call.name())) => {
            check_argument_types(&sql_name(call.name()).to_uppercase(), &call.args, schema)?;
        }
        Expr::Negative(operand) => check_negation(operand, schema)?,
        Expr::ScalarFunction(call) if call.func.name() == "date_bin" => {
            let origin = call.args.get(2);
            if let Some(origin) = origin.filter(|origin| !origin.column_refs().is_empty()) {
                let message = "the origin of DATE_BIN must be a constant";
                return Err(fail(SqlError::at(SqlErrorCode::Type, span_of(origin), message)));
            }
        }
        Expr::Between(Between { expr, low, high, .. }) => {
            check_comparable(expr, Operator::GtEq, low, schema)?;
            check_comparable(expr, Operator::LtEq, high, schema)?;
        }
        _ => {}
    }
    Ok(TreeNodeRecursion::Continue)
}

fn check_cast(expr: &Expr, to: &DataType, schema: &DFSchema) -> Result<()> {
    let from = &expr.get_type(schema)?;
    if let DataType::Timestamp(_, Some(zone)) = to
        && zone.parse::<Tz>().is_err()
    {
        let message = format!("there is no time zone '{zone}'");
        let error = SqlError::at(SqlErrorCode::Type, Span::empty(), message);
        return Err(fail(error.with_help("use a zone such as 'Europe/Berlin' or '+02:00'")));
    }
    let refused = || {
        let message = format!("cannot cast {} to {}", type_sql(from), type_sql(to));
        SqlError::at(SqlErrorCode::Type, span_of(expr), message)
    };
    if !(can_cast_types(from, to) || is_own_cast(from, to)) || !same_shape(from, to) {
        return Err(fail(refused()));
    }
    if is_ambiguous_cast(from, to) {
        let help = "use TO_TIMESTAMP to convert seconds since 1970";
        return Err(fail(refused().with_help(help)));
    }
    if from.is_temporal() && is_short(to) && !is_days(from) {
        return Err(fail(refused().with_help("the value would overflow; cast to BIGINT")));
    }
    Ok(())
}

/// Returns whether the ROW types within two types have the same numbers of fields.
pub fn same_shape(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Struct(from), DataType::Struct(to)) => {
            from.len() == to.len()
                && from
                    .iter()
                    .zip(to)
                    .all(|(from, to)| same_shape(from.data_type(), to.data_type()))
        }
        (DataType::List(from), DataType::List(to))
        | (DataType::Map(from, _), DataType::Map(to, _)) => {
            same_shape(from.data_type(), to.data_type())
        }
        _ => true,
    }
}

/// Returns whether a cast converts a number to a time, which leaves its unit and epoch unspecified.
pub fn is_ambiguous_cast(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Struct(from), DataType::Struct(to)) => from
            .iter()
            .zip(to)
            .any(|(from, to)| is_ambiguous_cast(from.data_type(), to.data_type())),
        (DataType::List(from), DataType::List(to))
        | (DataType::Map(from, _), DataType::Map(to, _)) => {
            is_ambiguous_cast(from.data_type(), to.data_type())
        }
        (from, DataType::Timestamp(..) | DataType::Date32 | DataType::Time64(_)) => {
            from.is_numeric()
        }
        _ => false,
    }
}

/// Rejects a set operation that mixes strings with other types in one column. DataFusion would
/// convert one to the other.
///
/// # Errors
/// `Type`, for the first such column.
pub(crate) fn check_set_operation_columns(operation: &str, queries: &[&LogicalPlan]) -> Result<()> {
    let Some((first, others)) = queries.split_first() else { return Ok(()) };
    for other in others {
        let columns = first.schema().fields().iter().zip(other.schema().fields());
        for (index, (before, found)) in columns.enumerate() {
            let (before, found) = (before.data_type(), found.data_type());
            let differ = |text: &DataType, other: &DataType| {
                text.is_string() && !other.is_string() && !other.is_null()
            };
            if differ(before, found) || differ(found, before) {
                let message = format!(
                    "the queries of {operation} differ: column {} is {}, but {} in the first query",
                    index + 1,
                    type_sql(found),
                    type_sql(before)
                );
                let span = match other {
                    LogicalPlan::Projection(projection) => span_of(&projection.expr[index]),
                    _ => Span::empty(),
                };
                let error = SqlError::at(SqlErrorCode::Type, span, message);
                return Err(fail(error.with_help("cast one of them to the type of the other")));
            }
        }
    }
    Ok(())
}

/// Rejects MIN and MAX of values that are not ordered, or that are nested two levels deep.
fn check_orderable(function: &str, args: &[Expr], schema: &DFSchema) -> Result<()> {
    let [argument, ..] = args else { return Ok(()) };
    if !matches!(function, "min" | "max") {
        return Ok(());
    }
    let of = argument.get_type(schema)?;
    let is_ordered = match &of {
        DataType::List(item) => !item.data_type().is_nested(),
        DataType::Struct(fields) => fields.iter().all(|field| !field.data_type().is_nested()),
        other => !other.is_nested(),
    };
    if is_ordered {
        return Ok(());
    }
    let message = format!("{} does not take {}", function.to_uppercase(), type_sql(&of));
    let error = SqlError::at(SqlErrorCode::Unsupported, span_of(argument), message);
    Err(fail(error.with_help("apply it to a field or an element")))
}

fn check_negation(operand: &Expr, schema: &DFSchema) -> Result<()> {
    let found = operand.get_type(schema)?;
    if found.is_numeric() || found.is_null() || matches!(found, DataType::Interval(_)) {
        return Ok(());
    }
    let message = format!("- takes a number or an interval, not {}", type_sql(&found));
    Err(fail(SqlError::at(SqlErrorCode::Type, span_of(operand), message)))
}

fn check_predicate(expr: &Expr, schema: &DFSchema, clause: &str) -> Result<()> {
    match expr.get_type(schema)? {
        DataType::Boolean | DataType::Null => Ok(()),
        other => {
            let message = format!("{clause} takes a BOOLEAN, not {}", type_sql(&other));
            Err(fail(SqlError::at(SqlErrorCode::Type, span_of(expr), message)))
        }
    }
}

/// Rejects a comparison of a string with a number. DataFusion would parse the string in each row,
/// and fail on the first invalid one. A literal is parsed at planning time; any other string needs
/// a CAST.
fn check_comparable(left: &Expr, op: Operator, right: &Expr, schema: &DFSchema) -> Result<()> {
    if matches!(left, Expr::Literal(..)) && matches!(right, Expr::Literal(..)) {
        return Ok(());
    }
    let (left_type, right_type) = (left.get_type(schema)?, right.get_type(schema)?);
    check_comparable_types(left, &left_type, op, Some(right), &right_type)
}

/// The same check on types, because the right side of IN is a subquery and not an expression.
fn check_comparable_types(
    left: &Expr,
    left_type: &DataType,
    op: Operator,
    right: Option<&Expr>,
    right_type: &DataType,
) -> Result<()> {
    let sides = [(Some(left), left_type, right_type), (right, right_type, left_type)];
    for (text, of, other) in sides {
        if of.is_string() && other.is_numeric() && !matches!(text, Some(Expr::Literal(..))) {
            let message =
                format!("cannot compare {} {op} {}", type_sql(left_type), type_sql(right_type));
            let span = span_of(text.unwrap_or(left));
            let error = SqlError::at(SqlErrorCode::Type, span, message);
            let help = text.map_or_else(
                || format!("write CAST(… AS {}) in the query", type_sql(other)),
                |text| cast_help(text, other),
            );
            return Err(fail(error.with_help(help)));
        }
    }
    Ok(())
}

/// Returns whether a type is an integer narrower than BIGINT, and thus too narrow for a timestamp.
fn is_short(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Int8 | DataType::Int16 | DataType::Int32)
}

fn is_days(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Date32 | DataType::Time32(_))
}

/// Functions of a map and a key.
const MAP_ELEMENTS: &[&str] = &["get_field", "map_extract"];

/// Rejects a key of the wrong type, which DataFusion would look up as a string and never find.
fn check_map_key(map: &Expr, key: &Expr, schema: &DFSchema) -> Result<()> {
    let DataType::Map(entries, _) = map.get_type(schema)? else { return Ok(()) };
    let DataType::Struct(pair) = entries.data_type() else { return Ok(()) };
    let (wanted, found) = (pair[0].data_type(), key.get_type(schema)?);
    if wanted.is_string() == found.is_string() || found.is_null() {
        return Ok(());
    }
    let message = format!("keys of this map are {}, not {}", type_sql(wanted), type_sql(&found));
    Err(fail(SqlError::at(SqlErrorCode::Type, span_of(map), message)))
}

/// Functions that return one of their arguments, for which these must have a common type.
const ALIKE: &[&str] = &["coalesce", "greatest", "least", "nullif", "nvl"];

/// Rejects a mix of strings and numbers, because DataFusion would parse the strings row by row.
/// Literals are parsed at planning time.
fn check_argument_types(function: &str, args: &[Expr], schema: &DFSchema) -> Result<()> {
    let types = args.iter().map(|arg| arg.get_type(schema)).collect::<Result<Vec<_>>>()?;
    let Some(number) = types.iter().find(|data_type| data_type.is_numeric()) else {
        return Ok(());
    };
    let text = args
        .iter()
        .zip(&types)
        .find(|(arg, data_type)| data_type.is_string() && !matches!(arg, Expr::Literal(..)));
    let Some((text, _)) = text else { return Ok(()) };
    let names: Vec<String> = types.iter().map(type_sql).collect();
    let message = format!("{function} does not take ({})", names.join(", "));
    let error = SqlError::at(SqlErrorCode::Type, span_of(text), message);
    Err(fail(error.with_help(cast_help(text, number))))
}

fn cast_help(text: &Expr, to: &DataType) -> String {
    match text {
        Expr::Column(column) => format!("write CAST({} AS {})", column.name, type_sql(to)),
        _ => format!("write CAST(… AS {})", type_sql(to)),
    }
}

/// Returns the position of a column. Other expressions have none.
pub(crate) fn span_of(expr: &Expr) -> Span {
    let span = match expr {
        Expr::Column(column) => column.spans().first(),
        _ => None,
    };
    span.as_ref().map_or_else(Span::empty, span_from)
}
