//! Evaluates window frames that DataFusion cannot.
//!
//! DataFusion assumes that neither bound of a frame ever moves backwards, and that an aggregate can
//! retract the rows that leave the frame. But a month before March 31 at 1:00 is earlier than a
//! month before March 30 at noon, and BIT_OR has no inverse. Such a call is replaced by a function
//! over the whole partition that computes the frames itself. So is a call whose results may each be
//! as large as the partition, because DataFusion does not count their memory.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, new_empty_array};
use arrow::compute::{SortOptions, cast, filter};
use arrow::datatypes::{DataType, FieldRef, Int64Type, IntervalMonthDayNano, Schema};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::window_state::WindowFrameContext;
use datafusion::logical_expr::{
    PartitionEvaluator, Signature, Volatility, WindowFrame, WindowFrameBound,
    WindowFunctionDefinition, WindowUDF, WindowUDFImpl,
};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::{Column, Literal};
use datafusion::physical_plan::windows::create_udwf_window_expr;
use rainstorm_core::cancellation::check_cancelled;
use rainstorm_core::memory::generated::Tally;
use rainstorm_core::time::calendar::months_later;
use rainstorm_core::time::{DAY_MS, nanos_of_unit};

use crate::aggregate::sliding;
use crate::{aggregate_name, interval_length, is_counted};

/// A window function call with its frame. The fallback function takes the call's arguments, then
/// its FILTER predicate, then its ORDER BY keys.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub struct FramedCall {
    pub function: WindowFunctionDefinition,
    pub distinct: bool,
    pub frame: WindowFrame,
    pub order: Vec<SortOptions>,
    pub output: FieldRef,
}

#[doc(hidden)]
impl FramedCall {
    /// Returns the fallback function, or `None` if DataFusion evaluates the call correctly.
    pub fn stand_in(self) -> Option<WindowFunctionDefinition> {
        let name = aggregate_name(self.function.name());
        let is_needed = match self.function {
            WindowFunctionDefinition::AggregateUDF(ref function) => {
                let retracts = matches!(name, "count" | "min" | "max")
                    || is_counted(function)
                    || sliding::has(name);
                // DataFusion shares one string among the rows whose frame is the whole partition.
                let is_wide = name == "array_agg"
                    || name == "string_agg" && !self.frame.end_bound.is_unbounded();
                is_wide
                    || self.has_months()
                    || !self.frame.is_ever_expanding() && (self.distinct || !retracts)
            }
            WindowFunctionDefinition::WindowUDF(_) => {
                self.has_months() && matches!(name, "first_value" | "last_value" | "nth_value")
            }
        };
        is_needed.then(|| self.over_partition())
    }

    /// Returns the fallback function, which gets all rows of a partition at once.
    pub fn over_partition(self) -> WindowFunctionDefinition {
        let signature = Signature::variadic_any(Volatility::Immutable);
        Arc::new(WindowUDF::from(Fallback(self, signature))).into()
    }

    fn has_months(&self) -> bool {
        [&self.frame.start_bound, &self.frame.end_bound].into_iter().any(|it| reach(it).months != 0)
    }

    /// Returns the frame of each row.
    fn frames(&self, keys: &[ArrayRef], rows: usize) -> Result<Vec<Range<usize>>> {
        if let ([times], [order], true) = (keys, self.order.as_slice(), self.has_months()) {
            return self.calendar_frames(times, *order);
        }
        let mut search = WindowFrameContext::new(Arc::new(self.frame.clone()), self.order.clone());
        let mut last = 0..0;
        let next = |row| {
            last = search.calculate_range(keys, &last, rows, row)?;
            Ok(last.clone())
        };
        (0..rows).map(next).collect()
    }

    fn calendar_frames(&self, times: &ArrayRef, order: SortOptions) -> Result<Vec<Range<usize>>> {
        let unit_nanos = nanos_of_unit(times.data_type());
        let (rows, nulls) = (times.len(), times.null_count());
        let (untimed, timed) = if order.nulls_first {
            (0..nulls, nulls..rows)
        } else {
            (rows - nulls..rows, 0..rows - nulls)
        };
        let counts = cast(times, &DataType::Int64)?;
        let counts = counts.as_primitive::<Int64Type>().values();
        let sign: i8 = if order.descending { -1 } else { 1 };
        // Finds the first row at or after a row's bound or, with `beyond`, strictly after it.
        let find = |row: usize, bound: &WindowFrameBound, beyond: bool| {
            let sign_of_bound =
                if matches!(bound, WindowFrameBound::Preceding(_)) { -sign } else { sign };
            let (reach, time) = (reach(bound), counts[row]);
            let months = i64::from(sign_of_bound) * i64::from(reach.months);
            let rest = interval_length(IntervalMonthDayNano { months: 0, ..reach });
            let bound = months_later(time, DAY_MS * 1_000_000 / unit_nanos, months)
                + i128::from(sign_of_bound) * rest / i128::from(unit_nanos);
            let is_before =
                |time: &i64| i128::from(sign) * (i128::from(*time) - bound) < i128::from(beyond);
            timed.start + counts[timed.clone()].partition_point(is_before)
        };
        let (start, end) = (&self.frame.start_bound, &self.frame.end_bound);
        let frame = |row: usize| {
            let near = if untimed.contains(&row) {
                untimed.clone()
            } else {
                find(row, start, false)..find(row, end, true)
            };
            let first = if start.is_unbounded() { 0 } else { near.start };
            first..if end.is_unbounded() { rows } else { near.end.max(first) }
        };
        Ok((0..rows).map(frame).collect())
    }
}

