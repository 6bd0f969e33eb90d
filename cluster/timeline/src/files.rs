//! Keeps a relation in step with its files: lists them, writes its changes to them, and absorbs the
//! commits that others have made in them.

use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, TryStreamExt as _};
use rainstorm_builtin::http::StoredLog;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_relation::{Change, Difference, Files, Leased, Part, StoredTable};
use rainstorm_sdfs::{is_using_reserve, using_reserve};
use tokio::sync::{OwnedMutexGuard, OwnedRwLockWriteGuard};

use crate::state::record::Entry;
use crate::state::relation::{Handle, Relation};
use crate::timeline::{Timeline, on_thread};
use crate::written::WrittenRows;

/// How long a flush waits for the table's writers if it meets a foreign commit. Its own statement may
/// be one of them.
const WRITERS_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a flush starts again because another leader has written the files.
const FLUSHES_MAX: usize = 8;
/// A larger foreign commit is not searched for its keys, and counts as a write of all rows.
const SEARCHED_BYTES_MAX: u64 = 32 << 20;

/// Both locks of a relation. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Alone {
    pub(crate) handle: Arc<Handle>,
    _guards: Arc<(OwnedRwLockWriteGuard<()>, OwnedMutexGuard<()>)>,
}

impl Alone {
    pub(crate) async fn lock(handle: &Arc<Handle>) -> Self {
        let writers = Arc::clone(&handle.writers).write_owned().await;
        let guards = Arc::new((writers, Arc::clone(&handle.files).lock_owned().await));
        Self { handle: Arc::clone(handle), _guards: guards }
    }
}

impl Timeline {
    /// Calls a function with a relation, unless that has been removed.
    pub(crate) fn with<T>(&self, url: &str, call: impl FnOnce(&mut Relation) -> T) -> Result<T> {
        self.shared().state.relations.get_mut(url).map(call).ok_or_else(|| dropped(url))
    }

