//! Plans the syntax for dates and times that depends on the dialect or on types: EXTRACT, OVERLAPS,
//! the addition of an interval to a DATE or TIME, and the functions that parse with a pattern.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{
    Cast, Expr, ExprSchemable, Operator, ScalarUDF, binary_expr, lit, when,
};
use rainstorm_core::semantics::{Semantics, SemanticsVersion};
use rainstorm_functions::{
    CorrectedCall, EXACT_INTERVAL, FLINK_EXTRACT, Registry, fraction_digits,
};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use rainstorm_parser::parse::{self, named_type};
use rainstorm_parser::visit::change_expressions;
use sqlparser::ast::{
    BinaryOperator, Expr as SqlExpr, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
    Ident, ObjectNamePart, Spanned, Value, VisitMut,
};
use sqlparser::tokenizer::Span;

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// The fields of EXTRACT that DataFusion lacks.
const OWN_FIELDS: &[&str] =
    &["CENTURY", "DAYOFWEEK", "DAYOFYEAR", "DECADE", "MILLENIUM", "MILLENNIUM"];

/// The planner for expressions. It precedes the engine's interval arithmetic.
#[derive(Debug)]
pub(super) struct DatePlanner {
    is_flink: bool,
    /// Whether a period of OVERLAPS includes its end.
    includes_end: bool,
    extract: Arc<ScalarUDF>,
}

impl DatePlanner {
    /// Creates the planner, if the registry has the function that it needs.
    pub(super) fn new(functions: &Registry, semantics: Semantics) -> Option<Self> {
        Some(Self {
            is_flink: semantics.is_flink(),
            includes_end: semantics.is_flink() || semantics.version < SemanticsVersion::V4,
            extract: functions.udf(FLINK_EXTRACT).ok()?,
        })
    }

    fn sum(&self, mut sum: RawBinaryExpr, schema: &DFSchema) -> PlannerResult<RawBinaryExpr> {
        let op = if sum.op == BinaryOperator::Plus { Operator::Plus } else { Operator::Minus };
        let is_exact = matches!(&sum.right, Expr::ScalarFunction(call)
            if call.name() == EXACT_INTERVAL && call.args.len() == 1);
        if is_exact && let Expr::ScalarFunction(mark) = &mut sum.right {
            sum.right = mark.args.swap_remove(0);
        }
        // The right operand is typed first, because the left one may be a long chain.
        let is_time = |of: &DataType| matches!(of, DataType::Date32 | DataType::Time32(_));
        let (time, by) = match sum.right.get_type(schema) {
            Ok(length) if is_length(&length) => (&sum.left, &sum.right),
            Ok(time) if is_time(&time) && op == Operator::Plus => (&sum.right, &sum.left),
            _ => return PlannerResult::Original(sum),
        };
        let time = match (time.get_type(schema), by.get_type(schema)) {
            (Ok(DataType::Date32), _) if is_exact => {
                cast(time.clone(), DataType::Timestamp(TimeUnit::Microsecond, None))
            }
            // Arrow drops the fraction of a day, as Flink does.
            (Ok(DataType::Date32), Ok(length)) if self.is_flink && is_length(&length) => {
                time.clone()
            }
            (Ok(DataType::Time32(_)), Ok(DataType::Duration(_))) => time.clone(),
            _ => return PlannerResult::Original(sum),
        };
        PlannerResult::Planned(binary_expr(time, op, as_interval(by.clone(), schema)))
    }

    /// Returns the bounds of an operand of OVERLAPS.
    fn bounds(&self, row: Expr, schema: &DFSchema) -> Result<Bounds> {
        let bounds = match row.unalias() {
            Expr::ScalarFunction(call) if call.name() == "struct" => call.args,
            _ => Vec::new(),
        };
        let is_time = |bound: &Expr| {
            let data_type = bound.get_type(schema);
            data_type.is_ok_and(|of| (of.is_temporal() || of.is_null()) && !is_length(&of))
        };
        match <[Expr; 2]>::try_from(bounds) {
            Ok([start, end]) if is_time(&start) && is_time(&end) => Ok((start, end)),
            Ok([mut start, length]) if is_time(&start) && is_length(&length.get_type(schema)?) => {
                // The sum of a DATE and an interval would lose the hours.
                if !self.includes_end && start.get_type(schema)? == DataType::Date32 {
                    start = cast(start, DataType::Timestamp(TimeUnit::Microsecond, None));
                }
                Ok((start.clone(), start + as_interval(length, schema)))
            }
            _ => {
                let message = "OVERLAPS takes two periods, each (time, time) or (time, interval)";
                Err(fail(SqlError::at(SqlErrorCode::Type, Span::empty(), message)))
            }
        }
    }
}

impl ExprPlanner for DatePlanner {
    fn plan_extract(&self, args: Vec<Expr>) -> Result<PlannerResult<Vec<Expr>>> {
        let field = args.first().and_then(|field| field.as_literal()?.try_as_str()?);
        if self.is_flink || field.is_some_and(|field| OWN_FIELDS.contains(&field)) {
            return Ok(PlannerResult::Planned(self.extract.call(args)));
        }
        Ok(PlannerResult::Original(args))
    }

    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        match expr.op {
            BinaryOperator::Plus | BinaryOperator::Minus => Ok(self.sum(expr, schema)),
            BinaryOperator::Overlaps => {
                let left = self.bounds(expr.left, schema)?;
                let right = self.bounds(expr.right, schema)?;
                let overlap = if self.includes_end { closed_overlap } else { half_open_overlap };
                overlap(left, right).map(PlannerResult::Planned)
            }
            _ => Ok(PlannerResult::Original(expr)),
        }
    }
}

