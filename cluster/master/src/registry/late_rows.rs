//! Explains late rows: which splits determine the watermarks of a job, and the warning in the log.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rainstorm_core::wording::describe_time;
use rainstorm_proto::monitor::{SplitWatermark, TableWatermark, TaskMeasures};
use rainstorm_runtime::state::EventTimeStatus;

/// The shortest time between two warnings about one job.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Limits the rate of a job's warnings.
#[derive(Debug, Default)]
pub(crate) struct LateRowWarnings {
    /// The time and the count of the last warning.
    last: Option<(Instant, u64)>,
}

impl LateRowWarnings {
    /// Returns whether to warn now, given the total number of late rows.
    pub(crate) fn is_due(&mut self, late_rows: u64, now: Instant) -> bool {
        let is_due = match self.last {
            None => late_rows > 0,
            Some((time, warned)) => late_rows > warned && now.since(time) >= WARNING_INTERVAL,
        };
        if is_due {
            self.last = Some((now, late_rows));
        }
        is_due
    }
}

/// Combines the reports of source tasks into one entry per table: the split that has advanced a
/// task's watermark furthest, and the split that is furthest behind.
pub(crate) fn by_table<'a>(tasks: impl Iterator<Item = &'a TaskMeasures>) -> Vec<TableWatermark> {
    let mut tables: BTreeMap<&str, Vec<&TableWatermark>> = BTreeMap::new();
    for task in tasks.filter_map(|task| task.watermark.as_ref()) {
        tables.entry(&task.table).or_default().push(task);
    }
    let combine = |(table, tasks): (&str, Vec<&TableWatermark>)| {
        let advanced = tasks.iter().filter_map(|task| task.advanced_by.as_ref());
        let held = tasks.iter().filter_map(|task| task.held_by.as_ref());
        TableWatermark {
            table: table.to_owned(),
            advanced_by: advanced.max_by_key(|split| split.watermark_ms).cloned(),
            held_by: held.min_by_key(|split| split.watermark_ms).cloned(),
        }
    };
    tables.into_iter().map(combine).collect()
}

/// Returns a sentence for each split that advanced a watermark or holds one back.
pub fn explain(watermarks: &[TableWatermark]) -> Vec<String> {
    let mut sentences = Vec::new();
    for TableWatermark { table, advanced_by, held_by } in watermarks {
        if let Some(split) = advanced_by {
            let (name, time) = (&split.split, time_of(split).unwrap_or_default());
            sentences.push(format!("watermark of {table} advanced to {time} by split '{name}'"));
        }
        if let Some(split) = held_by {
            let name = &split.split;
            sentences.push(match time_of(split) {
                Some(time) => format!("watermark of {table} held back at {time} by split '{name}'"),
                None => format!(
                    "watermark of {table} held back by split '{name}', which has no row yet"
                ),
            });
        }
    }
    sentences
}

fn time_of(split: &SplitWatermark) -> Option<String> {
    split.watermark_ms.map(describe_time)
}

/// The advice that keeps further rows from being late.
pub const REMEDY: &str =
    "to accept such rows, delay the WATERMARK or add ALLOW LATENESS to the query";

/// The remedy for a job that reads stored rows.
pub const REMEDY_FOR_STORED: &str =
    "to count every stored row, SET 'table.exec.source.hold-watermark' = 'true'";

/// Returns the rest of a sentence whose subject is a result that lacks rows, or `None` if it lacks none.
pub fn lacks(status: EventTimeStatus) -> Option<String> {
    let part = |count: u64, one: &str, many: &str| {
        (count > 0).then(|| format!("{count} {}", if count == 1 { one } else { many }))
    };
    let parts = [
        part(status.late_rows, "late row", "late rows"),
        part(
            status.partly_late_rows,
            "partly late row in some of its windows",
            "partly late rows in some of their windows",
        ),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    (!parts.is_empty()).then(|| format!("lacks {}", parts.join(", and ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_warns_at_once_and_then_once_a_minute_while_the_count_rises() {
        let mut warnings = LateRowWarnings::default();
        let reports = [(0, 0), (1, 1), (2, 5), (60, 9), (61, 9), (62, 10), (121, 10), (500, 10)];
        let is_due = |(seconds, rows): &(i64, u64)| {
            warnings.is_due(*rows, Instant::from_millis(seconds * 1000))
        };
        let due: Vec<_> = reports.into_iter().filter(is_due).collect();
        assert_eq!(due, [(1, 1), (61, 9), (121, 10)]);
    }

    #[test]
    fn the_furthest_and_the_slowest_split_of_each_table_are_named() {
        let split = |name: &str, watermark_ms| SplitWatermark { split: name.into(), watermark_ms };
        let task = |table: &str, advanced_by, held_by| TaskMeasures {
            watermark: Some(TableWatermark { table: table.into(), advanced_by, held_by }),
            ..TaskMeasures::default()
        };
        let tasks = [
            task("t", Some(split("a", Some(1000))), Some(split("a", Some(1000)))),
            task("t", Some(split("b", Some(2_082_758_400_000))), Some(split("c", Some(5000)))),
            task("u", None, Some(split("d", None))),
            TaskMeasures::default(),
        ];
        let expected = [
            "watermark of t advanced to 2036-01-01 00:00:00.000 by split 'b'",
            "watermark of t held back at 1970-01-01 00:00:01.000 by split 'a'",
            "watermark of u held back by split 'd', which has no row yet",
        ];
        assert_eq!(explain(&by_table(tasks.iter())), expected);
    }
}
