//! Shared sources. A source is also a schema, which has the tables that it mirrors.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::sql_type::SqlType;
use serde::{Deserialize, Serialize};

use super::{GenerationId, TableDefinition};

/// Follows the name of a source in that of its entry, which has its id and its owner.
const ENTRY: &str = ".(source)";

/// The source of CREATE SOURCE.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceDefinition {
    entry: String,
    pub record: SharedSource,
}

/// The options and the progress of a source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SharedSource {
    /// 32 hexadecimal digits, which tell it from all others.
    pub id: String,
    /// The name of its connector.
    pub connector: String,
    /// The other options.
    pub options: BTreeMap<String, String>,
    /// The number of the table that was added last.
    pub last_table: u64,
    /// How often it has been told to begin again, at a new position of the log.
    pub restarts: u64,
    /// The tables of the database that it has left out, each with the reason.
    pub skipped: BTreeMap<String, String>,
    /// Whether it leaves its database alone, because the cluster was restored from a backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_detached: bool,
}

impl SourceDefinition {
    pub fn new(name: &str, record: SharedSource) -> Self {
        Self::of_entry(Self::entry_of(name), record)
    }

    pub(super) fn of_entry(entry: String, record: SharedSource) -> Self {
        Self { entry, record }
    }

    pub(crate) fn entry_of(name: &str) -> String {
        format!("{name}{ENTRY}")
    }

    /// Returns its name, which is also that of its schema.
    pub fn name(&self) -> &str {
        self.entry.strip_suffix(ENTRY).unwrap_or(&self.entry)
    }

    /// Returns the name under which the catalog has it.
    pub fn entry(&self) -> &str {
        &self.entry
    }

    /// Describes the relation on the timeline that has its position in the log.
    pub fn position(&self) -> Option<Arc<Definition>> {
        self.position_table().managed()
    }

    pub(crate) fn position_table(&self) -> TableDefinition {
        let id = GenerationId { source: self.record.id.clone(), table: 0, number: 0 };
        let mut table = TableDefinition::in_directory(self.entry.clone(), &id);
        table.columns[0].sql_type = SqlType::Text;
        table
    }
}