/// The two bounds of a period, in either order.
type Bounds = (Expr, Expr);

/// Tests whether two periods that include their ends share a time, as Flink does.
fn closed_overlap(left: Bounds, right: Bounds) -> Result<Expr> {
    let ordered = |(start, end): Bounds| -> Result<Bounds> {
        let is_ordered = start.clone().lt_eq(end.clone());
        let earlier = when(is_ordered.clone(), start.clone()).otherwise(end.clone())?;
        Ok((earlier, when(is_ordered, end).otherwise(start)?))
    };
    let (left, right) = (ordered(left)?, ordered(right)?);
    Ok(left.1.gt_eq(right.0).and(right.1.gt_eq(left.0)))
}

/// Tests it as the SQL standard does. A period excludes its end, unless it is a single instant. A
/// bound that is NULL counts as the end, and makes the result NULL only if it could change it.
fn half_open_overlap(left: Bounds, right: Bounds) -> Result<Expr> {
    let ordered = |(start, end): Bounds| -> Result<Bounds> {
        let is_swapped = start.clone().is_null().or(start.clone().gt(end.clone()));
        let earlier = when(is_swapped.clone(), end.clone()).otherwise(start.clone())?;
        Ok((earlier, when(is_swapped, start).otherwise(end)?))
    };
    let (left, right) = (ordered(left)?, ordered(right)?);
    let begins_within = |later: &Bounds, earlier: &Bounds| {
        later.0.clone().lt(earlier.1.clone()).or(later.1.clone().lt(earlier.1.clone()))
    };
    when(left.0.clone().gt(right.0.clone()), begins_within(&left, &right))
        .when(left.0.clone().lt(right.0.clone()), begins_within(&right, &left))
        .when(left.1.is_not_null().and(right.1.is_not_null()), lit(true))
        .end()
}

fn is_length(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(_) | DataType::Duration(_))
}

fn as_interval(length: Expr, schema: &DFSchema) -> Expr {
    let is_duration = matches!(length.get_type(schema), Ok(DataType::Duration(_)));
    if is_duration { cast(length, INTERVAL) } else { length }
}

fn cast(expr: Expr, to: DataType) -> Expr {
    Expr::Cast(Cast::new(Box::new(expr), to))
}

/// Prepares the calls of the functions that parse or convert to times.
///
/// A call whose pattern is read differently since version 3 gets the corrected function. A call
/// whose literal precision or pattern has more than three digits gets a NULL of the result's unit as
/// its last argument. The type then does not depend on constant folding.
pub(super) fn prepare_conversions(node: &mut impl VisitMut, semantics: Semantics) {
    if semantics.version < SemanticsVersion::V2 {
        return;
    }
    change_expressions(node, |expr| {
        let SqlExpr::Function(call) = expr else { return };
        let corrected = corrected_call(call, semantics);
        // Version 2 overlooked a quoted name.
        let is_exact = semantics.version >= SemanticsVersion::V3;
        let name = if is_exact { name_of(call).to_owned() } else { call.name.to_string() };
        let is_named = |wanted: &str| name.eq_ignore_ascii_case(wanted);
        let digits = match (corrected.and_then(|it| it.postgres_digits), second_literal(call)) {
            (Some(digits), _) if is_named("to_timestamp") || is_named("to_timestamp_ltz") => {
                digits.into()
            }
            _ if !is_named("to_timestamp_ltz") => 0,
            (_, Some(Value::Number(digits, _))) => digits.parse().unwrap_or(0),
            (_, Some(Value::SingleQuotedString(pattern))) => fraction_digits(pattern),
            _ => 0,
        };
        if let Some(corrected) = corrected {
            call.name = Ident::with_span(call.name.span(), corrected.function).into();
        }
        let (unit, list) = match (digits, &mut call.args) {
            (4..=6, FunctionArguments::List(list)) => (TimeUnit::Microsecond, list),
            (7.., FunctionArguments::List(list)) => (TimeUnit::Nanosecond, list),
            _ => return,
        };
        let null =
            parse::cast(SqlExpr::value(Value::Null), named_type(&DataType::Timestamp(unit, None)));
        let null = FunctionArg::Unnamed(FunctionArgExpr::Expr(null));
        // A part of a query may be bound again.
        if list.args.last() != Some(&null) {
            list.args.push(null);
        }
    });
}

/// Returns the correction that a call needs, if it parses with a pattern.
pub fn corrected_call(call: &Function, semantics: Semantics) -> Option<CorrectedCall> {
    let FunctionArguments::List(list) = &call.args else { return None };
    let pattern = match second_literal(call) {
        Some(Value::SingleQuotedString(pattern)) => Some(pattern.as_str()),
        None if list.args.len() > 1 => None,
        _ => return None,
    };
    CorrectedCall::of(name_of(call), pattern, semantics)
}

/// Returns the name of the called function, without quotes or a qualifier.
pub fn name_of(call: &Function) -> &str {
    call.name.0.last().and_then(ObjectNamePart::as_ident).map_or("", |name| &name.value)
}

/// Returns the second argument of a call, if it is a number, a plain string or NULL.
pub fn second_literal(call: &Function) -> Option<&Value> {
    let FunctionArguments::List(list) = &call.args else { return None };
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(SqlExpr::Value(second))) = list.args.get(1)?
    else {
        return None;
    };
    let value = &second.value;
    matches!(value, Value::Number(..) | Value::SingleQuotedString(_) | Value::Null).then_some(value)
}
