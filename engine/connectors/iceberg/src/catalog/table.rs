//! The trait of catalogs, and the tables that they return.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use rainstorm_core::{Error, Result};

use crate::files::Files;
use crate::options::Version;
use crate::spec::metadata::{MAIN, Metadata, ReferenceKind, Snapshot};
use crate::spec::schema::Schema;
use crate::spec::update::{NewTable, Update};

#[derive(Debug, Clone)]
pub(crate) struct TableName {
    /// The levels of the namespace, joined by periods.
    pub(crate) namespace: String,
    pub(crate) table: String,
}

/// One version of a table. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Table {
    pub(crate) metadata: Arc<Metadata>,
    /// The URL of the metadata file.
    pub(crate) url: String,
    pub(crate) files: Files,
}

/// How long a server is asked again if it does not find a table. Some answer 404 for a moment, such as
/// while they replace the table's metadata.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Patience {
    /// The table is created if it is missing.
    None,
    /// A statement names the table, and its user waits.
    Short,
    /// The table has existed.
    Long,
}

impl Patience {
    /// Returns the pauses between the requests.
    pub(super) fn pauses(self) -> impl Iterator<Item = Duration> {
        let milliseconds: &[u64] = match self {
            Self::None => &[],
            Self::Short => &[50, 100, 250],
            Self::Long => &[50, 100, 250, 600, 1000, 2000, 4000],
        };
        milliseconds.iter().copied().map(Duration::from_millis)
    }
}

/// A client of a catalog. It loads only one table in its life, and keeps that table's credentials.
#[async_trait]
pub(crate) trait Catalog: Send + Sync {
    async fn namespaces(&self) -> Result<Vec<String>>;

    async fn tables(&self, namespace: &str) -> Result<Vec<String>>;

    /// Returns the current version of a table, or `None` if there is no such table.
    async fn load(&self, name: &TableName, patience: Patience) -> Result<Option<Table>>;

    /// Creates a table, and its namespace if necessary. Returns false if the table exists.
    async fn create(&self, name: &TableName, table: &NewTable) -> Result<bool>;

    /// Applies updates if the table's schema and references are still those of `base`, and returns the
    /// result. Neither `None`, for a conflict, nor an error proves that nothing was applied: a proxy
    /// may have repeated the request, or lost its answer.
    async fn commit(
        &self,
        name: &TableName,
        base: &Table,
        updates: Vec<Update>,
    ) -> Result<Option<Table>>;
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Iceberg table '{}.{}'", self.namespace, self.table)
    }
}

impl Table {
    /// Checks that this is not a later table of the same name.
    pub(crate) fn check_identity(&self, uuid: &str) -> Result<()> {
        if self.metadata.table_uuid == uuid {
            return Ok(());
        }
        Err(Error::Invalid(
            "it is not the table with which the job began, which may have been dropped; refresh the \
             view, create the sink again, or start the job without its checkpoint"
                .to_owned(),
        ))
    }

    /// Returns the snapshot of a version, unless the table has none yet, and the schema to read it with.
    pub(crate) fn at(&self, version: &Version) -> Result<(Option<&Snapshot>, &Schema)> {
        let table = &*self.metadata;
        let found = match version {
            Version::Branch(name) if name == MAIN => return Ok((table.head(MAIN), table.schema())),
            Version::Branch(name) | Version::Tag(name) => match table.refs.get(name) {
                Some(it) if it.kind == ReferenceKind::Branch => {
                    return Ok((table.head(name), table.schema()));
                }
                _ => table.head(name).ok_or_else(|| format!("it has no branch or tag '{name}'")),
            },
            Version::Snapshot(id) => table
                .snapshot(*id)
                .ok_or_else(|| format!("snapshot {id} does not exist, or has expired")),
            Version::AsOf(time) => {
                let entry = table.snapshot_log.iter().rfind(|entry| entry.timestamp_ms <= *time);
                entry.and_then(|entry| table.snapshot(entry.snapshot_id)).ok_or_else(|| {
                    let time = chrono::DateTime::from_timestamp_millis(*time).unwrap_or_default();
                    format!("it had no snapshot at {time}, or that snapshot has expired")
                })
            }
        };
        let snapshot = found.map_err(Error::Invalid)?;
        let schema = snapshot.schema_id.and_then(|id| table.schema_with_id(id));
        Ok((Some(snapshot), schema.unwrap_or(table.schema())))
    }
}