/// Returns the distance of an interval bound from its row.
fn reach(bound: &WindowFrameBound) -> IntervalMonthDayNano {
    match bound {
        WindowFrameBound::Preceding(ScalarValue::IntervalMonthDayNano(Some(it)))
        | WindowFrameBound::Following(ScalarValue::IntervalMonthDayNano(Some(it))) => *it,
        _ => IntervalMonthDayNano::ZERO,
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Fallback(FramedCall, Signature);

impl WindowUDFImpl for Fallback {
    fn name(&self) -> &str {
        self.0.function.name()
    }

    fn signature(&self) -> &Signature {
        &self.1
    }

    fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef> {
        Ok(Arc::new(self.0.output.as_ref().clone().with_name(args.name())))
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        let call = self.0.clone();
        let count = args.input_exprs().len() - call.order.len() - 1;
        let schema = Schema::new(&args.input_fields()[..count]);
        // Literals are kept, because functions inspect their constant arguments.
        let argument = |(index, expr): (usize, &PhysicalExprRef)| -> PhysicalExprRef {
            if expr.is::<Literal>() {
                Arc::clone(expr)
            } else {
                Arc::new(Column::new(schema.field(index).name(), index))
            }
        };
        let exprs: Vec<_> = args.input_exprs()[..count].iter().enumerate().map(argument).collect();
        let name = call.output.name().clone();
        let function = match &call.function {
            WindowFunctionDefinition::AggregateUDF(function) => {
                let builder = AggregateExprBuilder::new(Arc::clone(function), exprs)
                    .schema(Arc::new(schema))
                    .alias(name)
                    .with_ignore_nulls(args.ignore_nulls())
                    .with_distinct(call.distinct);
                Function::Aggregate(Box::new(builder.build()?))
            }
            WindowFunctionDefinition::WindowUDF(function) => Function::Pick(
                create_udwf_window_expr(function, &exprs, &schema, name, args.ignore_nulls())?
                    .create_evaluator()?,
            ),
        };
        Ok(Box::new(Evaluator { call, function }))
    }
}

#[derive(Debug)]
struct Evaluator {
    call: FramedCall,
    function: Function,
}

#[derive(Debug)]
enum Function {
    Aggregate(Box<AggregateFunctionExpr>),
    /// Takes one value of a frame, or of the partition.
    Pick(Box<dyn PartitionEvaluator>),
}

impl PartitionEvaluator for Evaluator {
    fn evaluate_all(&mut self, values: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        if rows == 0 {
            return Ok(new_empty_array(self.call.output.data_type()));
        }
        let (args, rest) = values.split_at(values.len() - self.call.order.len() - 1);
        if let Function::Pick(shift) = &mut self.function
            && !shift.uses_window_frame()
        {
            return shift.evaluate_all(args, rows);
        }
        let frames = self.call.frames(&rest[1..], rows)?;
        let results = match &mut self.function {
            Function::Aggregate(aggregate) => {
                let slides = !self.call.frame.is_ever_expanding();
                aggregated(aggregate, slides, args, rest[0].as_boolean(), &frames)
            }
            Function::Pick(pick) => frames.iter().map(|frame| pick.evaluate(args, frame)).collect(),
        };
        ScalarValue::iter_to_array(results?)
    }
}

/// Computes the aggregate of each frame, incrementally from the previous frame if possible.
fn aggregated(
    aggregate: &AggregateFunctionExpr,
    slides: bool,
    args: &[ArrayRef],
    taken: &BooleanArray,
    frames: &[Range<usize>],
) -> Result<Vec<ScalarValue>> {
    // BIT_XOR can retract rows, but does not return to NULL when its frame is empty.
    let retracts = slides
        && aggregate.fun().name() != "bit_xor"
        && aggregate.create_sliding_accumulator().is_ok();
    let fresh = || {
        if retracts {
            aggregate.create_sliding_accumulator()
        } else {
            aggregate.create_accumulator()
        }
    };
    let part = |rows: Range<usize>| -> Result<Vec<ArrayRef>> {
        let taken = taken.slice(rows.start, rows.len());
        args.iter().map(|it| Ok(filter(&it.slice(rows.start, rows.len()), &taken)?)).collect()
    };
    let (mut accumulator, mut held, mut results) = (fresh()?, 0..0, Tally::default());
    let of_frame = |frame: &Range<usize>| {
        check_cancelled()?;
        if frame.is_empty() {
            return aggregate.default_value(aggregate.field().data_type());
        }
        let can_start = frame.start == held.start || retracts && held.contains(&frame.start);
        if !can_start || frame.end < held.end {
            (accumulator, held) = (fresh()?, frame.start..frame.start);
        }
        if held.end < frame.end {
            accumulator.update_batch(&part(held.end..frame.end)?)?;
        }
        if held.start < frame.start {
            accumulator.retract_batch(&part(held.start..frame.start)?)?;
        }
        held = frame.clone();
        let result = accumulator.evaluate()?;
        // The column of all results is a second copy.
        results.add(2 * (result.size() - size_of::<ScalarValue>()))?;
        Ok(result)
    };
    frames.iter().map(of_frame).collect()
}
