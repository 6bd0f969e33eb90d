//! Finds the rows of a slice that come too late for their windows.

use arrow::array::ArrayRef;
use rainstorm_core::Result;
use rainstorm_core::graph::{Window, WindowSpec};
use rainstorm_core::hash::hash_columns;

use super::slicing::{RowSelection, Slicing, Span};
use crate::state::table::watermarks::KeyGroupWatermarks;

/// The rows of one slice, by how many of their windows have closed.
pub(super) struct Admission {
    /// The rows with an open window.
    pub(super) accepted: RowSelection,
    /// The accepted rows that also have a closed window.
    pub(super) partly_late: RowSelection,
    /// The rows without an open window.
    pub(super) late: RowSelection,
}

/// Returns the shape of windows, unless the rows carry their own.
pub(super) fn shape(window: WindowSpec) -> Option<Window> {
    match window {
        WindowSpec::EventTime { window, .. } | WindowSpec::ProcessingTime { window } => {
            Some(window)
        }
        WindowSpec::Attached { .. } => None,
    }
}

/// Divides the selected `rows` of a slice. `keys` are the key columns of their whole batch.
pub(super) fn admit(
    window: WindowSpec,
    watermarks: &KeyGroupWatermarks,
    (slice, rows): (Span, RowSelection),
    keys: &[ArrayRef],
) -> Result<Admission> {
    let count = shape(window).map_or(1, |shape| shape.window_count(slice));
    let time = |nth| shape(window).map_or(slice, |shape| shape.nth_window(slice, nth)).time();
    let first = time(0);
    let last = time(count - 1);
    let is_near_barred = watermarks.bars(first, last);
    if first > watermarks.maximum() && !is_near_barred {
        return Ok(Admission {
            accepted: rows,
            partly_late: RowSelection::none(),
            late: RowSelection::none(),
        });
    }
    let is_barred = |time: &i64| watermarks.bars(*time, *time);
    let has_barred = is_near_barred && (0..count).map(time).any(|time| is_barred(&time));
    let last_allowed = (0..count).rev().map(time).find(|time| !is_barred(time));
    let mut hashes = vec![0; rows.len()];
    if !keys.is_empty() && !watermarks.is_uniform() {
        let picked = keys.iter().map(|key| rows.pick(key)).collect::<Result<Vec<_>>>()?;
        hash_columns(&picked, &mut hashes)?;
    }
    let marks = hashes.iter().map(|hash| {
        let passed = watermarks.for_hash(*hash);
        let is_late = last_allowed.is_none_or(|last| last <= passed);
        (is_late, !is_late && (has_barred || first <= passed))
    });
    let (are_late, are_partly_late): (Vec<_>, Vec<_>) = marks.unzip();
    let [accepted, late] = rows.divide(&are_late);
    let [_, partly_late] = rows.divide(&are_partly_late);
    Ok(Admission { accepted, partly_late, late })
}
