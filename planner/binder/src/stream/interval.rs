//! Extracts the time bounds of an interval join from its predicates.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::{Column, JoinSide};
use datafusion::logical_expr::{Between, BinaryExpr, Cast, Expr, Operator};
use rainstorm_core::graph::OneSidedBound;
use rainstorm_core::time::is_instant;
use rainstorm_functions::{ADD_IN_ZONE, TO_COARSER};
use rainstorm_parser::interval::floor_ms;

use super::rules::unaliased;

/// The most by which calendar days differ from days of 24 hours. Some zones have skipped a day.
const CLOCK_CHANGE_MAX_MS: i64 = 86_400_000;

/// The inclusive bounds that a join's predicates put on `left time - right time`.
#[derive(Debug, Clone, PartialEq)]
pub struct Bounds {
    /// The index of the time column in the left input.
    pub left_time: usize,
    /// The index of the time column in the right input.
    pub right_time: usize,
    pub lower_ms: i64,
    pub upper_ms: i64,
    /// The predicates that the bounds do not imply.
    pub rest: Vec<Expr>,
}

impl Bounds {
    /// Returns the single bound if the other one is open.
    pub(super) fn one_sided(&self) -> Option<OneSidedBound> {
        let times = [self.left_time, self.right_time];
        match (self.lower_ms, self.upper_ms) {
            (i64::MIN, reach_ms) => Some(OneSidedBound { side: 1, times, reach_ms }),
            (lower_ms, i64::MAX) => Some(OneSidedBound { side: 0, times, reach_ms: -lower_ms }),
            _ => None,
        }
    }
}

/// A time attribute of one side of a join.
#[derive(Debug, Clone, Copy)]
pub(super) struct Time {
    pub(super) side: JoinSide,
    /// The column's index in its side.
    pub(super) column: usize,
    /// Whether the column has sub-millisecond precision.
    pub(super) is_fine: bool,
}

/// Returns whether a type has sub-millisecond precision.
pub(super) fn is_fine(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(TimeUnit::Microsecond | TimeUnit::Nanosecond, _))
}

/// A time column plus a constant offset.
#[derive(Clone, Copy)]
struct Term {
    time: Time,
    plus_ms: i64,
    /// The maximum error in milliseconds, if a cast changes the unit or the interval is not exact.
    /// The bounds are widened by it, and the predicate is kept.
    off_ms: i64,
}

/// One comparison, as `left time - right time` against a constant.
struct Comparison {
    left_time: usize,
    right_time: usize,
    lower_ms: Option<i64>,
    upper_ms: Option<i64>,
    exact: bool,
}

/// Finds the bounds, one of which may be open. `time_of` identifies the columns that are time
/// attributes.
pub(super) fn bounds(
    conditions: &[Expr],
    on: &[(Expr, Expr)],
    time_of: impl Fn(&Column) -> Option<Time>,
) -> Option<Bounds> {
    let mut found: Option<(usize, usize)> = None;
    let (mut lower, mut upper) = (i64::MIN, i64::MAX);
    let mut rest = Vec::new();
    for condition in conditions {
        let comparisons = comparisons(condition, &time_of);
        let fits = |comparison: &Comparison| {
            let times = (comparison.left_time, comparison.right_time);
            found.is_none_or(|known| known == times)
        };
        let Some(comparisons) = comparisons.filter(|all| all.iter().all(fits)) else {
            rest.push(condition.clone());
            continue;
        };
        for comparison in &comparisons {
            found = Some((comparison.left_time, comparison.right_time));
            lower = lower.max(comparison.lower_ms.unwrap_or(i64::MIN));
            upper = upper.min(comparison.upper_ms.unwrap_or(i64::MAX));
        }
        if !comparisons.iter().all(|comparison| comparison.exact) {
            rest.push(condition.clone());
        }
    }
    // Equal times bound their difference. The equality remains a join key.
    for (left, right) in on {
        if let Some(equal) = comparison(left, Operator::Eq, right, &time_of)
            && found.is_none_or(|known| known == (equal.left_time, equal.right_time))
        {
            found = Some((equal.left_time, equal.right_time));
            lower = lower.max(equal.lower_ms.unwrap_or(i64::MIN));
            upper = upper.min(equal.upper_ms.unwrap_or(i64::MAX));
        }
    }
    let (left_time, right_time) = found?;
    Some(Bounds { left_time, right_time, lower_ms: lower, upper_ms: upper, rest })
}

