//! Coerces the sort key and the offsets of RANGE frames.
//!
//! DataFusion computes the bounds of a RANGE in the type of the sort key. A bound that overflows
//! this type becomes the partition's bound, which includes the rows whose key is NULL. So a RANGE
//! with offsets sorts by a type that is wide enough for its bounds.

use std::sync::Arc;

use arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType, IntervalMonthDayNano, TimeUnit,
    i256,
};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::expr::WindowFunctionParams;
use datafusion::logical_expr::expr_rewriter::{NamePreserver, SavedName};
use datafusion::logical_expr::{
    Cast, Expr, ExprSchemable, LogicalPlan, Projection, SortExpr, Window, WindowFrame,
    WindowFrameBound, WindowFrameUnits,
};
use rainstorm_core::time::nanos_of_unit;
use rainstorm_core::wording::type_sql;
use rainstorm_functions::interval_length;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail, unsupported};

use super::common_type::digits;
use crate::check::types::span_of;
use crate::normalize::equality::Equality;
use crate::stream::unaliased;

/// Rewrites the calls of a window node before coercion.
///
/// # Errors
/// `Type` if an offset does not match the sort key. `Unsupported` if rows or arrays that contain
/// intervals are compared.
pub fn coerce_range_frames(
    plan: LogicalPlan,
    equality: &Equality,
) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Window(window) = plan else { return Ok(Transformed::no(plan)) };
    let preserver = NamePreserver::new_for_projection();
    let mut changed = false;
    let mut calls = Vec::with_capacity(window.window_expr.len());
    for expr in &window.window_expr {
        let mut call = unaliased(expr).clone();
        if let Expr::WindowFunction(call) = &mut call {
            changed |= of_call(&mut call.params, window.input.schema(), equality)?;
        }
        calls.push((preserver.save(expr), call));
    }
    if !changed {
        return Ok(Transformed::no(LogicalPlan::Window(window)));
    }
    computed(&window, calls).map(Transformed::yes)
}

/// Builds the window nodes for calls over an input. Calls with the same keys share a node, as
/// DataFusion requires, and calls that have become equal are computed once.
fn computed(window: &Window, calls: Vec<(SavedName, Expr)>) -> Result<LogicalPlan> {
    let mut plan = Arc::clone(&window.input);
    let mut columns: Vec<Expr> = plan.schema().columns().into_iter().map(Expr::Column).collect();
    let mut groups: Vec<Vec<(Expr, Expr)>> = Vec::new();
    let mut known: Vec<(Expr, Column)> = Vec::new();
    let mut results = Vec::with_capacity(calls.len());
    let names = window.schema.columns().into_iter().skip(columns.len());
    for ((name, call), column) in calls.into_iter().zip(names) {
        if let Some((_, same)) = known.iter().find(|(known, _)| *known == call) {
            let same = Expr::Column(same.clone());
            results.push(same.alias_qualified(column.relation, column.name));
            continue;
        }
        known.push((call.clone(), column.clone()));
        let named = name.restore(call.clone());
        results.push(Expr::Column(column));
        let has_keys = |group: &&mut Vec<(Expr, Expr)>| {
            group.first().is_some_and(|(first, _)| keys(first) == keys(&call))
        };
        match groups.iter_mut().find(has_keys) {
            Some(group) => group.push((call, named)),
            None => groups.push(vec![(call, named)]),
        }
    }
    let is_plain =
        groups.len() <= 1 && results.iter().all(|result| matches!(result, Expr::Column(_)));
    for group in groups {
        let calls = group.into_iter().map(|(_, named)| named).collect();
        plan = Arc::new(LogicalPlan::Window(Window::try_new(calls, plan)?));
    }
    if is_plain {
        return Ok(Arc::unwrap_or_clone(plan));
    }
    columns.extend(results);
    Projection::try_new(columns, plan).map(LogicalPlan::Projection)
}

/// Returns the partition keys and sort keys of a call.
fn keys(call: &Expr) -> Option<(&[Expr], &[SortExpr])> {
    match call {
        Expr::WindowFunction(call) => {
            Some((call.params.partition_by.as_slice(), call.params.order_by.as_slice()))
        }
        _ => None,
    }
}

fn of_call(
    params: &mut WindowFunctionParams,
    schema: &DFSchema,
    equality: &Equality,
) -> Result<bool> {
    let mut changed = false;
    let is_range = params.window_frame.units == WindowFrameUnits::Range;
    let reaches = is_range && distances(&mut params.window_frame).next().is_some();
    if reaches {
        coerce_range_offsets(params, schema)?;
    }
    changed |= is_range;
    for key in &mut params.order_by {
        changed |= equality.as_sorted(&mut key.expr, schema)?;
    }
    if is_range && !reaches {
        // Without offsets, RANGE is equivalent to GROUPS, which accepts keys of any type.
        params.window_frame = in_groups(&params.window_frame);
    }
    Ok(changed)
}

