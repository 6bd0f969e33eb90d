//! Finds the rows of a group that must be recomputed after a change.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, IntervalMonthDayNano};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::expressions::Literal;
use rainstorm_core::graph::OverCall;
use rainstorm_core::time::nanos_of_unit;
use rainstorm_core::{Error, Result, work};
use rainstorm_functions::aggregate_name;
use rainstorm_functions::exact::is_exact_variant;

use crate::state::memory::pages::ArenaRef;
use crate::state::memory::ranked::RankedRow;
use crate::state::table::ordered_groups::OrderedGroups;

/// The search for the end of a RANGE takes this many rows at once, or more.
const RANGE_ROWS_MIN: usize = 32;

/// How far from a row the rows can be that its results depend on.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Reach {
    rows: usize,
    /// The difference of their sort keys, if a call has a RANGE.
    range: Option<f64>,
}

impl Reach {
    /// Returns `None` if the result of a call may depend on all rows of the group.
    pub(crate) fn of(call: &OverCall) -> Option<Self> {
        let rows = |rows| Self { rows, range: None };
        let is_exact = match aggregate_name(call.function.name()) {
            "lead" | "lag" if call.ignore_nulls => return None,
            "lead" | "lag" => {
                let Some(offset) = call.args.get(1) else { return Some(rows(1)) };
                return distance(offset.downcast_ref::<Literal>()?.value()).map(rows);
            }
            "first_value" | "last_value" | "nth_value" | "count" | "min" | "max" | "bool_and"
            | "bool_or" | "median" | "percentile_cont" => true,
            // The rounding of other float sums depends on their first row, so a retraction computed
            // from part of the group could differ from the emitted row.
            "sum" | "avg" => {
                !call.output.data_type().is_floating() || is_exact_variant(call.function.name())
            }
            _ => false,
        };
        let bounds = [&call.frame.start_bound, &call.frame.end_bound];
        let offsets = bounds.into_iter().filter_map(|bound| match bound {
            WindowFrameBound::CurrentRow => None,
            WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) => {
                Some(offset)
            }
        });
        match call.frame.units {
            WindowFrameUnits::Rows if is_exact => {
                Some(rows(offsets.map(distance).try_fold(0, |most, rows| Some(rows?.max(most)))?))
            }
            // With an offset, there is exactly one sort key.
            WindowFrameUnits::Range if is_exact => {
                let lengths = offsets.map(length).collect::<Option<Vec<_>>>()?;
                Some(Self { rows: 0, range: Some(lengths.into_iter().reduce(f64::max)?) })
            }
            _ => None,
        }
    }

    /// Returns the reach of two calls together.
    pub(super) fn with(self, other: Self) -> Self {
        let range = self.range.into_iter().chain(other.range).reduce(f64::max);
        Self { rows: self.rows.max(other.rows), range }
    }
}

/// Returns at least the length of a RANGE offset, in nanoseconds if it is an interval. `None` stands for
/// UNBOUNDED too.
fn length(offset: &ScalarValue) -> Option<f64> {
    const HOUR: f64 = 3600e9;
    if let ScalarValue::IntervalMonthDayNano(interval) = offset {
        let IntervalMonthDayNano { months, days, nanoseconds } = (*interval)?;
        // A change of daylight saving time can add to the days.
        let days = 31.0 * f64::from(months).abs() + f64::from(days).abs();
        return Some(26.0 * HOUR * days + (nanoseconds as f64).abs());
    }
    offset.data_type().is_numeric().then_some(())?;
    f64::try_from(offset.cast_to(&DataType::Float64).ok()?).ok().map(f64::abs)
}

/// Returns a sort key in the unit of [`length`], or `None` if it is NULL or has another type.
fn position(key: &ArrayRef) -> Option<f64> {
    let (key, unit) = match key.data_type() {
        DataType::Date32 => (cast(key, &DataType::Int64).ok()?, 86_400e9),
        kind @ DataType::Timestamp(..) => {
            (cast(key, &DataType::Int64).ok()?, nanos_of_unit(kind) as f64)
        }
        // The bounds of frames would be rounded to FLOAT.
        DataType::Float32 => return None,
        kind if kind.is_numeric() => (Arc::clone(key), 1.0),
        _ => return None,
    };
    let key = cast(&key, &DataType::Float64).ok()?;
    Some(key.as_primitive::<Float64Type>().iter().next()?? * unit)
}

/// Returns the absolute value of a number of rows; `None` for NULL, which stands for UNBOUNDED.
fn distance(rows: &ScalarValue) -> Option<usize> {
    let rows = i64::try_from(rows.cast_to(&DataType::Int64).ok()?).ok()?;
    usize::try_from(rows.unsigned_abs()).ok()
}

/// Copies of a row that were added to a group since the last flush, or removed if negative.
#[derive(Debug, Clone, Copy)]
pub(super) struct Change {
    pub(super) place: ArenaRef,
    pub(super) copies: i32,
}

