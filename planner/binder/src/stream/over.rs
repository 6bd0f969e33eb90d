//! Properties of window functions (OVER), and the detection of those that never retract.

use arrow::datatypes::{DataType, IntervalMonthDayNano};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::functions_aggregate::first_last::{first_value_udaf, last_value_udaf};
use datafusion::functions_aggregate::min_max::max_udaf;
use datafusion::logical_expr::expr::{
    AggregateFunction, NullTreatment, WindowFunction, WindowFunctionParams,
};
use datafusion::logical_expr::{
    Expr, ExprSchemable, SortExpr, Window, WindowFrameBound, WindowFrameUnits,
    WindowFunctionDefinition, lit,
};
use rainstorm_core::graph::{ChangelogMode, Distance, RunningFrame};
use rainstorm_core::time::nanos_of_unit;
use rainstorm_functions::interval_length;

use super::property::{OutputWatermark, Properties, State, TimeColumn};
use super::rules::{column_of, is_processing_time, unaliased};

/// Window functions over append-only input that are ordered by a time attribute, and whose frames
/// end at or before the current row. Each row is emitted once.
pub struct RunningCalls {
    /// The sort keys. Empty if rows are processed in arrival order.
    pub order_by: Vec<SortExpr>,
    /// Each call as an aggregate, with its frame and its value for an empty frame.
    pub calls: Vec<(AggregateFunction, RunningFrame, Option<ScalarValue>)>,
}

impl RunningCalls {
    /// Returns the calls of a node if all of them qualify. Frame offsets are valid only after
    /// coercion.
    pub fn of(window: &Window, input: &Properties) -> Option<Self> {
        let calls = window.window_expr.iter().map(|expr| match unaliased(expr) {
            Expr::WindowFunction(call) => Some(&**call),
            _ => None,
        });
        let (calls, schema) = (calls.collect::<Option<Vec<_>>>()?, window.input.schema());
        let mut order_by = calls.first()?.params.order_by.clone();
        let time = order_by
            .first_mut()
            .filter(|it| it.asc && input.changes == ChangelogMode::AppendOnly)?;
        time.expr = uncounted(&time.expr, schema).clone();
        if is_arrival(&time.expr, schema, input) {
            order_by.clear();
        } else {
            input.times[column_of(&time.expr, schema)?]?
                .above_watermark()
                .and(input.watermark.domain())?;
        }
        Some(Self {
            order_by,
            calls: calls.into_iter().map(|it| as_aggregate(it, schema)).collect::<Option<_>>()?,
        })
    }
}

/// Returns whether ordering by an expression means ordering by arrival.
pub fn is_arrival(expr: &Expr, schema: &DFSchema, input: &Properties) -> bool {
    is_processing_time(expr)
        || column_of(expr, schema).is_some_and(|it| input.times[it] == Some(TimeColumn::Processing))
}

/// Returns whether any sort key orders by arrival.
pub fn goes_by_arrival(order_by: &[SortExpr], schema: &DFSchema, input: &Properties) -> bool {
    order_by.iter().any(|sort| is_arrival(&sort.expr, schema, input))
}

/// Returns the time column that coercion turned into an integer for a RANGE with offsets.
fn uncounted<'a>(key: &'a Expr, schema: &DFSchema) -> &'a Expr {
    let Expr::Cast(cast) = unaliased(key) else { return key };
    match key.get_type(schema).ok() {
        Some(DataType::Int64 | DataType::Decimal128(_, 0)) => uncounted(&cast.expr, schema),
        same if same == cast.expr.get_type(schema).ok() => uncounted(&cast.expr, schema),
        _ => key,
    }
}