/// Coerces the sort key and the offsets of a RANGE to compatible types.
fn coerce_range_offsets(params: &mut WindowFunctionParams, schema: &DFSchema) -> Result<()> {
    let [sort] = params.order_by.as_mut_slice() else {
        return internal_err!("a RANGE with distances has {} keys", params.order_by.len());
    };
    let frame = &mut params.window_frame;
    let read = distances(frame).map(|(value, _)| Distance::of(value));
    let read = read.collect::<Result<Vec<_>>>()?;
    let reach = RangeKey::of(&sort.expr, schema, read.iter().any(Distance::has_months))?;
    for ((value, rounding), distance) in distances(frame).zip(&read) {
        *value = reach.distance(distance, rounding, &sort.expr)?;
    }
    // The length of a month depends on the row, so such frames are computed differently.
    if !matches!(reach, RangeKey::Calendar(..)) && is_reversed(frame) {
        let message = "a RANGE that may end before it starts is not supported";
        let help = "use offsets that are no more precise than the ORDER BY key";
        return Err(fail(unsupported(span_of(&sort.expr), message).with_help(help)));
    }
    sort.expr = reach.key(std::mem::take(&mut sort.expr));
    Ok(())
}

fn in_groups(frame: &WindowFrame) -> WindowFrame {
    let (start, end) = (frame.start_bound.clone(), frame.end_bound.clone());
    WindowFrame::new_bounds(WindowFrameUnits::Groups, start, end)
}

/// The direction in which an offset is rounded to the key's unit. Rounding must not widen the
/// frame.
#[derive(Clone, Copy, PartialEq)]
enum Rounding {
    /// For a start that precedes the row, or an end that follows it.
    Down,
    /// For an end that precedes the row, or a start that follows it.
    Up,
}

impl Rounding {
    fn divide(self, length: i128, unit: i64) -> i128 {
        let unit = i128::from(unit);
        length / unit + i128::from(self == Self::Up && length % unit != 0)
    }
}

fn distances(frame: &mut WindowFrame) -> impl Iterator<Item = (&mut ScalarValue, Rounding)> {
    let ends = [(&mut frame.start_bound, true), (&mut frame.end_bound, false)];
    let distances = ends.into_iter().filter_map(|end| match end {
        (WindowFrameBound::Preceding(it), true) | (WindowFrameBound::Following(it), false) => {
            Some((it, Rounding::Down))
        }
        (WindowFrameBound::Preceding(it) | WindowFrameBound::Following(it), _) => {
            Some((it, Rounding::Up))
        }
        (WindowFrameBound::CurrentRow, _) => None,
    });
    distances.filter(|(distance, _)| !distance.is_null())
}

/// Returns whether a frame ends before it starts, for which DataFusion would count rows backwards.
fn is_reversed(frame: &WindowFrame) -> bool {
    match (&frame.start_bound, &frame.end_bound) {
        (WindowFrameBound::Preceding(far), WindowFrameBound::Preceding(near))
        | (WindowFrameBound::Following(near), WindowFrameBound::Following(far)) => {
            !far.is_null() && far < near
        }
        _ => false,
    }
}

/// The sort key of a RANGE with offsets.
enum RangeKey {
    /// An integer or decimal, with its precision and scale.
    Exact(u8, i8),
    Double,
    /// A time as a count of its type's unit, and that unit in nanoseconds.
    Count(DataType, i64),
    /// A time as a calendar value, because an offset has months, and its unit in nanoseconds.
    Calendar(DataType, i64),
    /// The length of an interval.
    Length,
}

impl RangeKey {
    fn of(key: &Expr, schema: &DFSchema, has_months: bool) -> Result<Self> {
        let data_type = key.get_type(schema)?;
        if let Some((whole, scale)) = digits(&data_type) {
            return Ok(Self::Exact(whole + scale, scale as i8));
        }
        Ok(match &data_type {
            data_type if data_type.is_floating() => Self::Double,
            DataType::Date32 => {
                Self::time(DataType::Timestamp(TimeUnit::Millisecond, None), has_months)
            }
            DataType::Timestamp(_, Some(zone))
                if has_months && !matches!(&**zone, "UTC" | "+00:00") =>
            {
                let message =
                    format!("a RANGE of months in the time zone '{zone}' is not supported");
                return Err(fail(
                    unsupported(span_of(key), message).with_help("order by a TIMESTAMP"),
                ));
            }
            DataType::Timestamp(..) => Self::time(data_type, has_months),
            DataType::Time32(_) | DataType::Time64(_) if !has_months => {
                Self::time(data_type, false)
            }
            DataType::Duration(_) | DataType::Interval(_) => Self::Length,
            other => {
                let distances = if has_months { "offsets in months" } else { "offsets" };
                let message = format!("a RANGE over {} cannot have {distances}", type_sql(other));
                let error = SqlError::at(SqlErrorCode::Type, span_of(key), message);
                return Err(fail(
                    error.with_help("order by a number or a time, or use a ROWS frame"),
                ));
            }
        })
    }

