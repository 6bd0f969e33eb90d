//! The status of a job's sources: their lag, what they wait for, and their aligned watermarks.

use std::collections::BTreeMap;
use std::sync::Mutex;

use rainstorm_base::sync::lock;
use rainstorm_core::graph::{JobGraph, Stage};
use rainstorm_core::{Attempt, Generation};
use rainstorm_jobs::WorkerId;
use rainstorm_proto::master::GroupWatermark;
use rainstorm_proto::monitor::{SourceCounts, TaskMeasures};

/// What the master knows about the sources of one job.
#[derive(Debug, Default)]
pub(crate) struct SourceStatus {
    wait: Mutex<Option<String>>,
    alignment: Mutex<Reports>,
}

/// The latest watermarks from each worker of one attempt.
#[derive(Debug, Default)]
struct Reports {
    attempt: Option<(Generation, Attempt)>,
    by_worker: BTreeMap<WorkerId, Vec<GroupWatermark>>,
}

impl SourceStatus {
    /// Returns what the job is waiting for before it can start to read a source.
    pub(crate) fn wait(&self) -> Option<String> {
        lock(&self.wait).clone()
    }

    /// Sets that reason, and returns the previous one.
    pub(crate) fn set_wait(&self, reason: Option<String>) -> Option<String> {
        std::mem::replace(&mut lock(&self.wait), reason)
    }

    /// Records a worker's watermarks, and returns the lowest of each group on the other workers.
    /// The result is empty until all `workers` of the attempt have reported.
    pub(crate) fn align<'a>(
        &self,
        attempt: (Generation, Attempt),
        workers: impl Iterator<Item = &'a WorkerId>,
        worker: &WorkerId,
        watermarks: Vec<GroupWatermark>,
    ) -> Vec<GroupWatermark> {
        let mut reports = lock(&self.alignment);
        if reports.attempt < Some(attempt) {
            *reports = Reports { attempt: Some(attempt), by_worker: BTreeMap::new() };
        } else if reports.attempt > Some(attempt) {
            return Vec::new();
        }
        reports.by_worker.insert(worker.clone(), watermarks);
        let others = workers.filter(|other| *other != worker);
        let others: Option<Vec<_>> = others.map(|other| reports.by_worker.get(other)).collect();
        let Some(others) = others else { return Vec::new() };
        let lowest = |own: &GroupWatermark| {
            let same = others.iter().copied().flatten().filter(|it| it.group == own.group);
            let watermark_ms = same.map(|it| it.watermark_ms).min().unwrap_or(i64::MAX);
            GroupWatermark { group: own.group.clone(), watermark_ms }
        };
        reports.by_worker[worker].iter().map(lowest).collect()
    }
}

/// Sets the lag of each table for which all tasks know theirs, the log that it retains, and whether
/// it is blocked. `tasks` is by stage and subtask.
pub(crate) fn set_lags(
    sources: &mut [SourceCounts],
    graph: &JobGraph,
    tasks: &BTreeMap<(u32, u32), TaskMeasures>,
) {
    for SourceCounts { table, lag_records, retained_bytes, is_blocked, .. } in sources {
        let reads = |stage: &&Stage| stage.source.as_ref().is_some_and(|it| it.table == *table);
        let subtasks = |stage: &Stage| {
            let id = stage.id.0;
            (0..stage.parallelism as u32).map(move |subtask| (id, subtask))
        };
        let readers = graph.stages.iter().filter(reads).flat_map(subtasks);
        *retained_bytes = readers.clone().filter_map(|task| tasks.get(&task)?.retained_bytes).max();
        *is_blocked =
            readers.clone().filter_map(|task| tasks.get(&task)).any(|it| it.obstacle.is_some());
        // A table that a batch query reads has no tasks of its own.
        let mut lags = readers.map(|task| tasks.get(&task)?.lag_records).peekable();
        *lag_records = if lags.peek().is_some() { lags.sum() } else { None };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_learns_the_lowest_watermark_of_the_others_once_all_have_reported() {
        let (status, workers) = (SourceStatus::default(), ["a", "b", "c"].map(WorkerId::new));
        let align = |attempt, worker: usize, watermark_ms| {
            let own = vec![GroupWatermark { group: "g".to_owned(), watermark_ms }];
            let attempt = (Generation(1), Attempt(attempt));
            let reply = status.align(attempt, workers.iter(), &workers[worker], own);
            reply.first().map(|group| group.watermark_ms)
        };
        assert_eq!(align(1, 0, 10), None);
        assert_eq!(align(1, 1, 20), None);
        assert_eq!(align(1, 2, 30), Some(10));
        assert_eq!(align(1, 0, 15), Some(20));
        assert_eq!(align(2, 0, 5), None, "a new attempt starts from its checkpoint");
        assert_eq!(align(1, 1, 99), None, "the report of an old attempt is ignored");
    }
}
