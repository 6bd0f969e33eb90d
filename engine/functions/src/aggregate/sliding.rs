//! Sums and statistical moments of floats over a sliding window frame.
//!
//! Rows that leave the frame are not subtracted: a NaN or an infinity would never go away, and a
//! large value would cancel the digits of small ones. Instead, rows are kept in a queue of two
//! stacks with partial aggregates (Tangwongsan, Hirzel and Schneider, 2017). The amortized cost per
//! row does not depend on the size of the frame.

use arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::Accumulator;
use datafusion::logical_expr::function::AccumulatorArgs;

/// The first and the last argument of a row: `y` and `x` of a regression.
type Point = [f64; 2];
/// Computes a function's result from the moments of at least one row.
type Finish = fn(&Moments) -> Option<f64>;

/// Returns the sliding accumulator for a call, if this module supports it.
pub(crate) fn accumulator(function: &str, args: &AccumulatorArgs) -> Option<Box<dyn Accumulator>> {
    let of_floats = args.expr_fields.iter().all(|field| *field.data_type() == DataType::Float64);
    let finish = finish_of(function).filter(|_| of_floats && !args.is_distinct)?;
    let (older, newer, of_newer) = Default::default();
    Some(Box::new(Sliding { older, newer, of_newer, finish }))
}

/// Returns whether this module has an accumulator for a function.
pub(crate) fn has(function: &str) -> bool {
    finish_of(function).is_some()
}

fn finish_of(function: &str) -> Option<Finish> {
    Some(match function {
        "sum" => |it| Some(it.sums[0]),
        "avg" | "regr_avgy" => |it| Some(it.sums[0] / it.count),
        "regr_avgx" => |it| Some(it.sums[1] / it.count),
        "var" | "covar_samp" => Moments::of_sample,
        "var_pop" | "covar_pop" => |it| Some(it.products / it.count),
        "stddev" => |it| it.of_sample().map(f64::sqrt),
        "stddev_pop" => |it| Some((it.products / it.count).sqrt()),
        "corr" => Moments::correlation,
        "regr_r2" => |it| it.correlation().map(|r| r * r),
        "regr_slope" => Moments::slope,
        "regr_intercept" => |it| Some(it.means[0] - it.slope()? * it.means[1]),
        "regr_syy" => |it| Some(it.squares[0]),
        "regr_sxx" => |it| Some(it.squares[1]),
        "regr_sxy" => |it| Some(it.products),
        _ => return None,
    })
}

/// The partial aggregate of some rows. Squares and products are of deviations from the means.
#[derive(Debug, Clone, Copy, Default)]
struct Moments {
    count: f64,
    sums: Point,
    means: Point,
    squares: Point,
    products: f64,
}

impl Moments {
    fn of(point: Point) -> Self {
        let squares = point.map(|value| if value.is_finite() { 0.0 } else { f64::NAN });
        Self { count: 1.0, sums: point, means: point, squares, products: squares[0] + squares[1] }
    }

    /// Merges two partial aggregates (Chan, Golub, LeVeque 1979).
    fn with(self, other: Self) -> Self {
        if self.count == 0.0 || other.count == 0.0 {
            return if self.count == 0.0 { other } else { self };
        }
        let count = self.count + other.count;
        let (share, apart) =
            (other.count / count, [0, 1].map(|at| other.means[at] - self.means[at]));
        let between = |one: usize, two: usize| apart[one] * apart[two] * self.count * share;
        Self {
            count,
            sums: [0, 1].map(|at| self.sums[at] + other.sums[at]),
            means: [0, 1].map(|at| self.means[at] + apart[at] * share),
            squares: [0, 1].map(|at| self.squares[at] + other.squares[at] + between(at, at)),
            products: self.products + other.products + between(0, 1),
        }
    }

    fn of_sample(&self) -> Option<f64> {
        (self.count > 1.0).then(|| self.products / (self.count - 1.0))
    }

    fn slope(&self) -> Option<f64> {
        (self.squares[1] != 0.0).then(|| self.products / self.squares[1])
    }

    fn correlation(&self) -> Option<f64> {
        let [one, other] = self.squares.map(f64::sqrt);
        (one != 0.0 && other != 0.0).then(|| self.products / one / other)
    }
}

#[derive(Debug)]
struct Sliding {
    /// For each older row, oldest last, the aggregate of it and the newer rows in this stack.
    older: Vec<Moments>,
    newer: Vec<Point>,
    of_newer: Moments,
    finish: Finish,
}

