//! Gives local time to the functions and operators that read the calendar fields of an instant.
//!
//! ```text
//! date_trunc('day', t)    =>    CAST(date_trunc('day', CAST(t AS TIMESTAMP)) AS TIMESTAMP_LTZ)
//! ```
//!
//! A function that takes only TIMESTAMP needs no entry here, because coercion casts its argument.

use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalUnit, TimeUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::{ScalarFunction, WindowFunction};
use datafusion::logical_expr::{
    BinaryExpr, Cast, Expr, ExprSchemable, Operator, WindowFrameBound, WindowFrameUnits, lit,
};
use rainstorm_core::semantics::Semantics;
use rainstorm_core::time::{Zone, instant_type, is_instant, without_instants};
use rainstorm_functions::{
    ADD_IN_ZONE, INSTANT_NEAR, INTERVAL_IN_DAYS, Registry, TO_TIMESTAMP_IN_ZONE,
    TO_TIMESTAMP_IN_ZONE_V3, is_of_days, sql_name,
};
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::tokenizer::Span;

use super::cast_in_zone;
use crate::check::constants::constant_value;

/// Units whose boundaries are the same in every zone.
const UNIVERSAL_UNITS: &[&str] = &["nanosecond", "microsecond", "millisecond", "second"];
/// The other units that are shorter than a day.
const CLOCK_UNITS: &[&str] = &["minute", "hour"];
const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// The rule.
pub(super) struct Calendar<'a> {
    pub(super) semantics: Semantics,
    pub(super) functions: &'a Registry,
}

