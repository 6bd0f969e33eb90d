//! Changes tables.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_relation::{Files, Part, Snapshot};

use crate::files::{Alone, dropped};
use crate::state::record::Entry;
use crate::state::relation::Handle;
use crate::timeline::Timeline;

/// How a statement uses a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// It reads the table, which must not change until the statement has committed.
    Read,
    /// It writes rows beside other such statements.
    Insert,
    /// It writes the table, which nobody else may change until the statement has committed.
    Update,
    /// It [commits](Timeline::commit_catalog) another definition of the table, perhaps with rows.
    Alter,
}

/// The locks of a statement's tables.
pub struct Locks {
    _guards: Vec<(Arc<Handle>, Box<dyn Any + Send + Sync>)>,
}

impl std::fmt::Debug for Locks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Locks")
    }
}

/// The changes of one statement to one table.
#[derive(Debug, Clone, Default)]
pub struct Write {
    /// The rows. A retraction equals a row of the table in every column.
    pub parts: Vec<Part>,
    /// Whether the statement is an UPDATE or a DELETE.
    pub is_update: bool,
    /// For an `http` table, text that is committed with the rows.
    pub notes: Vec<String>,
}

impl Timeline {
    /// Locks tables, in an order that excludes deadlocks. A table that is written gets the statement's
    /// definition. No other lock of the timeline may be held.
    ///
    /// # Errors
    /// `Storage` if a table's files cannot be listed, or written for another definition.
    #[boxed]
    pub async fn lock(self: &Arc<Self>, tables: &[(Arc<Definition>, Access)]) -> Result<Locks> {
        let mut wanted = BTreeMap::new();
        for (table, access) in tables {
            let handle = self.load(table).await?;
            if matches!(access, Access::Insert | Access::Update) {
                self.slow_down(&handle.url).await?;
                self.redefine(&handle, table).await?;
            }
            let (_, is_shared, alters) = wanted.entry(table.url()).or_insert((handle, true, false));
            *is_shared &= *access == Access::Insert;
            *alters |= *access == Access::Alter;
        }
        let mut guards = Vec::with_capacity(wanted.len());
        for (handle, is_shared, alters) in wanted.into_values() {
            let guard: Box<dyn Any + Send + Sync> = if alters {
                let alone = Alone::lock(&handle).await;
                Box::pin(self.store_alone(&alone)).await?;
                Box::new(alone)
            } else {
                self.lock_writers(&handle, is_shared).await?
            };
            guards.push((handle, guard));
        }
        Ok(Locks { _guards: guards })
    }

    /// Locks a table whose rows are known. A foreign commit that was interrupted is absorbed first.
    async fn lock_writers(
        self: &Arc<Self>,
        handle: &Arc<Handle>,
        is_shared: bool,
    ) -> Result<Box<dyn Any + Send + Sync>> {
        loop {
            let writers = Arc::clone(&handle.writers);
            let guard: Box<dyn Any + Send + Sync> = if is_shared {
                Box::new(writers.read_owned().await)
            } else {
                Box::new(writers.write_owned().await)
            };
            if !self.with(&handle.url, |table| table.is_suspect)? {
                return Ok(guard);
            }
            drop(guard);
            Box::pin(self.absorb(&Alone::lock(handle).await)).await?;
        }
    }

    /// Refuses a write, under this name, to the files of a view or of a shared source.
    pub(crate) fn check_writable(&self, url: &str, name: &str) -> Result<()> {
        let owner = match self.with(url, |it| (it.stored.has_owner(), it.stored.view.is_some()))? {
            (false, _) => return Ok(()),
            (true, true) => "a view",
            (true, false) => "a source",
        };
        Err(Error::Invalid(format!("cannot write '{name}': its files belong to {owner}")))
    }

    /// Gives a relation another definition. Its recent changes are first stored with the old one.
    pub(crate) async fn redefine(
        self: &Arc<Self>,
        handle: &Arc<Handle>,
        new: &Arc<Definition>,
    ) -> Result<()> {
        self.check_writable(&handle.url, &new.name)?;
        let old = self.with(&handle.url, |it| Arc::clone(&it.stored.definition))?;
        // The parts of a log have their own columns.
        if old == *new || old.is_log {
            return Ok(());
        }
        let alone = Alone::lock(handle).await;
        Box::pin(self.store_alone(&alone)).await?;
        let entries = self.redefinition(new)?;
        if entries.is_empty() { Ok(()) } else { self.commit(entries, alone).await.map(drop) }
    }