    fn time(data_type: DataType, has_months: bool) -> Self {
        let nanoseconds = nanos_of_unit(&data_type);
        if has_months {
            Self::Calendar(data_type, nanoseconds)
        } else {
            Self::Count(data_type, nanoseconds)
        }
    }

    /// Converts an offset to the type that matches the key.
    fn distance(&self, distance: &Distance, rounding: Rounding, key: &Expr) -> Result<ScalarValue> {
        let unlike = |kind: &str, needs: &str| {
            let message = format!("the offset of a RANGE over {kind} must be {needs}");
            Err(fail(SqlError::at(SqlErrorCode::Type, span_of(key), message)))
        };
        Ok(match (self, distance) {
            (Self::Exact(digits, scale), Distance::Number(text)) => {
                exact(text, *digits, *scale, rounding)
            }
            (Self::Double, Distance::Number(text)) => {
                let number: f64 = text.parse().unwrap_or(f64::MAX);
                ScalarValue::Float64(Some(number.min(f64::MAX)))
            }
            (Self::Count(_, unit), Distance::Interval(interval)) => {
                whole(rounding.divide(interval_length(*interval), *unit))
            }
            (Self::Calendar(_, unit), Distance::Interval(interval)) => {
                let nanoseconds = rounding.divide(interval.nanoseconds.into(), *unit) as i64 * unit;
                let interval = IntervalMonthDayNano { nanoseconds, ..*interval };
                ScalarValue::IntervalMonthDayNano(Some(interval))
            }
            (Self::Length, Distance::Interval(interval)) => whole(interval_length(*interval)),
            (Self::Exact(..) | Self::Double, Distance::Interval(_)) => {
                return unlike("numbers", "a number, not an INTERVAL");
            }
            (Self::Count(..) | Self::Calendar(..), Distance::Number(_)) => {
                return unlike("times", "an INTERVAL, not a number");
            }
            (Self::Length, Distance::Number(_)) => {
                return unlike("intervals", "an INTERVAL, not a number");
            }
        })
    }

    fn key(&self, key: Expr) -> Expr {
        match self {
            Self::Exact(digits, scale) => cast(key, wide(*digits, *scale)),
            Self::Double => cast(key, DataType::Float64),
            Self::Length => key,
            Self::Count(data_type, _) => {
                let count = cast(cast(key, data_type.clone()), DataType::Int64);
                cast(count, DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0))
            }
            Self::Calendar(data_type, _) => cast(key, data_type.clone()),
        }
    }
}

/// The offset of a frame bound.
enum Distance {
    Number(String),
    Interval(IntervalMonthDayNano),
}

impl Distance {
    /// Parses an offset, which binding keeps as a string.
    fn of(distance: &ScalarValue) -> Result<Self> {
        let ScalarValue::Utf8(Some(text)) = distance else {
            return internal_err!("a frame's distance is {distance}");
        };
        if text.contains(char::is_alphabetic) {
            parse_interval_month_day_nano(text).map(Self::Interval).map_err(Into::into)
        } else {
            Ok(Self::Number(text.clone()))
        }
    }

    fn has_months(&self) -> bool {
        matches!(self, Self::Interval(interval) if interval.months != 0)
    }
}

/// Returns a type that holds any value of this precision, plus or minus an offset.
fn wide(digits: u8, scale: i8) -> DataType {
    if digits < DECIMAL128_MAX_PRECISION {
        DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale)
    } else {
        DataType::Decimal256(DECIMAL256_MAX_PRECISION, scale)
    }
}

/// Converts an offset for a decimal key. It is capped at the largest possible difference of two
/// keys.
fn exact(text: &str, digits: u8, scale: i8, rounding: Rounding) -> ScalarValue {
    let (before, after) = text.split_once('.').unwrap_or((text, ""));
    let scale_digits = usize::from(scale.unsigned_abs());
    let unscaled = format!("{before}{after:0<scale_digits$}");
    let (unscaled, cut) = unscaled.split_at(before.len() + scale_digits);
    let more = rounding == Rounding::Up && cut.contains(|digit| digit != '0');
    let unscaled = unscaled.trim_start_matches('0');
    // Twice the largest value has one digit more.
    let apart = "2".to_owned() + &"0".repeat(usize::from(digits));
    let is_longer = (unscaled.len(), unscaled) > (apart.len(), apart.as_str());
    let unscaled = if is_longer { &apart } else { unscaled };
    let distance = i256::from_string(unscaled).unwrap_or(i256::ZERO) + i256::from(i32::from(more));
    match (wide(digits, scale), distance.to_i128()) {
        (DataType::Decimal128(precision, scale), Some(distance)) => {
            ScalarValue::Decimal128(Some(distance), precision, scale)
        }
        _ => ScalarValue::Decimal256(Some(distance), DECIMAL256_MAX_PRECISION, scale),
    }
}

fn whole(distance: i128) -> ScalarValue {
    ScalarValue::Decimal128(Some(distance), DECIMAL128_MAX_PRECISION, 0)
}

fn cast(expr: Expr, data_type: DataType) -> Expr {
    Expr::Cast(Cast::new(Box::new(expr), data_type))
}