/// Returns rows of a group in order, as they were before `changes` and as they are now.
///
/// A change affects the results within `reach` of it, and those depend on the rows within `reach`
/// of them. Rows further away are left out. The outermost rows that remain get wrong results, but
/// the same ones before and after, so they are never emitted.
pub(super) fn affected_rows(
    groups: &OrderedGroups,
    id: u32,
    changes: &mut [Change],
    reach: Option<Reach>,
    sort_column: usize,
) -> Result<[Vec<ArenaRef>; 2]> {
    let compare = |one: ArenaRef, other: ArenaRef| groups.row(one).cmp(groups.row(other));
    changes.sort_unstable_by(|one, other| compare(one.place, other.place));
    // The changed row itself, and twice the reach.
    let context = reach.map_or(usize::MAX, |reach| reach.rows.saturating_mul(2).saturating_add(1));
    let range = reach.and_then(|reach| reach.range);
    let all = usize::try_from(groups.group(id).len()).unwrap_or(0);
    let mut rows: Vec<RankedRow> = Vec::new();
    let mut is_excerpt =
        context.max(range.map_or(0, |_| RANGE_ROWS_MIN)).saturating_mul(changes.len()) < all;
    let position_of =
        |place| Ok::<_, Error>(position(groups.decode(&[id], &[place])?.column(sort_column)));
    for change in changes.iter().take(if is_excerpt { usize::MAX } else { 0 }) {
        let own = if range.is_some() { position_of(change.place)? } else { None };
        let is_beyond = |row: &RankedRow| match range {
            Some(range) => Ok(are_apart(own, position_of(row.place)?, 2.0 * range)),
            None => Ok(true),
        };
        let (before, after) = groups.around(id, change.place);
        take_near(before, context, is_beyond, &mut rows)?;
        take_near(after, context, is_beyond, &mut rows)?;
        if rows.len() > all {
            is_excerpt = false;
            break;
        }
    }
    if is_excerpt {
        rows.sort_unstable_by(|one, other| compare(one.place, other.place));
        rows.dedup_by(|one, other| compare(one.place, other.place).is_eq());
    } else {
        rows.clear();
        groups.group(id).visit(|row| {
            rows.push(*row);
            true
        });
    }
    // All copies of a row are in the same RANGE.
    Ok(versions(groups, rows, changes, range.map_or(context, |_| usize::MAX)))
}

/// Returns whether two [positions](position) certainly differ by more than `distance`. NULLs are peers.
fn are_apart(one: Option<f64>, other: Option<f64>, distance: f64) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => {
            let rounding = (one.abs() + other.abs() + distance) * 8.0 * f64::EPSILON;
            (one - other).abs() > distance + rounding
        }
        _ => one.is_some() != other.is_some(),
    }
}

/// Returns some consecutive rows as they were before their sorted `changes` and as they are now. Of the
/// unchanged copies of a row, it keeps `context`.
pub(super) fn versions(
    groups: &OrderedGroups,
    rows: Vec<RankedRow>,
    changes: &[Change],
    context: usize,
) -> [Vec<ArenaRef>; 2] {
    work::count(rows.len());
    let compare = |one: ArenaRef, other: ArenaRef| groups.row(one).cmp(groups.row(other));
    let (mut rows, mut changes) = (rows.into_iter().peekable(), changes.iter().peekable());
    let [mut before, mut after] = [Vec::new(), Vec::new()];
    loop {
        let (place, now) = match (rows.peek().copied(), changes.peek()) {
            (None, None) => return [before, after],
            (Some(row), Some(change)) if compare(change.place, row.place) == Ordering::Less => {
                (change.place, 0)
            }
            (None, Some(change)) => (change.place, 0),
            (Some(row), _) => {
                rows.next();
                (row.place, row.copies)
            }
        };
        let mut then = now;
        while let Some(change) = changes.next_if(|it| compare(it.place, place).is_eq()) {
            then -= change.copies;
        }
        let [then, now] = [then, now].map(|copies| usize::try_from(copies).unwrap_or(0));
        // The copies in the middle of a long run of equal rows are out of reach too.
        let skipped = then.min(now).saturating_sub(context);
        before.extend(std::iter::repeat_n(place, then - skipped));
        after.extend(std::iter::repeat_n(place, now - skipped));
    }
}

/// Appends rows until `count` of them have a positive multiplicity, and the last is beyond the range. That
/// test is expensive, so the count doubles after each.
fn take_near<'a>(
    rows: impl Iterator<Item = &'a RankedRow>,
    count: usize,
    is_beyond: impl Fn(&RankedRow) -> Result<bool>,
    taken: &mut Vec<RankedRow>,
) -> Result<()> {
    let mut standing = 0;
    let mut next_test = count;
    for row in rows {
        standing += usize::from(row.copies > 0);
        taken.push(*row);
        if standing == next_test {
            if is_beyond(row)? {
                break;
            }
            next_test = (2 * next_test).max(RANGE_ROWS_MIN);
        }
    }
    Ok(())
}
