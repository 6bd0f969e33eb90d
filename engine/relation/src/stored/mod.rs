//! The files of a managed relation.
//!
//! `files` lists them, and `file_table` reads them. `flush` adds changes to them, for which `form` has
//! prepared the rows. `difference` finds the changes that others have made in them.

mod difference;
pub(super) mod file_table;
pub(super) mod files;
mod flush;
pub(super) mod form;

use std::collections::BTreeSet;
use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::maintenance::Outcome;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_filesystem::source::file_source;
use rainstorm_macros::boxed;
use rainstorm_table::commit::has_edit_records;
use rainstorm_table::commit::log::{CommitLog, Since};
use rainstorm_table::maintenance::Maintainer;
use rainstorm_table::table_root::TableRoot;
use rainstorm_table::write::writer::join;

pub use self::files::Files;
pub(crate) use self::files::StoredFile;
use super::part::{FOLDER, Part};
use super::snapshot::Snapshot;

/// How many foreign commits [`StoredTable::files_before`] goes back.
const FOREIGN_COMMITS_MAX: usize = 64;
/// The age at which a file of changes that no record names counts as abandoned.
const ABANDONED_MS: i64 = 24 * 60 * 60 * 1000;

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
pub struct StoredTable {
    relation: Arc<Definition>,
    context: ConnectorContext,
}

impl StoredTable {
    /// Creates the handle without any I/O.
    pub fn new(relation: &Arc<Definition>, context: &ConnectorContext) -> Self {
        Self { relation: Arc::clone(relation), context: context.clone() }
    }

    fn root(&self) -> Result<TableRoot> {
        TableRoot::resolve(self.relation.url(), &self.context.storage)
    }

    /// Lists the present files.
    ///
    /// # Errors
    /// `Invalid` or `Storage` if the log cannot be read.
    #[boxed]
    pub async fn files(&self) -> Result<Files> {
        let root = self.root()?;
        let mut log = CommitLog::list(&root, Since::Beginning).await?;
        if log.is_empty() {
            let listed = Files::of_listing(root.list(&root.path).await?);
            if listed.list.is_empty() {
                return Ok(listed);
            }
            // A writer creates the log before it moves a file into the directory.
            log.refresh(&root, Since::Beginning).await?;
            if log.is_empty() {
                return Ok(listed);
            }
        }
        Ok(Files::of_log(&log))
    }

    /// Lists the files as they were while [`Files::foreign`] had this value, if that is still
    /// possible.
    ///
    /// # Errors
    /// `Invalid` or `Storage` if the log cannot be read.
    #[boxed]
    pub async fn files_before(&self, foreign: u64) -> Result<Option<Files>> {
        let (root, mut files) = (self.root()?, self.files().await?);
        for _ in 0..FOREIGN_COMMITS_MAX {
            if files.foreign <= foreign {
                break;
            }
            match CommitLog::before(&root, files.foreign - 1).await? {
                Some(log) => files = Files::of_log(&log),
                None => return Ok(None),
            }
        }
        Ok(Some(files).filter(|files| files.foreign == foreign))
    }

    /// Writes the changes of a snapshot to the files, in one commit that sets [`Files::at`] to the
    /// timestamp of the last change. It commits nothing if `at` or `foreign` of the log differ from
    /// those of the snapshot's files. Compactions may run at the same time.
    ///
    /// # Errors
    /// `Storage`; the commit may have been made.
    #[boxed]
    pub async fn store(&self, snapshot: &Snapshot) -> Result<()> {
        Box::pin(flush::flush(snapshot, &self.context)).await
    }

    /// Returns the rows of `after` less those of `before`. Both have the same changes.
    ///
    /// # Errors
    /// `Storage`, also if a file is gone.
    #[boxed]
    pub async fn difference(&self, before: &Snapshot, after: &Snapshot) -> Result<Difference> {
        Box::pin(difference::difference(before, after, &self.context)).await
    }

    /// Removes all files, in one commit that sets [`Files::at`] to `until`. The changes up to that
    /// timestamp are thus removed without ever being written.
    ///
    /// # Errors
    /// `Storage`; the commit may have been made.
    #[doc(hidden)]
    #[boxed]
    pub async fn truncate(&self, until: Timestamp) -> Result<Outcome> {
        Box::pin(self.maintainer()?.truncate_until(until.0)).await
    }

    /// Runs one round of retention and compaction. The replaced files stay until a [sweep](Self::sweep).
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn compact(&self) -> Result<()> {
        self.maintainer()?.run_without_sweep().await
    }

    /// Like [`compact`](Self::compact), but first drops all outdated versions of rows, however few they are.
    ///
    /// # Errors
    /// `Storage`.
    #[doc(hidden)]
    #[boxed]
    pub async fn compact_fully(&self) -> Result<()> {
        let maintainer = self.maintainer()?;
        maintainer.compact_deltas().await.and(maintainer.run_without_sweep().await)
    }

    /// Returns whether it has replaced files that a [sweep](Self::sweep) has yet to delete.
    ///
    /// # Errors
    /// `Storage`.
    #[doc(hidden)]
    #[boxed]
    pub async fn has_retired_files(&self) -> Result<bool> {
        has_edit_records(&self.root()?).await
    }

    /// Deletes the replaced files whose grace period and leases have ended.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn sweep(&self) -> Result<()> {
        self.maintainer()?.run_sweep().await
    }

    fn maintainer(&self) -> Result<Maintainer> {
        Maintainer::new(&self.relation.sink_spec(), &self.context, file_source)
    }

    /// Deletes the files of changes that are older than a day, unless `kept` has their URLs.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn sweep_changes(&self, kept: &BTreeSet<String>) -> Result<()> {
        let (root, now_ms) = (self.root()?, self.context.clock.now_ms());
        let mut files = root.list(&join(&root.path, FOLDER)?).await?;
        files.retain(|name, file| {
            file.last_modified.timestamp_millis() < now_ms - ABANDONED_MS
                && !kept.contains(&format!("{}/{name}", self.relation.url()))
        });
        let paths = files.into_values().map(|file| file.location).collect();
        root.delete(paths).await
    }
}
