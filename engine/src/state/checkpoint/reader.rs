//! Hands the state tables of a checkpoint to the operator that restores from them.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::RecordBatch;

use super::merge::Merger;
use super::{StateKind, StateTable, narrow};
use crate::state::table::slots;
use crate::{OperatorId, Result};

/// Converts the state tables of one operator from the layouts of earlier releases.
pub(crate) trait StateUpgrade: Debug + Send + Sync {
    /// Returns whether `table` can be converted from version `versions.start` to `versions.end`.
    fn upgrades(&self, table: &str, versions: Range<u16>) -> bool;

    /// Converts rows of `table` from version `versions.start` to `versions.end`.
    fn upgrade(&self, table: &str, versions: Range<u16>, rows: RecordBatch) -> Result<RecordBatch>;
}

/// The checkpointed state of one operator, as seen by one subtask.
#[derive(Debug, Clone, Default)]
pub struct StateReader {
    tables: Vec<StateTable>,
    key_groups: Range<u16>,
    upgrader: Option<Arc<dyn StateUpgrade>>,
}

impl StateReader {
    /// Creates a reader over the tables that all subtasks of an operator wrote, with deltas in the
    /// order of writing. Keyed rows outside `key_groups` are skipped.
    #[must_use]
    pub fn new(tables: Vec<StateTable>, key_groups: Range<u16>) -> Self {
        Self { tables, key_groups, upgrader: None }
    }

    /// Converts tables of earlier versions while they are read.
    pub(crate) fn upgraded_by(self, upgrader: impl StateUpgrade + 'static) -> Self {
        Self { upgrader: Some(Arc::new(upgrader)), ..self }
    }

    /// Returns whether the checkpoint has no state for the operator.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// Returns the rows of a keyed table that belong to this subtask's key groups.
    ///
    /// # Errors
    /// `Restore` if the table has a newer version, or an older one that cannot be upgraded.
    pub fn keyed(&self, name: &str, version: u16) -> Result<Vec<RecordBatch>> {
        self.read(name, version)
    }

    /// Returns the rows that all subtasks wrote into a list.
    ///
    /// # Errors
    /// `Restore` if the table has a newer version, or an older one that cannot be upgraded.
    pub fn list(&self, name: &str, version: u16) -> Result<Vec<RecordBatch>> {
        self.read(name, version)
    }

    fn read(&self, name: &str, version: u16) -> Result<Vec<RecordBatch>> {
        let mut found = Vec::new();
        let named = self.tables.iter().filter(|table| table.name == name);
        let named = named.map(|table| (OperatorId(0), table.clone())).collect();
        for (_, mut table) in Merger::default().older(named)? {
            let stored = table.version;
            let upgrader = self.upgrader.as_ref().filter(|it| it.upgrades(name, stored..version));
            if stored != version && upgrader.is_none() {
                return Err(crate::Error::Restore {
                    what: format!("state table {name}"),
                    reason: format!("it has version {stored}, but this build reads {version}"),
                });
            }
            if table.kind != StateKind::Full {
                slots::numbers(table.rows.columns().last())?;
                table.rows.remove_column(table.rows.num_columns() - 1);
            }
            let rows = table.of_key_groups(|group| self.key_groups.contains(&group))?.rows;
            if rows.num_rows() > 0 {
                let rows = narrow::widen(&rows);
                let rows = rows.map_err(|error| crate::Error::compute("widen state", error))?;
                found.push(match upgrader {
                    Some(upgrader) => upgrader.upgrade(name, stored..version, rows)?,
                    None => rows,
                });
            }
        }
        Ok(found)
    }
}
