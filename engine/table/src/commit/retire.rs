//! Renames the files of an edit after its commit, and deletes replaced files after a grace period.
//!
//! An edit keeps a record in `_commits/_edits/`, so that a sweep can finish it after a crash:
//!
//! ```text
//! <time>-<id>-pending   written before the commit: the files that it adds and removes
//! <time>-<id>-done      written after the renames: the retired files, and since when
//! ```
//!
//! Every step compares the record with the log and may be repeated, by any number of processes.
//! A file that is in the table is never retired or deleted.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use object_store::{ObjectMeta, ObjectStoreExt as _};
use rainstorm_base::format::Format;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::locations::{is_too_long, of_unplaced, retired, unplaced};
use super::log::{CommitLog, Since};
use super::ownership::table_of_commit;
use super::packs::{self, FOLDER};
use super::provenance::{self, base_name};
use crate::table_root::TableRoot;
use crate::write::writer::join;

const FORMAT: Format = Format::new("edit", 1);
/// How many files are renamed at once.
const RENAMES_AT_ONCE: usize = 8;
/// How long after it was written an unpublished rewrite counts as abandoned.
const ABANDONED_MS: i64 = 60 * 60 * 1000;
/// The prefixes of the names of rewritten files. Other hidden files are never swept.
const REWRITTEN: [&str; 3] = ["compacted-", "base-", "deleted-"];

/// The files that an edit renames.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct EditRecord {
    version: u32,
    /// The rewritten or flushed files that it adds.
    adds: Vec<String>,
    /// The files that it removes, each with whether it is a rewritten file.
    removes: BTreeMap<String, bool>,
}

fn records_folder() -> String {
    format!("{FOLDER}/_edits/")
}

/// Returns whether an edit is unfinished, or has retired files that are not deleted yet.
///
/// # Errors
/// `Storage`.
pub async fn has_edit_records(root: &TableRoot) -> Result<bool> {
    let folder = join(&root.path, records_folder().trim_end_matches('/'))?;
    Ok(!root.list(&folder).await?.is_empty())
}

impl EditRecord {
    pub(super) fn new(adds: Vec<String>, removes: BTreeMap<String, bool>) -> Self {
        Self { version: FORMAT.version(), adds, removes }
    }

    /// Stores the record as pending and returns its name, unless there is nothing to rename.
    pub(super) async fn announce(
        &self,
        root: &TableRoot,
        now_ms: TimestampMs,
    ) -> Result<Option<String>> {
        if self.adds.is_empty() && self.removes.is_empty() {
            return Ok(None);
        }
        self.put(root, now_ms, "pending").await.map(Some)
    }

    async fn put(&self, root: &TableRoot, now_ms: TimestampMs, state: &str) -> Result<String> {
        let (time, id) = (now_ms.max(0), rainstorm_base::ids::unique_id().simple());
        let name = format!("{}{time:020}-{id}-{state}", records_folder());
        let path = join(&root.path, &name)?;
        let put = root.store.put(&path, json!(self).to_string().into()).await;
        put.map_err(|error| Error::storage(format!("write '{}'", root.display(&path)), error))?;
        Ok(name)
    }

    async fn read(root: &TableRoot, name: &str) -> Result<Option<Self>> {
        let path = join(&root.path, name)?;
        let Some(bytes) = root.get(&path).await? else { return Ok(None) };
        let name = format!("the record '{}'", root.display(&path));
        FORMAT.decode(&bytes).map(Some).map_err(|error| Error::unreadable(name, error))
    }

    /// Ends an edit that has been published or never will be. `log` must be newer than the record.
    pub(super) async fn finish(
        mut self,
        root: &TableRoot,
        log: &CommitLog,
        pending: &str,
        now_ms: TimestampMs,
    ) -> Result<()> {
        let table: HashSet<&str> = log.visible().into_iter().collect();
        let (adds, unused): (Vec<_>, Vec<_>) =
            self.adds.drain(..).partition(|name| table.contains(name.as_str()));
        self.removes.retain(|name, _| !table.contains(name.as_str()));
        // An added file that is not in the table may have been there, and may have readers.
        self.removes.extend(unused.into_iter().map(|name| (name, true)));
        for name in &adds {
            rename(root, &unplaced(name), name).await?;
        }
        let renames = self.removes.iter().map(|(name, is_own)| retire(root, name, *is_own));
        let renames = futures::stream::iter(renames.collect::<Vec<_>>());
        renames.buffer_unordered(RENAMES_AT_ONCE).try_collect::<()>().await?;
        if !self.removes.is_empty() {
            self.put(root, now_ms, "done").await?;
        }
        delete(root, [pending.to_owned()]).await
    }

    /// Returns whether the edit's commit may still come: no file that it removes has left the
    /// table.
    fn is_open(&self, table: &HashSet<&str>) -> bool {
        self.removes.keys().all(|name| table.contains(name.as_str()))
            && !self.adds.iter().any(|name| table.contains(name.as_str()))
    }