impl Calendar<'_> {
    pub(super) fn rewrite(&self, expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
        let rewritten = match &expr {
            Expr::ScalarFunction(call) => self.call(call, schema)?,
            Expr::BinaryExpr(operation) => self.sum(operation, schema)?,
            Expr::WindowFunction(call) => {
                refuse_range_of_months(call, schema)?;
                with_typed_default(call, schema)
            }
            _ => None,
        };
        Ok(rewritten.map_or(Transformed::no(expr), Transformed::yes))
    }

    fn call(&self, call: &ScalarFunction, schema: &DFSchema) -> Result<Option<Expr>> {
        let is_of_instants = || call.args.iter().any(|it| instant_type_of(it, schema).is_some());
        let local = || call.func.call(call.args.iter().map(|it| local(it, schema)).collect());
        let unit = call.args.first().and_then(unit_of).unwrap_or_default();
        let is = |units: &[&str]| units.contains(&unit.as_str());
        Ok(Some(match call.name() {
            "date_part" | "flink_extract" if is_of_instants() => {
                if is(&["epoch"]) {
                    self.in_utc(call, schema)?
                } else {
                    local()
                }
            }
            "timestampdiff" | "flink_timestampdiff" if is_of_instants() => {
                let is_elapsed = is(UNIVERSAL_UNITS) || is(CLOCK_UNITS);
                if is_elapsed || self.semantics.is_flink() {
                    self.in_utc(call, schema)?
                } else {
                    local()
                }
            }
            "date_trunc" | "flink_floor_time" | "flink_ceil_time" if !is(UNIVERSAL_UNITS) => {
                return self.rounded(call, local, is(CLOCK_UNITS), schema);
            }
            "date_bin" => {
                let width = call.args.first().and_then(interval_of).unwrap_or_default();
                let is_of_clock = width.months == 0 && width.days == 0 && width.nanoseconds > 0;
                if is_of_clock && NANOS_PER_SECOND % width.nanoseconds == 0 && call.args.len() == 2
                {
                    return Ok(None);
                }
                return self.rounded(call, local, is_of_clock, schema);
            }
            "to_local_time"
            | "to_time"
            | "to_timestamp_seconds"
            | "to_timestamp_millis"
            | "to_timestamp_micros"
            | "to_timestamp_nanos"
                if is_of_instants() =>
            {
                local()
            }
            "to_timestamp_v2" => return self.parsed_in_zone(call, TO_TIMESTAMP_IN_ZONE, schema),
            "to_timestamp_v3" => return self.parsed_in_zone(call, TO_TIMESTAMP_IN_ZONE_V3, schema),
            "range" | "generate_series" if is_of_instants() => {
                let step = call.args.get(2).and_then(interval_of);
                if step.is_some_and(|step| step.months == 0 && step.days == 0) {
                    return Ok(None);
                }
                let instants = DataType::new_list(instant_type(TimeUnit::Nanosecond), true);
                Expr::Cast(Cast::new(Box::new(local()), instants))
            }
            name if sql_name(name) == "to_char" && is_of_instants() => {
                return refuse_zone_fields(call).map(|()| None);
            }
            _ => return Ok(None),
        }))
    }

    /// Makes TO_TIMESTAMP convert a string with an offset to local time.
    fn parsed_in_zone(
        &self,
        call: &ScalarFunction,
        function: &str,
        schema: &DFSchema,
    ) -> Result<Option<Expr>> {
        let is_text = |arg: &Expr| arg.get_type(schema).is_ok_and(|of| of.is_string());
        // A call with other arguments is left to coercion, and so are its errors.
        let written = match call.args.split_last() {
            // The last argument declares the precision of the result.
            Some((Expr::Cast(_), texts @ [_, _])) if function == TO_TIMESTAMP_IN_ZONE_V3 => texts,
            _ => &call.args[..],
        };
        if !(1..=2).contains(&written.len()) || !written.iter().all(is_text) {
            return Ok(None);
        }
        let mut args = call.args.clone();
        args.push(lit(self.semantics.zone.to_string()));
        Ok(Some(self.functions.udf(function)?.call(args)))
    }

    /// Passes the times of a call as UTC readings, whose differences are elapsed time.
    fn in_utc(&self, call: &ScalarFunction, schema: &DFSchema) -> Result<Expr> {
        let mut args = call.args.clone();
        let Some(instant) = args.iter().find_map(|it| instant_type_of(it, schema)) else {
            return Ok(Expr::ScalarFunction(call.clone()));
        };
        for time in args.iter_mut().skip(1) {
            let own = instant_type_of(time, schema).unwrap_or_else(|| instant.clone());
            let value = std::mem::take(time).cast_to(&own, schema)?;
            *time = cast_in_zone(value, &without_instants(&own), Zone::UTC, self.functions)?;
        }
        Ok(call.func.call(args))
    }

    /// Rounds the second argument of a call in local time, and converts the result to an instant.
    fn rounded(
        &self,
        call: &ScalarFunction,
        local: impl Fn() -> Expr,
        is_below_day: bool,
        schema: &DFSchema,
    ) -> Result<Option<Expr>> {
        let Some(time) = call.args.get(1) else { return Ok(None) };
        let Some(instant) = instant_type_of(time, schema) else { return Ok(None) };
        if !is_below_day {
            return Ok(Some(Expr::Cast(Cast::new(Box::new(local()), instant))));
        }
        let args = vec![local(), time.clone(), lit(self.semantics.zone.to_string())];
        Ok(Some(self.functions.udf(INSTANT_NEAR)?.call(args)))
    }

    /// Rewrites `instant ± interval`, unless the interval has a fixed length.
    fn sum(&self, operation: &BinaryExpr, schema: &DFSchema) -> Result<Option<Expr>> {
        let BinaryExpr { left, op, right } = operation;
        // Flink adds days and months in UTC.
        if !matches!(op, Operator::Plus | Operator::Minus) || self.semantics.is_flink() {
            return Ok(None);
        }
        // The right operand is typed first, because the left one may be a long chain.
        let (time, by) = match right.get_type(schema) {
            Ok(DataType::Interval(_) | DataType::Duration(_)) => (left, right),
            Ok(DataType::Timestamp(..)) if *op == Operator::Plus => (right, left),
            _ => return Ok(None),
        };
        if instant_type_of(time, schema).is_none() {
            return Ok(None);
        }
        let varies = interval_of(by).is_none_or(|by| by.months != 0 || by.days != 0);
        let by = match by.get_type(schema) {
            Ok(DataType::Interval(IntervalUnit::MonthDayNano)) if varies => (**by).clone(),
            Ok(DataType::Duration(_)) if is_of_days(by, schema) => {
                self.functions.udf(INTERVAL_IN_DAYS)?.call(vec![(**by).clone()])
            }
            _ => return Ok(None),
        };
        let by = if *op == Operator::Minus { Expr::Negative(Box::new(by)) } else { by };
        let args = vec![(**time).clone(), by, lit(self.semantics.zone.to_string())];
        Ok(Some(self.functions.udf(ADD_IN_ZONE)?.call(args)))
    }
}

