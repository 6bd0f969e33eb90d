//! Tells the user about the rows that jobs dropped.

use rainstorm_master::registry::late_rows::{REMEDY, REMEDY_FOR_STORED};
use rainstorm_proto::client::Progress;

/// Returns warnings and notes about the rows that the jobs dropped, as lines of the form
/// `level: message`.
#[must_use]
pub fn dropped_row_notes(reports: &[Progress]) -> String {
    let note = |level: &str, of: fn(&Progress) -> u64, one: &str, many: &str| match reports
        .iter()
        .map(of)
        .sum::<u64>()
    {
        0 => String::new(),
        1 => format!("{level}: 1 {one}\n"),
        count => format!("{level}: {count} {many}\n"),
    };
    [
        note(
            "warning",
            |it| it.skipped_rows,
            "malformed row was skipped",
            "malformed rows were skipped",
        ),
        note(
            "warning",
            |it| it.unmatched_retractions,
            "retraction matched no row",
            "retractions matched no row",
        ),
        note(
            "warning",
            |it| it.crowded_keys,
            "key had several rows; the last row was kept",
            "keys had several rows; the last row of each was kept",
        ),
        note("note", |it| it.late_rows, "late row was dropped", "late rows were dropped"),
        if reports.iter().any(|report| report.late_rows > 0) {
            format!("note: {REMEDY}; {REMEDY_FOR_STORED}\n")
        } else {
            String::new()
        },
        note(
            "note",
            |it| it.untimed_rows,
            "row without event time (NULL) was dropped",
            "rows without event time (NULL) were dropped",
        ),
        note(
            "note",
            |it| it.expired_retractions,
            "retraction of an expired row was dropped",
            "retractions of expired rows were dropped",
        ),
    ]
    .concat()
}
