//! Finds the joins of a view that are cheaper with stored sides than with lookups.
//!
//! A lookup reads all rows of a key, and a stored side has only those that pass its filters. So a join stores
//! its sides if a lookup would read many rows and keep few, and if the sides are small. A stored side is also
//! sorted for a condition beside the keys, such as a range, and counts the matches of its rows.

use datafusion::logical_expr::{Expr, Join, LogicalPlan};
use rainstorm_binder::infer::choose_by_samples;
use rainstorm_binder::stream::{Derived, column_of};

use super::sizes::Size;
use crate::rewrite::samples::{Origin, names, rounded, sampled_size};

/// Reading fewer rows costs less than the rest of a tick.
const READ_ROWS_MIN: f64 = 1000.0;
/// If a lookup keeps more of its rows, their output costs about as much as reading them.
const KEPT_FRACTION_MAX: f64 = 0.125;
/// If a lookup reads this many rows for a further condition, sides of any size are stored.
const MANY_ROWS: f64 = 10_000.0;
/// Each view has its own copy of a stored side.
const STORED_ROWS_MAX: f64 = 250_000.0;

/// Returns whether a join that could look up indexes stores its sides instead.
pub(super) fn is_chosen(join: &Join, node: &Derived<'_>) -> bool {
    let [left, right] = keys_of(join).map(|keys| names(&keys));
    choose_by_samples(&format!("the join on ({left}) = ({right})"), &|| reason_to_store(node))
}

fn keys_of(join: &Join) -> [Vec<Expr>; 2] {
    let keys: (Vec<_>, Vec<_>) = join.on.iter().cloned().unzip();
    keys.into()
}

/// A join above one that stores rows must store rows too, so it can have the same reason.
fn reason_to_store(node: &Derived<'_>) -> Option<String> {
    let below = || node.inputs.iter().find_map(reason_to_store);
    let LogicalPlan::Join(join) = node.plan else { return below() };
    let sides = || node.inputs.iter().zip(keys_of(join));
    let tested = sides()
        .filter(|_| join.filter.is_some())
        .filter_map(|(side, keys)| large_lookup(side, &keys));
    let tested = tested.map(|(_, read)| read).reduce(f64::max);
    let for_condition = tested.map(|read| {
        format!(
            "stores its sides, because a lookup would test its condition on about {} rows",
            rounded(read)
        )
    });
    if tested.is_some_and(|read| read >= MANY_ROWS) {
        return for_condition;
    }
    let filtered = || sides().find_map(|(side, keys)| wasteful_lookup(side, &keys));
    let reason = for_condition.or_else(filtered).or_else(below)?;
    node.inputs.iter().all(|side| sampled_size(side).rows() <= STORED_ROWS_MAX).then_some(reason)
}

/// Returns the rows of a key and how many of them a lookup reads, if that is many.
fn large_lookup(side: &Derived<'_>, keys: &[Expr]) -> Option<(f64, f64)> {
    let columns: Vec<_> =
        keys.iter().filter_map(|key| column_of(key, side.plan.schema())).collect();
    let is_covered = |unique: &Vec<usize>| unique.iter().all(|column| columns.contains(column));
    if Size::of(side).unfiltered < READ_ROWS_MIN
        || side.properties.upsert_keys.iter().any(is_covered)
    {
        return None;
    }
    let origin = Origin::of(side, keys)?;
    let rows = Some(origin.frequencies()?.rows_per_value).filter(|rows| *rows >= READ_ROWS_MIN)?;
    let read = rows * origin.read_fraction();
    (read >= READ_ROWS_MIN).then_some((rows, read))
}

fn wasteful_lookup(side: &Derived<'_>, keys: &[Expr]) -> Option<String> {
    let (rows, read) = (Size::of(side).fraction < 1.0).then(|| large_lookup(side, keys))??;
    let kept = rows * sampled_size(side).fraction;
    (kept <= read * KEPT_FRACTION_MAX).then(|| {
        let [read, kept] = [read, kept].map(rounded);
        format!("stores its sides, because a lookup would read about {read} rows and keep {kept}")
    })
}