fn instant_type_of(expr: &Expr, schema: &DFSchema) -> Option<DataType> {
    expr.get_type(schema).ok().filter(is_instant)
}

/// Casts an expression to local time if it is an instant.
fn local(expr: &Expr, schema: &DFSchema) -> Expr {
    match instant_type_of(expr, schema) {
        Some(instant) => Expr::Cast(Cast::new(Box::new(expr.clone()), without_instants(&instant))),
        None => expr.clone(),
    }
}

/// Returns the unit that a constant names, in lower case and in the singular.
fn unit_of(expr: &Expr) -> Option<String> {
    let name = constant_value(expr)?.try_as_str()??.to_lowercase();
    Some(
        name.trim_matches(['\'', '"'])
            .trim_start_matches("sql_tsi_")
            .trim_end_matches('s')
            .to_owned(),
    )
}

fn interval_of(expr: &Expr) -> Option<IntervalMonthDayNano> {
    let value = constant_value(expr)?.cast_to(&DataType::Interval(IntervalUnit::MonthDayNano));
    match value {
        Ok(ScalarValue::IntervalMonthDayNano(interval)) => interval,
        _ => None,
    }
}

/// Casts the default of LEAD and LAG, which DataFusion would convert in UTC.
fn with_typed_default(call: &WindowFunction, schema: &DFSchema) -> Option<Expr> {
    let ("lead" | "lag", [value, _, default]) = (call.fun.name(), call.params.args.as_slice())
    else {
        return None;
    };
    let to = value.get_type(schema).ok()?;
    super::converts_instants(&default.get_type(schema).ok()?, &to).then(|| {
        let mut call = call.clone();
        call.params.args[2] = Expr::Cast(Cast::new(Box::new(default.clone()), to));
        Expr::from(call)
    })
}

/// Rejects a RANGE of months over instants, because frames count months in UTC.
fn refuse_range_of_months(call: &WindowFunction, schema: &DFSchema) -> Result<()> {
    let has_months = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) => {
            interval_of(&lit(offset.clone())).is_some_and(|interval| interval.months != 0)
        }
        WindowFrameBound::CurrentRow => false,
    };
    let (frame, key) = (&call.params.window_frame, call.params.order_by.first());
    let is_refused = frame.units == WindowFrameUnits::Range
        && key.is_some_and(|key| instant_type_of(&key.expr, schema).is_some())
        && (has_months(&frame.start_bound) || has_months(&frame.end_bound));
    if !is_refused {
        return Ok(());
    }
    let message = "a RANGE of months over a TIMESTAMP_LTZ outside UTC is not supported";
    Err(fail(unsupported(Span::empty(), message).with_help("order by CAST(… AS TIMESTAMP)")))
}

/// Rejects a TO_CHAR pattern with a zone, an offset or the seconds since 1970, because local time
/// has none of them.
fn refuse_zone_fields(call: &ScalarFunction) -> Result<()> {
    let pattern = call.args.get(1).and_then(constant_value);
    let Some(pattern) = pattern.as_ref().and_then(ScalarValue::try_as_str).flatten() else {
        return Ok(());
    };
    let mut fields = pattern.split("%%").flat_map(|part| part.split('%').skip(1));
    if fields.any(|field| field.trim_start_matches(['-', '_', '0']).starts_with('s')) {
        let message = "TO_CHAR with %s is not supported in a time zone other than UTC";
        return Err(fail(unsupported(Span::empty(), message).with_help("use UNIX_TIMESTAMP")));
    }
    let upper = pattern.to_uppercase();
    let mut unquoted = upper.split('"').step_by(2);
    if pattern.contains('%') || !unquoted.any(|part| part.contains("TZ") || part.contains("OF")) {
        return Ok(());
    }
    let message = "TO_CHAR with TZ or OF is not supported in a time zone other than UTC";
    Err(fail(unsupported(Span::empty(), message).with_help("use DATE_FORMAT with the field XXX")))
}