fn as_aggregate(
    call: &WindowFunction,
    schema: &DFSchema,
) -> Option<(AggregateFunction, RunningFrame, Option<ScalarValue>)> {
    let params = &call.params;
    let of = |function, args| {
        AggregateFunction::new_udf(
            function,
            args,
            params.distinct,
            params.filter.clone(),
            Vec::new(),
            params.null_treatment,
        )
    };
    let rows = |start: Option<i64>, end: i64| RunningFrame {
        is_range: false,
        start: start.map(Into::into),
        end: end.into(),
    };
    let function = match (&call.fun, call.fun.name()) {
        (WindowFunctionDefinition::AggregateUDF(function), _) => function.clone(),
        (_, "first_value") => first_value_udaf(),
        (_, "last_value") => last_value_udaf(),
        (_, "row_number") => {
            return Some((of(count_udaf(), vec![lit(1_i64)]), rows(None, 0), None));
        }
        (_, "lag") if params.null_treatment != Some(NullTreatment::IgnoreNulls) => {
            let (value, rest) = params.args.split_first()?;
            let rest =
                rest.iter().map(|it| unaliased(it).as_literal()).collect::<Option<Vec<_>>>()?;
            let distance = rest.first().map_or(Some(1), |it| whole(it))?;
            return Some((
                of(max_udaf(), vec![value.clone()]),
                rows(Some(distance), distance),
                rest.get(1).copied().cloned(),
            ));
        }
        _ => return None,
    };
    Some((of(function, params.args.clone()), frame_of(params, schema)?, None))
}

fn frame_of(params: &WindowFunctionParams, schema: &DFSchema) -> Option<RunningFrame> {
    let frame = &params.window_frame;
    let distance = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::CurrentRow => Some(Distance::default()),
        _ if frame.units == WindowFrameUnits::Groups => None,
        // The offset as written, before coercion.
        WindowFrameBound::Preceding(ScalarValue::Utf8(_)) => Some(Distance::default()),
        WindowFrameBound::Preceding(ScalarValue::IntervalMonthDayNano(Some(interval))) => {
            let unit = nanos_of_unit(&params.order_by.first()?.expr.get_type(schema).ok()?);
            let units =
                |it| i64::try_from(interval_length(it) / i128::from(unit)).unwrap_or(i64::MAX);
            Some(Distance {
                months: interval.months.into(),
                units: units(IntervalMonthDayNano { months: 0, ..*interval }),
                units_per_day: units(IntervalMonthDayNano::new(0, 1, 0)),
            })
        }
        WindowFrameBound::Preceding(distance) => whole(distance).map(Into::into),
        WindowFrameBound::Following(_) => None,
    };
    let start =
        if frame.start_bound.is_unbounded() { None } else { Some(distance(&frame.start_bound)?) };
    let is_range = frame.units != WindowFrameUnits::Rows;
    // Rows leave a RANGE frame by their time alone.
    let is_by_time = !is_range || start.is_none() || params.order_by.len() == 1;
    is_by_time.then_some(RunningFrame { is_range, start, end: distance(&frame.end_bound)? })
}

fn whole(value: &ScalarValue) -> Option<i64> {
    let number = value.data_type().is_numeric().then(|| value.cast_to(&DataType::Int64))?;
    i64::try_from(number.ok()?).ok().filter(|number| *number >= 0)
}

/// Unless the calls are [running](RunningCalls), a new row can change the results of earlier rows.
/// Bounded input is then computed once, at its end.
pub(super) fn properties(window: &Window, input: &Properties) -> Properties {
    let columns = window.schema.fields().len();
    let Some(running) = RunningCalls::of(window, input) else {
        return recomputed(columns, input);
    };
    let mut known = Properties { state: State::EveryKey, ..input.passed() };
    known.times.resize(columns, None);
    if let Some(time) =
        running.order_by.first().and_then(|it| column_of(&it.expr, window.input.schema()))
    {
        known.waits = true;
        // The watermark may pass a buffered row's other times, and `window_time` precedes the end.
        for (column, other) in known.times.iter_mut().enumerate() {
            *other = other.filter(|other| column == time || *other == TimeColumn::Processing);
            *other = other
                .filter(|other| !matches!(other, TimeColumn::Window(super::WindowPart::End, _)));
        }
        if let OutputWatermark::Passes(domain) = known.watermark {
            known.watermark = OutputWatermark::Delayed(domain);
        }
    }
    known
}

/// Returns the properties of rows with appended columns that any other row of their key can change.
pub(super) fn recomputed(columns: usize, input: &Properties) -> Properties {
    Properties {
        changes: if input.bounded { ChangelogMode::AppendOnly } else { ChangelogMode::Retract },
        upsert_keys: input.upsert_keys.clone(),
        state: State::EveryRow,
        ..Properties::plain(columns, input.bounded)
    }
}
