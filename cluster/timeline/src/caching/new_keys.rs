//! Checks on a worker that the keys of a large insertion are new.

use std::sync::Arc;

use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT};
use rainstorm_relation::{Part, Snapshot, WorkerTask};
use serde::{Deserialize, Serialize};

use crate::keyed::values::{failed, hashes};
use crate::timeline::Timeline;

/// The leader checks fewer keys itself.
const KEYS_MIN: u64 = 10_000;
/// A worker reads all keys of the table. If that has more rows for each new one, the leader's index is faster.
const TABLE_ROWS_PER_KEY: u64 = 64;

/// Returns whether inserted rows certainly have distinct keys that a snapshot lacks.
#[derive(Debug, Serialize, Deserialize)]
pub struct KeyCheck {
    pub(super) table: Snapshot,
    pub(super) inserted: Vec<Part>,
}

impl WorkerTask for KeyCheck {
    const NAME: &'static str = "key check";
    type Output = bool;

    fn run(self, context: ConnectorContext) -> BoxFuture<'static, Result<bool>> {
        Box::pin(async move {
            let relation = &self.table.relation;
            let columns = Arc::new(relation.schema.project(&relation.key).map_err(failed)?);
            let count = self.inserted.iter().map(Part::rows).sum::<u64>() as usize;
            let budget = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT));
            let _memory = budget.hold("Write", 3 * count * size_of::<u64>())?;
            let mut new = std::collections::HashSet::with_capacity(count);
            for part in &self.inserted {
                let mut batches = part.read(&columns, &context);
                while let Some(keys) = batches.try_next().await? {
                    new.extend(hashes(keys.rows().columns())?);
                }
            }
            if new.len() < count {
                return Ok(false);
            }
            let mut batches = self.table.read(&columns, &context);
            while let Some(keys) = batches.try_next().await? {
                if hashes(keys.columns())?.iter().any(|hash| new.contains(hash)) {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }
}

impl Timeline {
    /// Has a worker run a [`KeyCheck`]. Returns `None` if the leader must check the keys.
    pub(super) async fn check_keys_on_worker(
        &self,
        table: &Snapshot,
        inserted: &[Part],
    ) -> Option<bool> {
        let count: u64 = inserted.iter().map(Part::rows).sum();
        (count >= KEYS_MIN && table.estimated_rows() <= count * TABLE_ROWS_PER_KEY).then_some(())?;
        self.workers()?.run(KeyCheck { table: table.clone(), inserted: inserted.to_vec() }).await
    }
}
