//! The files of a managed relation.

use std::collections::BTreeSet;
use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use serde::{Deserialize, Serialize};

use super::part::Part;
use super::snapshot::Snapshot;

/// The files of a relation after one commit of its log. The default has none.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Files {
    /// They have the changes up to this timestamp.
    pub at: Timestamp,
    /// The number of the last *foreign commit* plus one, or 0 if there is none. A foreign commit
    /// changes the rows, and was not made by [`StoredTable::store`].
    pub foreign: u64,
}

impl Files {
    /// Returns no files, which have the changes up to a timestamp.
    pub fn empty_at(at: Timestamp) -> Self {
        Self { at, ..Self::default() }
    }
}

/// What foreign commits have changed.
#[derive(Debug)]
pub enum Difference {
    /// These weighted rows. They have a retraction only if a row has left the relation.
    Changes(Vec<Part>),
    /// At most one row for each key, which replaces the row with that key, or deletes it if its
    /// weight is negative.
    Upserts(Vec<Part>),
}

/// The directory of a relation.
#[derive(Debug, Clone)]
pub struct StoredTable {}

impl StoredTable {
    /// Creates the handle without any I/O.
    pub fn new(_relation: &Arc<Definition>, _context: &ConnectorContext) -> Self {
        todo!()
    }

    /// Lists the present files.
    ///
    /// # Errors
    /// `Invalid` or `Storage` if the log cannot be read.
    pub async fn files(&self) -> Result<Files> {
        todo!()
    }

    /// Lists the files as they were while [`Files::foreign`] had this value, if that is still
    /// possible.
    ///
    /// # Errors
    /// `Invalid` or `Storage` if the log cannot be read.
    pub async fn files_before(&self, _foreign: u64) -> Result<Option<Files>> {
        todo!()
    }

    /// Writes the changes of a snapshot to the files, in one commit that sets [`Files::at`] to the
    /// timestamp of the last change. It commits nothing if `at` or `foreign` of the log differ from
    /// those of the snapshot's files. Compactions may run at the same time.
    ///
    /// # Errors
    /// `Storage`; the commit may have been made.
    pub async fn store(&self, _snapshot: &Snapshot) -> Result<()> {
        todo!()
    }

    /// Returns the rows of `after` less those of `before`. Both have the same changes.
    ///
    /// # Errors
    /// `Storage`, also if a file is gone.
    pub async fn difference(&self, _before: &Snapshot, _after: &Snapshot) -> Result<Difference> {
        todo!()
    }

    /// Runs one round of retention and compaction.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn maintain(&self) -> Result<()> {
        todo!()
    }

    /// Deletes the files of changes that are older than a day, unless `kept` has their URLs.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn sweep_changes(&self, _kept: &BTreeSet<String>) -> Result<()> {
        todo!()
    }
}
