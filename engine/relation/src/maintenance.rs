//! The work on a relation's files that the leader gives to workers.
//!
//! Each task commits conditionally, or writes only what follows from a file. So it may be repeated, also while
//! a worker that was thought lost still runs it.

use std::sync::Arc;

use futures::future::BoxFuture;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Definition;
use serde::{Deserialize, Serialize};

use crate::index::Indexes;
use crate::{Snapshot, StoredTable, WorkerTask};

/// Work on the files of one relation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MaintenanceTask {
    /// Writes the changes of a snapshot to its files.
    Flush(Snapshot),
    /// Applies retention and compacts files, but deletes none.
    Compact(Arc<Definition>),
    /// The same, after dropping all outdated versions of rows.
    CompactFully(Arc<Definition>),
    /// Stores the runs that the files of a snapshot lack in the index of these columns.
    Index(Snapshot, Vec<usize>),
}

impl WorkerTask for MaintenanceTask {
    const NAME: &'static str = "maintenance";
    type Output = ();

    /// A commit may have been made even if it fails.
    fn run(self, context: ConnectorContext) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move {
            match self {
                Self::Flush(snapshot) => {
                    StoredTable::new(&snapshot.relation, &context).store(&snapshot).await
                }
                Self::Compact(relation) => StoredTable::new(&relation, &context).compact().await,
                Self::CompactFully(relation) => {
                    StoredTable::new(&relation, &context).compact_fully().await
                }
                Self::Index(snapshot, columns) => {
                    Indexes::new(&context).build(&snapshot, &columns).await
                }
            }
        })
    }
}
