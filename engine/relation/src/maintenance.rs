//! The work on a relation's files that the leader gives to workers.
//!
//! Each task commits conditionally, or writes only what follows from a file. So it may be repeated, also while
//! a worker that was thought lost still runs it.

use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_macros::boxed;
use serde::{Deserialize, Serialize};

use crate::index::Indexes;
use crate::{Snapshot, StoredTable};

/// Work on the files of one relation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MaintenanceTask {
    /// Writes the changes of a snapshot to its files.
    Flush(Snapshot),
    /// Applies retention and compacts files, but deletes none.
    Compact(Arc<Definition>),
    /// Stores the runs that the files of a snapshot lack in the index of these columns.
    Index(Snapshot, Vec<usize>),
}

impl MaintenanceTask {
    /// Does the work in this process.
    ///
    /// # Errors
    /// `Storage`, `ProcessMemory`. A commit may have been made.
    #[boxed]
    pub async fn run(&self, context: &ConnectorContext) -> Result<()> {
        match self {
            Self::Flush(snapshot) => {
                StoredTable::new(&snapshot.relation, context).store(snapshot).await
            }
            Self::Compact(relation) => StoredTable::new(relation, context).compact().await,
            Self::Index(snapshot, columns) => Indexes::new(context).build(snapshot, columns).await,
        }
    }
}

/// The workers of a leader.
#[async_trait]
pub trait MaintenanceWorkers: Debug + Send + Sync {
    /// Returns how many there are.
    fn count(&self) -> usize;

    /// Has one of them run a task. Returns `false` if there is none, or the task has not succeeded there.
    async fn run(&self, task: &MaintenanceTask) -> bool;
}

/// The extension of a leader's storage that leads to its workers.
#[derive(Debug, Clone, Default)]
pub struct WorkerLink(pub Arc<OnceLock<Arc<dyn MaintenanceWorkers>>>);

impl WorkerLink {
    /// Returns the workers that may take the maintenance of this process, if there are any.
    pub fn workers(context: &ConnectorContext) -> Option<&Arc<dyn MaintenanceWorkers>> {
        context.storage.extension::<Self>()?.0.get().filter(|workers| workers.count() > 0)
    }
}
