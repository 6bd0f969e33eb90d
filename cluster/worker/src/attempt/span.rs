//! The tracing span that attributes log lines to a task.

use rainstorm_core::graph::Stage;
use rainstorm_logs::OPERATOR_SEPARATOR;
use tracing::Span;

use crate::identity::AttemptId;

/// Creates the span of a task.
pub(crate) fn of_task(id: &AttemptId, stage: &Stage, subtask: usize) -> Span {
    let (job_id, attempt) = (id.job.as_str(), id.attempt.0);
    tracing::debug_span!("task", job_id, operator = operators(stage), subtask, attempt)
}

/// Returns the names of a stage's operators, as in EXPLAIN.
fn operators(stage: &Stage) -> String {
    let names: Vec<_> = stage.operator_names().collect();
    names.join(&OPERATOR_SEPARATOR.to_string())
}