fn comparisons(
    condition: &Expr,
    time_of: &impl Fn(&Column) -> Option<Time>,
) -> Option<Vec<Comparison>> {
    match condition {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            Some(vec![comparison(left, *op, right, time_of)?])
        }
        Expr::Between(Between { expr, negated: false, low, high }) => Some(vec![
            comparison(expr, Operator::GtEq, low, time_of)?,
            comparison(expr, Operator::LtEq, high, time_of)?,
        ]),
        _ => None,
    }
}

fn comparison(
    left: &Expr,
    op: Operator,
    right: &Expr,
    time_of: &impl Fn(&Column) -> Option<Time>,
) -> Option<Comparison> {
    let (first, second) = (term(left, time_of)?, term(right, time_of)?);
    let (first, op, second) = match (first.time.side, second.time.side) {
        (JoinSide::Left, JoinSide::Right) => (first, op, second),
        (JoinSide::Right, JoinSide::Left) => (second, op.swap()?, first),
        _ => return None,
    };
    // first.time + a <op> second.time + b means first.time - second.time <op> b - a.
    let distance = second.plus_ms.checked_sub(first.plus_ms)?;
    // With sub-millisecond precision, a strict bound cannot move to the next millisecond.
    let is_fine = first.time.is_fine || second.time.is_fine;
    let next_ms = i64::from(!is_fine);
    let (lower_ms, upper_ms) = match op {
        Operator::Eq => (Some(distance), Some(distance)),
        Operator::GtEq => (Some(distance), None),
        Operator::Gt => (Some(distance.checked_add(next_ms)?), None),
        Operator::LtEq => (None, Some(distance)),
        Operator::Lt => (None, Some(distance.checked_sub(next_ms)?)),
        _ => return None,
    };
    let strict = matches!(op, Operator::Gt | Operator::Lt);
    let off_ms = first.off_ms + second.off_ms;
    Some(Comparison {
        left_time: first.time.column,
        right_time: second.time.column,
        lower_ms: lower_ms.map(|lower| lower.saturating_sub(off_ms)),
        upper_ms: upper_ms.map(|upper| upper.saturating_add(off_ms)),
        exact: off_ms == 0 && !(strict && is_fine),
    })
}

fn term(expr: &Expr, time_of: &impl Fn(&Column) -> Option<Time>) -> Option<Term> {
    match unaliased(expr) {
        Expr::Column(column) => Some(Term { time: time_of(column)?, plus_ms: 0, off_ms: 0 }),
        Expr::Cast(Cast { expr, field }) => {
            let to = field.data_type();
            if !matches!(to, DataType::Timestamp(_, None)) && !is_instant(to) {
                return None;
            }
            later(term(expr, time_of)?, 0, 1)
        }
        Expr::ScalarFunction(call) if call.func.name() == ADD_IN_ZONE => {
            let [time, Expr::Literal(length, _), _] = call.args.as_slice() else { return None };
            later(term(time, time_of)?, floor_ms(length)?.0, CLOCK_CHANGE_MAX_MS)
        }
        // A cast to a lower precision.
        Expr::ScalarFunction(call) if call.func.name() == TO_COARSER => {
            later(term(call.args.first()?, time_of)?, 0, 1)
        }
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            let (time, length, sign) = match (op, left.as_ref(), right.as_ref()) {
                (Operator::Plus, time, Expr::Literal(length, _)) => (time, length, 1),
                (Operator::Plus, Expr::Literal(length, _), time) => (time, length, 1),
                (Operator::Minus, time, Expr::Literal(length, _)) => (time, length, -1),
                _ => return None,
            };
            let (ms, is_whole) = floor_ms(length)?;
            later(term(time, time_of)?, ms.checked_mul(sign)?, i64::from(!is_whole))
        }
        _ => None,
    }
}

/// Adds an offset, which may be inexact by some milliseconds.
fn later(term: Term, ms: i64, off_ms: i64) -> Option<Term> {
    let plus_ms = term.plus_ms.checked_add(ms)?;
    Some(Term { plus_ms, off_ms: term.off_ms + off_ms, ..term })
}
