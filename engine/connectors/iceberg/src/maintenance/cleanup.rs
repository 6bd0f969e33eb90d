//! Deletes the files that expiry has released, and a sink's files that were never committed.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::Result;

use crate::catalog::Table;
use crate::commit::progress::Progress;
use crate::files::{CONCURRENCY, Files, normalized};
use crate::scan::plan;
use crate::spec::metadata::Snapshot;
use crate::write::names::Owner;

/// Returns the URLs of all files that some snapshots need.
pub(crate) async fn reachable(
    table: &Table,
    snapshots: Vec<&Snapshot>,
) -> Result<BTreeSet<String>> {
    let mut urls: BTreeSet<_> = snapshots.iter().map(|it| normalized(&it.manifest_list)).collect();
    let reads: Vec<_> = snapshots.iter().map(|snapshot| plan::manifests(table, snapshot)).collect();
    let mut lists = stream::iter(reads).buffer_unordered(CONCURRENCY);
    let mut manifests = BTreeMap::new();
    while let Some(list) = lists.try_next().await? {
        manifests.extend(list.into_iter().map(|manifest| (normalized(&manifest.path), manifest)));
    }
    urls.extend(manifests.keys().cloned());
    let reads: Vec<_> = manifests.values().map(|manifest| plan::entries(table, manifest)).collect();
    let mut reads = stream::iter(reads).buffer_unordered(CONCURRENCY);
    while let Some(entries) = reads.try_next().await? {
        urls.extend(entries.iter().map(|entry| normalized(&entry.file.path)));
    }
    Ok(urls)
}

/// Lists the files of a sink that no later commit can add.
pub(crate) async fn settled(table: &Table, owner: &Owner) -> Result<BTreeSet<String>> {
    let progress = Progress::of(&table.metadata, owner)?;
    let mut urls = BTreeSet::new();
    for directory in ["data", "metadata"].map(|kind| table.metadata.directory(kind)) {
        let mut names = table.files.list(&directory, &owner.0).await?;
        names.retain(|name| owner.stamp_of(name).is_some_and(|stamp| progress.has_passed(stamp)));
        urls.extend(names.iter().map(|name| normalized(&format!("{directory}/{name}"))));
    }
    Ok(urls)
}

/// Deletes those candidates that no snapshot needs. Imported files outside the table stay.
pub(crate) async fn delete_unused(table: &Table, candidates: &BTreeSet<String>) -> Result<()> {
    if candidates.is_empty() {
        return Ok(());
    }
    let metadata = &table.metadata;
    let needed = reachable(table, metadata.snapshots.iter().collect()).await?;
    let own =
        [metadata.location.clone(), metadata.directory("data"), metadata.directory("metadata")];
    let is_own = |url: &&String| own.iter().any(|directory| Files::is_within(url, directory));
    let unused = candidates.difference(&needed).filter(is_own).cloned().collect();
    table.files.delete(unused).await
}
