//! Aggregates the metrics of a stage's subtasks, and formats them for display.

use std::collections::BTreeMap;

use rainstorm_proto::monitor::{OperatorMeasures, TaskMeasures};

/// Sums the metrics of each stage's tasks. An operator's watermark is the minimum over its
/// subtasks.
pub fn by_stage(tasks: &[TaskMeasures]) -> BTreeMap<u32, TaskMeasures> {
    let mut stages = BTreeMap::<_, TaskMeasures>::new();
    for task in tasks.iter().filter(|task| !task.operators.is_empty()) {
        let sum = stages.entry(task.stage).or_default();
        sum.busy_ns += task.busy_ns;
        sum.idle_ns += task.idle_ns;
        sum.back_pressured_ns += task.back_pressured_ns;
        sum.operators.resize_with(task.operators.len(), OperatorMeasures::default);
        sum.operators.iter_mut().zip(&task.operators).for_each(|(sum, one)| add(sum, one));
    }
    stages
}

fn add(sum: &mut OperatorMeasures, one: &OperatorMeasures) {
    sum.name.clone_from(&one.name);
    sum.rows_in += one.rows_in;
    sum.rows_out += one.rows_out;
    sum.batches_in += one.batches_in;
    sum.batches_out += one.batches_out;
    sum.bytes_in += one.bytes_in;
    sum.bytes_out += one.bytes_out;
    sum.busy_ns += one.busy_ns;
    sum.late_rows += one.late_rows;
    sum.state_bytes += one.state_bytes;
    sum.spilled_bytes += one.spilled_bytes;
    sum.watermark_ms = sum.watermark_ms.into_iter().chain(one.watermark_ms).min();
}

/// Returns the total running time of a task, in nanoseconds.
pub fn total_ns(task: &TaskMeasures) -> u64 {
    task.busy_ns + task.idle_ns + task.back_pressured_ns
}

/// Formats a ratio as a percentage, as in `42%`.
pub fn percent(part: u64, whole: u64) -> String {
    format!("{:.0}%", 100.0 * part.min(whole) as f64 / whole.max(1) as f64)
}

/// Formats a number with a metric suffix, as in `1.2M`.
pub fn short(number: f64) -> String {
    let prefixes = [(1e12, 'T'), (1e9, 'G'), (1e6, 'M'), (1e3, 'k')];
    match prefixes.into_iter().find(|(unit, _)| number >= *unit) {
        Some((unit, prefix)) => format!("{:.1}{prefix}", number / unit),
        None => format!("{number:.0}"),
    }
}