    /// Deletes the retired files and then the record.
    async fn expire(&self, root: &TableRoot, table: &HashSet<&str>, name: &str) -> Result<()> {
        let mut names = Vec::new();
        for (file, is_rewritten) in &self.removes {
            if !is_rewritten {
                // If it is in the table, a new file has been adopted under the same name.
                names.push(retired(file));
            } else if !table.contains(file.as_str()) {
                names.extend([retired(file), provenance::name_of(file)]);
            }
        }
        names.retain(|name| !is_too_long(name));
        delete(root, names).await?;
        delete(root, [name.to_owned()]).await
    }
}

async fn retire(root: &TableRoot, name: &str, is_rewritten: bool) -> Result<()> {
    let target = retired(name);
    if is_too_long(&target) {
        return delete(root, [name.to_owned()]).await;
    }
    if is_rewritten {
        rename(root, &unplaced(name), &target).await?;
    }
    rename(root, name, &target).await
}

/// Renames a file, unless it is gone.
async fn rename(root: &TableRoot, from: &str, to: &str) -> Result<()> {
    let (from, to) = (join(&root.path, from)?, join(&root.path, to)?);
    // The local store would create the directory of a partition that was deleted by hand.
    if root.head(&from).await?.is_none() {
        return Ok(());
    }
    match root.store.rename(&from, &to).await {
        Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
        Err(error) => {
            let (from, to) = (root.display(&from), root.display(&to));
            Err(Error::storage(format!("move '{from}' to '{to}'"), error))
        }
    }
}

async fn delete(root: &TableRoot, names: impl IntoIterator<Item = String>) -> Result<()> {
    let paths = names.into_iter().map(|name| join(&root.path, &name));
    let paths = paths.collect::<Result<_>>()?;
    root.delete(paths).await
}

/// Returns the time of a record, and whether it is pending.
fn parse_name(name: &str) -> Option<(TimestampMs, bool)> {
    let (time, rest) = name.strip_prefix(&records_folder())?.split_once('-')?;
    Some((time.parse().ok()?, rest.ends_with("-pending")))
}

/// See [`Snapshot::sweep`](super::snapshot::Snapshot::sweep).
pub(super) async fn sweep(
    root: &TableRoot,
    log: &mut CommitLog,
    grace: Duration,
    leased: &BTreeSet<String>,
    now_ms: TimestampMs,
) -> Result<bool> {
    let files = root.list(&root.path).await?;
    // The log is read after the listing, so it knows every commit that a listed record follows.
    log.refresh(root, Since::Beginning).await?;
    if log.is_empty() {
        return Ok(false);
    }
    let ago = |time: Duration| now_ms - i64::try_from(time.as_millis()).unwrap_or(i64::MAX / 2);
    let table: HashSet<&str> = log.visible().into_iter().collect();
    let mut is_waiting = false;
    for (name, (time_ms, is_pending)) in files.keys().filter_map(|it| Some((it, parse_name(it)?))) {
        if !is_pending && time_ms > ago(grace) {
            is_waiting = true;
            continue;
        }
        let Some(record) = EditRecord::read(root, name).await? else { continue };
        if !is_pending && !record.removes.keys().any(|file| leased.contains(file)) {
            record.expire(root, &table, name).await?;
            continue;
        }
        is_waiting = true;
        if is_pending && (!record.is_open(&table) || time_ms < now_ms - ABANDONED_MS) {
            record.finish(root, log, name, now_ms).await?;
        }
    }
    let orphans = orphans(&files, &table, now_ms - ABANDONED_MS);
    delete(root, orphans).await?;
    let packed = packs::replaced_until(&files, ago(grace.min(packs::GRACE)));
    is_waiting |= packed.len() < packs::replaced_until(&files, TimestampMs::MAX).len();
    root.delete(packed).await?;
    Ok(is_waiting)
}

/// Returns the files that rewrites left before `time_ms` without publishing them.
fn orphans(
    files: &BTreeMap<String, ObjectMeta>,
    table: &HashSet<&str>,
    time_ms: TimestampMs,
) -> Vec<String> {
    let is_rewritten = |name: &&str| REWRITTEN.iter().any(|it| base_name(name).starts_with(it));
    let retired = files.keys().filter_map(|name| base_name(name).strip_suffix(".retired"));
    let retired = retired.filter_map(|name| name.strip_prefix('.'));
    let present = files.keys().map(String::as_str).filter(|it| !it.starts_with(FOLDER));
    let needed = table.iter().copied().chain(retired).chain(present).filter(is_rewritten);
    let needed: HashSet<String> = needed.map(provenance::name_of).collect();
    let folder = provenance::folder();
    let inner: HashSet<&str> = files.keys().filter_map(|name| table_of_commit(name)).collect();
    let is_inner =
        |name: &str| name.match_indices('/').any(|(end, _)| inner.contains(&name[..end]));
    let is_orphan = |name: &str| match of_unplaced(name) {
        Some(name) => is_rewritten(&&*name) && !table.contains(&*name) && !is_inner(&name),
        None => name.starts_with(&folder) && !needed.contains(name),
    };
    let old = files.iter().filter(|(_, file)| file.last_modified.timestamp_millis() < time_ms);
    old.map(|(name, _)| name).filter(|name| is_orphan(name)).cloned().collect()
}