    /// Registers a relation and lists its files, unless that has been done.
    pub(crate) async fn load(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<Arc<Handle>> {
        if self.upstream.is_some() {
            return self.with(relation.url(), |known| Arc::clone(&known.handle));
        }
        if relation.is_log && self.with(relation.url(), |_| ()).is_err() {
            let take_over = StoredLog::take_over(relation.url(), &self.context);
            let end_row = Box::pin(using_reserve(take_over)).await?;
            self.shared().state.register_log(relation, end_row);
        }
        let (handle, is_loaded) = {
            let mut shared = self.shared();
            let known = shared.state.register(relation);
            (Arc::clone(&known.handle), known.files().is_some())
        };
        if !is_loaded {
            let alone = Alone::lock(&handle).await;
            if self.with(&handle.url, |known| known.files().is_none())? {
                self.absorb(&alone).boxed().await?;
            }
        }
        Ok(handle)
    }

    fn table(&self, url: &str) -> Result<StoredTable> {
        self.with(url, |relation| StoredTable::new(&relation.stored.definition, &self.context))
    }

    /// Lists the files, and adopts them if they have no new foreign commit. Otherwise it returns them.
    /// The caller holds the lock of the files.
    pub(crate) async fn rebase(&self, url: &str) -> Result<Option<Arc<Files>>> {
        let files = Arc::new(self.table(url)?.files().await?);
        if files.at > self.shared().state.recorded() {
            // A later leader may have written them.
            self.confirmed_now().await?;
        }
        let mut shared = self.shared();
        let is_followed =
            shared.state.relations.get(url).is_some_and(|it| shared.state.is_followed(it));
        let relation = shared.state.relations.get_mut(url).ok_or_else(|| dropped(url))?;
        // A later round deletes the files that have left.
        relation.needs_compaction |= relation.files().is_some_and(|it| files.has_removal_since(it));
        let is_unseen = relation.files().is_none() && !is_followed;
        relation.is_suspect = files.foreign != relation.stored.foreign && !is_unseen;
        if relation.is_suspect {
            return Ok(Some(files));
        }
        relation.stored.foreign = files.foreign;
        relation.rebase(files);
        drop(shared);
        // This fails if there is no feed.
        let _ = self.polled.send(());
        Ok(None)
    }

    /// Lists the files, and commits what foreign commits have changed in them.
    pub(crate) async fn absorb(self: &Arc<Self>, alone: &Alone) -> Result<()> {
        let url = &alone.handle.url;
        let Some(files) = self.rebase(url).await? else { return Ok(()) };
        let (timeline, handle, after) =
            (Arc::clone(self), Arc::clone(&alone.handle), Arc::clone(&files));
        let parts =
            match on_thread(async move { timeline.difference(&handle.url, after).await }).await {
                Err(error) if error.kind() != rainstorm_core::ErrorKind::Retry => {
                    tracing::warn!(url, %error, "the views of a table cannot follow a change");
                    None
                }
                parts => parts?,
            };
        let written = self.written_by_foreign(url, &files).boxed().await?;
        let mut entries = self.with(url, |relation| relation.definition_entries())?;
        let foreign = files.foreign;
        entries.push((url.clone(), Entry::Absorb { parts, foreign, files: Some(files) }));
        self.commit(entries, (self.recent_writes().committing(vec![written]), alone.clone()))
            .await?;
        self.with(url, |relation| relation.is_suspect = false)
    }

    /// Returns the rows that the foreign commits in these files may have removed or replaced.
    async fn written_by_foreign(&self, url: &str, after: &Arc<Files>) -> Result<WrittenRows> {
        let (relation, before) =
            self.with(url, |known| (Arc::clone(&known.stored.definition), known.files().cloned()))?;
        let all = WrittenRows::all(&relation);
        let Some(before) = before.filter(|before| !after.has_removal_since(before)) else {
            return Ok(all);
        };
        let mut written = WrittenRows::none(&relation);
        if relation.key.is_empty() {
            return Ok(written);
        }
        if !self.recent_writes().is_watched() || after.bytes() > before.bytes() + SEARCHED_BYTES_MAX
        {
            return Ok(all);
        }
        let rows = |files| self.with(url, |known| known.snapshot_with(files, Timestamp::MAX));
        let (before, after) = (rows(before)?, rows(Arc::clone(after))?);
        let (table, context) = (self.table(url)?, self.context.clone());
        let search = async move {
            let (Difference::Changes(parts) | Difference::Upserts(parts)) =
                table.difference(&before, &after).boxed().await?;
            for part in parts {
                let mut batches = part.read(&relation.schema, &context);
                while let Some(batch) = batches.try_next().await? {
                    written.add(&relation, batch.rows());
                }
            }
            Ok(written)
        };
        Ok(on_thread(search).await.unwrap_or(all))
    }

    /// Returns how a relation changes with these files, or `None` if that is not known or not needed.
    async fn difference(
        self: &Arc<Self>,
        url: &str,
        after: Arc<Files>,
    ) -> Result<Option<Vec<Part>>> {
        let is_followed = {
            let state = &self.shared().state;
            state.relations.get(url).is_some_and(|relation| state.is_followed(relation))
        };
        // A full disk has no room for the removed rows.
        if !is_followed || is_using_reserve() {
            return Ok(None);
        }
        let table = self.table(url)?;
        let (known, foreign) = self.with(url, |it| (it.files().cloned(), it.stored.foreign))?;
        let before = match known {
            Some(files) if files.at == after.at => Some(files),
            _ => table.files_before(foreign).await?.map(Arc::new),
        };
        let Some(before) = before.filter(|files| files.at == after.at) else { return Ok(None) };
        let with = |files| self.with(url, |relation| relation.snapshot_with(files, Timestamp::MAX));
        let (before, after) = (with(before)?, with(after)?);
        Ok(Some(match table.difference(&before, &after).boxed().await? {
            Difference::Changes(parts) => parts,
            Difference::Upserts(parts) => self.resolve_upserts(&before, parts).await?,
        }))
    }

    /// Writes the changes up to a timestamp to the files. Returns `false` if a foreign commit must be
    /// absorbed first. The caller holds the lock of the files.
    pub(crate) async fn store(&self, url: &str, at: Timestamp) -> Result<bool> {
        let mut goal = None;
        for _ in 0..FLUSHES_MAX {
            let snapshot = self.with(url, |relation| relation.begin_flush(at))?;
            let Some(snapshot) = snapshot.filter(|it| goal.is_none_or(|goal| it.files.at < goal))
            else {
                return Ok(true);
            };
            goal = goal.or(snapshot.changes.last().map(|change| change.at));
            self.run_flush(snapshot).boxed().await?;
            if self.rebase(url).await?.is_some() {
                return Ok(false);
            }
            self.with(url, |relation| {
                relation.needs_compaction = true;
                relation.uncompacted_flushes += 1;
            })?;
            self.maintenance.notify_one();
        }
        Err(busy(url))
    }

    /// Like [`store`](Self::store), for all changes, and for a caller that has both locks.
    pub(crate) async fn store_alone(self: &Arc<Self>, alone: &Alone) -> Result<()> {
        let url = &alone.handle.url;
        self.absorb(alone).await?;
        if self.store(url, Timestamp::MAX).await? { Ok(()) } else { Err(busy(url)) }
    }

    /// Deletes the files of the changes that no reader can follow any more.
    pub(crate) async fn drop_lost_changes(&self, url: &str) -> Result<()> {
        let (until, lost) = self.with(url, |relation| {
            let stored_until = relation.files().map_or_default(|files| files.at);
            let is_in_files = |change: &&Arc<Change>| change.is_stored || change.at <= stored_until;
            let before = relation.stored.lost_until.previous();
            let lost = relation.stored.between(Timestamp::default(), before);
            let lost: Vec<_> = lost.take_while(is_in_files).cloned().collect();
            (lost.last().map(|change| change.at), lost)
        })?;
        let Some(until) = until else { return Ok(()) };
        self.commit(vec![(url.to_owned(), Entry::Lose { until })], ()).await?;
        self.shared().state.garbage.extend(lost);
        self.maintenance.notify_one();
        Ok(())
    }

    /// Writes all changes of a relation to its files.
    pub(crate) async fn flush(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<()> {
        let handle = self.load(relation).await?;
        let files = handle.files.lock().await;
        if self.store(&handle.url, Timestamp::MAX).await? {
            return Ok(());
        }
        drop(files);
        let alone = tokio::select! {
            alone = Alone::lock(&handle) => alone,
            () = self.context.clock.sleep(WRITERS_TIMEOUT) => return Err(busy(&handle.url)),
        };
        self.store_alone(&alone).await
    }

    /// Writes all acknowledged changes of the relations with these URLs to their files.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn flush_where(self: &Arc<Self>, is_wanted: impl Fn(&str) -> bool) -> Result<()> {
        let has_changes = |relation: &&Relation| {
            !relation.stored.definition.is_log && relation.unstored().next().is_some()
        };
        let relations: Vec<_> = {
            let shared = self.shared();
            let relations = shared.state.relations.values().filter(has_changes);
            relations.map(|relation| Arc::clone(&relation.stored.definition)).collect()
        };
        for relation in relations.iter().filter(|relation| is_wanted(relation.url())) {
            self.flush(relation).boxed().await?;
        }
        Ok(())
    }

    /// Returns the files of a relation that snapshots in use have, and that restored jobs may read.
    pub(crate) fn leased_files(&self, url: &str) -> Leased {
        if self.followers.lease_all_files_of(url) {
            return Leased::All;
        }
        let lists: Vec<_> = self.with(url, |known| known.leased().collect()).unwrap_or_default();
        Leased::Files(lists.iter().flat_map(|files| files.names()).map(str::to_owned).collect())
    }

    /// Returns the definitions of the relations that it has.
    pub fn relations(&self) -> Vec<Arc<Definition>> {
        let shared = self.shared();
        shared.state.relations.values().map(|it| Arc::clone(&it.stored.definition)).collect()
    }

    /// Removes a relation with its recent changes, before its directory is deleted.
    ///
    /// # Errors
    /// If the record cannot be stored.
    #[boxed]
    pub async fn remove(&self, url: &str) -> Result<()> {
        if let Ok(handle) = self.with(url, |relation| Arc::clone(&relation.handle)) {
            let alone = Alone::lock(&handle).await;
            self.commit(vec![(url.to_owned(), Entry::Drop)], alone).await?;
        }
        if let Err(error) = self.indexes.remove(url).await {
            tracing::warn!(url, %error, "the next leader will delete the files of an index");
        }
        Ok(())
    }
}

pub(crate) fn dropped(url: &str) -> Error {
    Error::Invalid(format!("the table or view at '{url}' has been dropped or rebuilt"))
}

pub(crate) fn busy(url: &str) -> Error {
    let message = format!("the files at '{url}' are being changed by another writer; try again");
    Error::External { message, is_transient: true }
}
