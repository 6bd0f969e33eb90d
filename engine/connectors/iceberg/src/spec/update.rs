//! Changes of a table's metadata, in the form that a REST catalog accepts.

use serde::Serialize;

use super::metadata::{
    MAIN, Metadata, Properties, Reference, Snapshot, SnapshotId, SnapshotLogEntry,
};
use super::partition::PartitionSpec;
use super::schema::{FieldId, Schema};

/// The definition of a table that is being created.
#[derive(Debug)]
pub(crate) struct NewTable {
    pub(crate) format_version: u8,
    pub(crate) schema: Schema,
    pub(crate) last_column_id: FieldId,
    pub(crate) spec: PartitionSpec,
    pub(crate) properties: Properties,
}

#[derive(Debug, Clone, Serialize)]
#[serde(tag = "action", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub(crate) enum Update {
    AddSchema {
        schema: Schema,
        last_column_id: FieldId,
    },
    SetCurrentSchema {
        schema_id: i32,
    },
    AddSnapshot {
        snapshot: Snapshot,
    },
    SetSnapshotRef {
        ref_name: &'static str,
        #[serde(flatten)]
        reference: Reference,
    },
    RemoveSnapshotRef {
        ref_name: &'static str,
    },
    RemoveSnapshots {
        snapshot_ids: Vec<SnapshotId>,
    },
    SetProperties {
        updates: Properties,
    },
    RemoveProperties {
        removals: Vec<String>,
    },
}

impl Update {
    /// Makes the change as a catalog's server would.
    pub(crate) fn apply(self, table: &mut Metadata) {
        match self {
            Self::AddSchema { schema, last_column_id } => {
                table.schemas.push(schema);
                table.last_column_id = last_column_id;
            }
            Self::SetCurrentSchema { schema_id } => table.current_schema_id = schema_id,
            Self::AddSnapshot { snapshot } => {
                table.last_sequence_number = snapshot.sequence_number;
                let rows = snapshot.first_row_id.zip(snapshot.added_rows);
                table.next_row_id = rows.map(|(first, added)| first + added);
                table.snapshots.push(snapshot);
            }
            Self::SetSnapshotRef { ref_name, reference } => {
                if let Some(snapshot) = table.snapshot(reference.snapshot_id)
                    && ref_name == MAIN
                {
                    let Snapshot { id: snapshot_id, timestamp_ms, .. } = *snapshot;
                    table.current_snapshot_id = Some(snapshot_id);
                    table.snapshot_log.push(SnapshotLogEntry { snapshot_id, timestamp_ms });
                }
                table.refs.insert(ref_name.to_owned(), reference);
            }
            Self::RemoveSnapshotRef { ref_name } => _ = table.refs.remove(ref_name),
            Self::RemoveSnapshots { snapshot_ids } => {
                table.snapshots.retain(|snapshot| !snapshot_ids.contains(&snapshot.id));
                // A gap in the log would answer a time with the wrong snapshot.
                let log = &mut table.snapshot_log;
                let last = log.iter().rposition(|entry| snapshot_ids.contains(&entry.snapshot_id));
                log.drain(..last.map_or(0, |last| last + 1));
            }
            Self::SetProperties { updates } => table.properties.extend(updates),
            Self::RemoveProperties { removals } => {
                table.properties.retain(|key, _| !removals.contains(key));
            }
        }
    }
}
