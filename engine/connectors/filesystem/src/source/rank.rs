//! The rank of a committed file in a followed table. Of two upserts, the higher rank wins.

use rainstorm_table::commit::record::Origin;

/// The bits that hold a file's index in its commit.
const INDEX_BITS: u32 = 24;
/// Set in a selection, whose listed files are ranked by their modification time in microseconds.
const AFTER_LISTED: u64 = 1 << 62;

/// Returns the rank of the rows with this origin.
pub(crate) fn of_origin(origin: Origin, is_selected: bool) -> i64 {
    let (place, is_own_place, _, index) = origin.order();
    let commit = place << 1 | u64::from(is_own_place);
    let rank = commit << INDEX_BITS | index.min((1 << INDEX_BITS) - 1);
    (if is_selected { rank | AFTER_LISTED } else { rank }) as i64
}

/// Returns the commit that gives a rank its place, and whether the rank is of a selection.
pub(crate) fn place_of(rank: i64) -> (u64, bool) {
    let rank = rank as u64;
    ((rank & !AFTER_LISTED) >> (INDEX_BITS + 1), rank & AFTER_LISTED != 0)
}
