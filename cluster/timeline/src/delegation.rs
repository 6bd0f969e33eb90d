//! Runs a flush or a compaction on a worker if it is large, and otherwise on the leader.

use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_relation::{
    MaintenanceTask, Part, Snapshot, TaskWorkers, WorkerLink, WorkerTask as _,
};
use rainstorm_sdfs::is_using_reserve;

use crate::timeline::{Timeline, local_tasks, on_thread};

/// Work on fewer bytes costs the leader no more than sending it.
const WORKER_BYTES: u64 = 256 << 10;
/// The most flushes that run at once, and the most compactions.
const TASKS_MAX: usize = 32;

impl Timeline {
    /// Returns the workers that take the leader's tasks, if there are any.
    pub fn workers(&self) -> Option<&Arc<dyn TaskWorkers>> {
        WorkerLink::workers(&self.context)
    }

    /// Returns how many relations are flushed at once, and how many are compacted.
    pub(crate) fn concurrent_tasks(&self) -> usize {
        let workers = self.workers().map_or(0, |workers| workers.count());
        workers.max(local_tasks() / 2).min(TASKS_MAX)
    }

    /// Writes the changes of a snapshot to its files.
    pub(crate) async fn run_flush(&self, snapshot: Snapshot) -> Result<()> {
        let parts = || snapshot.changes.iter().flat_map(|change| &change.parts);
        let rewrites_files = snapshot.relation.key.is_empty() && parts().any(Part::has_retractions);
        let rewritten_bytes = if rewrites_files { snapshot.files.bytes() } else { 0 };
        let bytes = parts().map(Part::bytes).sum::<u64>() + rewritten_bytes;
        self.run_task(MaintenanceTask::Flush(snapshot), bytes).await
    }

    /// Runs a task that handles up to `bytes`. The leader repeats it if it fails on a worker.
    pub(crate) async fn run_task(&self, task: MaintenanceTask, bytes: u64) -> Result<()> {
        // A worker has no right to the reserve of a full disk.
        if bytes < WORKER_BYTES || is_using_reserve() {
            return self.run_here(task).await;
        }
        if let Some(workers) = self.workers()
            && workers.run(task.clone()).await.is_some()
        {
            return Ok(());
        }
        let is_background =
            matches!(task, MaintenanceTask::Compact(_) | MaintenanceTask::CompactFully(_));
        let permits = if is_background { &self.local_compactions } else { &self.local_flushes };
        let _permit = permits.acquire().await;
        self.run_here(task).await
    }

    pub(crate) async fn run_here(&self, task: MaintenanceTask) -> Result<()> {
        let context = self.context.clone();
        on_thread(task.run(context)).await
    }
}