    /// Returns the entries that give a table another definition. Its files must have all its changes.
    pub(crate) fn redefinition(&self, new: &Arc<Definition>) -> Result<Vec<(String, Entry)>> {
        self.with(new.url(), |known| {
            let (old, foreign) = (&known.stored.definition, known.stored.foreign);
            let define =
                Entry::Define { definition: Arc::clone(new), foreign, rows: known.stored.rows };
            // With another key, its rows are not those that its readers know.
            let restart = Entry::Absorb { parts: None, foreign, files: known.files().cloned() };
            let entries = [
                (old != new).then_some(define),
                (old.key_names() != new.key_names()).then_some(restart),
            ];
            entries.into_iter().flatten().map(|entry| (new.url().to_owned(), entry)).collect()
        })
    }

    /// Returns the entries that commit changes of a table.
    pub(crate) fn write_entries(&self, url: &str, write: Write) -> Result<Vec<(String, Entry)>> {
        let Write { parts, is_update, notes } = write;
        if parts.is_empty() && notes.is_empty() {
            return Ok(Vec::new());
        }
        let mut entries = self.with(url, |relation| relation.definition_entries())?;
        entries.push((url.to_owned(), Entry::Write { parts, is_update, notes }));
        Ok(entries)
    }

    /// Returns a relation with all its committed changes. It must have been locked or read.
    ///
    /// # Errors
    /// `Invalid` if it has been dropped.
    pub fn latest(&self, url: &str) -> Result<Snapshot> {
        self.with(url, |relation| relation.snapshot(Timestamp::MAX))?.ok_or_else(|| dropped(url))
    }

    /// Like [`latest`](Self::latest), but returns only the definition and the files. That takes constant time.
    ///
    /// # Errors
    /// `Invalid` if it has been dropped.
    pub fn latest_files(&self, url: &str) -> Result<(Arc<Definition>, Arc<Files>)> {
        let stored = self.with(url, |relation| {
            Some((Arc::clone(&relation.stored.definition), Arc::clone(relation.files()?)))
        });
        stored?.ok_or_else(|| dropped(url))
    }

    /// Commits the changes of a statement, and returns their timestamp. `guard` must include the
    /// table's [locks](Self::lock). It is dropped after the commit, even if this future is dropped
    /// before.
    ///
    /// # Errors
    /// `Storage` if the disks are full. `External` if the master no longer leads; the message says
    /// whether the changes may have been stored.
    pub async fn write(
        &self,
        url: &str,
        write: Write,
        guard: impl Any + Send,
    ) -> Result<Timestamp> {
        self.write_all(vec![(url.to_owned(), write)], guard).await
    }

    /// Like [`write`](Self::write), for the changes of several tables. All get one timestamp.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub async fn write_all(
        &self,
        writes: Vec<(String, Write)>,
        guard: impl Any + Send,
    ) -> Result<Timestamp> {
        let mut entries = Vec::new();
        for (url, write) in writes {
            entries.extend(self.write_entries(&url, write)?);
        }
        if entries.is_empty() { Ok(self.now()) } else { self.commit(entries, guard).await }
    }

    /// Returns whether a job is replacing the rows of a table.
    pub fn is_being_overwritten(&self, url: &str) -> bool {
        self.with(url, |it| Arc::strong_count(&it.handle.overwriters) > 1).unwrap_or(false)
    }

    /// Makes an `http` table have at least the rows before an offset, which its files have. It may lack
    /// them if it was first used while a writer outside the timeline was creating those files.
    ///
    /// # Errors
    /// If its files cannot be read, or the record cannot be stored.
    #[boxed]
    pub async fn define_log(self: &Arc<Self>, log: &Arc<Definition>, end_row: u64) -> Result<()> {
        let handle = self.load(log).await?;
        if self.with(log.url(), |relation| relation.stored.rows >= end_row)? {
            return Ok(());
        }
        let entries = [
            Entry::Define { definition: Arc::clone(log), foreign: 0, rows: end_row },
            // Its readers wait for a change.
            Entry::Write { parts: Vec::new(), is_update: false, notes: Vec::new() },
        ];
        self.commit(entries.map(|entry| (handle.url.clone(), entry)).into(), ()).await.map(drop)
    }

    /// Notes that the files of an `http` table have its changes up to a timestamp.
    ///
    /// # Errors
    /// `Invalid` if it has been dropped.
    pub fn note_stored(&self, url: &str, at: Timestamp) -> Result<()> {
        self.with(url, |relation| {
            // Its rows are found by their offsets, so the same files serve every timestamp.
            relation.bases = vec![(Timestamp::default(), Arc::new(Files::empty_at(at)))];
        })?;
        self.shared().state.trim(url);
        self.maintenance.notify_one();
        Ok(())
    }
}
