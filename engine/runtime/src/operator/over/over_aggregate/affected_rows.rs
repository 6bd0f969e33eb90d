//! Finds the rows of a group that must be recomputed after a change.

use std::cmp::Ordering;

use arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::expressions::Literal;
use rainstorm_core::graph::OverCall;
use rainstorm_core::work;
use rainstorm_functions::aggregate_name;

use crate::state::memory::pages::ArenaRef;
use crate::state::memory::ranked::RankedRow;
use crate::state::table::ordered_groups::OrderedGroups;

/// Returns how many rows before or after its own a call's result depends on at most. `None` means
/// that it may depend on all rows of the group.
pub(crate) fn reach(call: &OverCall) -> Option<usize> {
    let is_exact = match aggregate_name(call.function.name()) {
        "lead" | "lag" if call.ignore_nulls => return None,
        "lead" | "lag" => {
            let Some(offset) = call.args.get(1) else { return Some(1) };
            return distance(offset.downcast_ref::<Literal>()?.value());
        }
        "first_value" | "last_value" | "nth_value" | "count" | "min" | "max" | "bool_and"
        | "bool_or" | "median" | "percentile_cont" => true,
        // The rounding of a sliding float sum depends on its first row, so a retraction computed
        // from part of the group could differ from the emitted row.
        "sum" | "avg" => !call.output.data_type().is_floating(),
        _ => false,
    };
    if !is_exact || call.frame.units != WindowFrameUnits::Rows {
        return None;
    }
    let of_bound = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::CurrentRow => Some(0),
        WindowFrameBound::Preceding(rows) | WindowFrameBound::Following(rows) => distance(rows),
    };
    Some(of_bound(&call.frame.start_bound)?.max(of_bound(&call.frame.end_bound)?))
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
    reach: Option<usize>,
) -> [Vec<ArenaRef>; 2] {
    let compare = |one: ArenaRef, other: ArenaRef| groups.row(one).cmp(groups.row(other));
    changes.sort_unstable_by(|one, other| compare(one.place, other.place));
    // The changed row itself, and twice the reach.
    let context = reach.map_or(usize::MAX, |reach| reach.saturating_mul(2).saturating_add(1));
    let group = groups.group(id);
    let mut rows: Vec<RankedRow> = Vec::new();
    if context.saturating_mul(changes.len()) < usize::try_from(group.len()).unwrap_or(0) {
        for change in &*changes {
            let (before, after) = groups.around(id, change.place);
            take_standing(before, context, &mut rows);
            take_standing(after, context, &mut rows);
        }
        rows.sort_unstable_by(|one, other| compare(one.place, other.place));
        rows.dedup_by(|one, other| compare(one.place, other.place).is_eq());
    } else {
        group.visit(|row| {
            rows.push(*row);
            true
        });
    }
    versions(groups, rows, changes, context)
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

/// Appends rows until `count` of them have a positive multiplicity.
fn take_standing<'a>(
    mut rows: impl Iterator<Item = &'a RankedRow>,
    mut count: usize,
    taken: &mut Vec<RankedRow>,
) {
    while count > 0
        && let Some(row) = rows.next()
    {
        count -= usize::from(row.copies > 0);
        taken.push(*row);
    }
}
