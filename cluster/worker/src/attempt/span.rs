//! Whose an event is that is logged while a task runs.

use rainstorm_engine::graph::Stage;
use rainstorm_logs::OPERATOR_SEPARATOR;
use tracing::Span;

use crate::identity::AttemptId;

/// Makes the span of a task.
pub(crate) fn of_task(id: &AttemptId, stage: &Stage, subtask: usize) -> Span {
    let (job_id, attempt) = (id.job.as_str(), id.attempt.0);
    tracing::debug_span!("task", job_id, operator = operators(stage), subtask, attempt)
}

/// Names what the tasks of a stage do, as EXPLAIN does.
fn operators(stage: &Stage) -> String {
    let names: Vec<_> = stage.operator_names().collect();
    names.join(&OPERATOR_SEPARATOR.to_string())
}