/// Returns the rows without a NULL.
fn points(values: &[ArrayRef]) -> impl Iterator<Item = Point> {
    let [y, x]: [&Float64Array; 2] =
        [0, values.len() - 1].map(|at| values[at].as_primitive::<Float64Type>());
    let rows = (0..y.len()).filter(move |row| y.is_valid(*row) && x.is_valid(*row));
    rows.map(move |row| [y.value(row), x.value(row)])
}

impl Accumulator for Sliding {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for point in points(values) {
            self.newer.push(point);
            self.of_newer = self.of_newer.with(Moments::of(point));
        }
        Ok(())
    }

    /// Rows are retracted in arrival order.
    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for _ in points(values) {
            if self.older.is_empty() {
                let mut behind = Moments::default();
                self.older.extend(self.newer.drain(..).rev().map(|point| {
                    behind = Moments::of(point).with(behind);
                    behind
                }));
                self.of_newer = Moments::default();
            }
            self.older.pop();
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let all = self.older.last().copied().unwrap_or_default().with(self.of_newer);
        Ok(ScalarValue::Float64(if all.count > 0.0 { (self.finish)(&all) } else { None }))
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a frame has no state")
    }

    fn merge_batch(&mut self, _states: &[ArrayRef]) -> Result<()> {
        internal_err!("frames are not merged")
    }

    fn size(&self) -> usize {
        size_of_val(self)
            + self.older.capacity() * size_of::<Moments>()
            + self.newer.capacity() * size_of::<Point>()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::RecordBatch;
    use datafusion::functions_aggregate::all_default_aggregate_functions;
    use datafusion::logical_expr::AggregateUDF;
    use datafusion::physical_expr::aggregate::AggregateExprBuilder;
    use datafusion::physical_expr::expressions::col;
    use proptest::prelude::*;

    use super::*;
    use crate::aggregates;

    fn number(accumulator: &mut dyn Accumulator) -> Option<f64> {
        let ScalarValue::Float64(number) = accumulator.evaluate().unwrap() else {
            panic!("a DOUBLE")
        };
        number
    }

    proptest! {
        #[test]
        fn a_frame_comes_to_what_its_rows_do_whatever_has_left_it(
            gone in prop::collection::vec(prop_oneof![Just(f64::NAN), Just(f64::INFINITY), Just(1e30)], 0..4),
            rows in prop::collection::vec([prop::option::weighted(0.9, -9..9), prop::option::weighted(0.9, -9..9)], 0..12),
            length in 1..6_usize,
        ) {
            let column = |at: usize| {
                let rest = rows.iter().map(|row| row[at].map(f64::from));
                Arc::new(gone.iter().copied().map(Some).chain(rest).collect::<Float64Array>()) as ArrayRef
            };
            let all = RecordBatch::try_from_iter_with_nullable([("y", column(0), true), ("x", column(1), true)]).unwrap();
            for theirs in all_default_aggregate_functions().into_iter().filter(|it| has(it.name())) {
                let name = theirs.name().to_owned();
                let count = if name.starts_with("co") || name.starts_with("regr") { 2 } else { 1 };
                let call = |function: Arc<AggregateUDF>| {
                    let args = ["y", "x"].map(|name| col(name, all.schema_ref()).unwrap())[..count].to_vec();
                    AggregateExprBuilder::new(function, args).schema(all.schema()).alias("a").build().unwrap()
                };
                let ours = aggregates().into_iter().find(|it| it.name() == name).unwrap();
                let (mut frame, theirs) = (call(ours).create_sliding_accumulator().unwrap(), call(theirs));
                let part = |first, rows| all.slice(first, rows).columns()[..count].to_vec();
                for row in 0..all.num_rows() {
                    frame.update_batch(&part(row, 1)).unwrap();
                    let first = (row + 1).saturating_sub(length);
                    if first > 0 {
                        frame.retract_batch(&part(first - 1, 1)).unwrap();
                    }
                    let mut fresh = theirs.create_accumulator().unwrap();
                    fresh.update_batch(&part(first, row + 1 - first)).unwrap();
                    let (found, expected) = (number(&mut *frame), number(&mut *fresh));
                    let is_near = found.zip(expected).map_or(found == expected, |(a, b)| (a - b).abs() < 1e-9);
                    prop_assert!(first < gone.len() || is_near, "{name} at {row}: {found:?}, not {expected:?}");
                }
            }
        }
    }
}
