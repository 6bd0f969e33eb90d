//! Reads and writes the files of the commit log: single commits and packs.

use object_store::path::Path;
use object_store::{ObjectStore as _, PutMode};
use rainstorm_core::{Error, Result};
use serde_json::{Value, json};

use super::packs::{self, CommitRange, FOLDER};
use super::record::{Commit, FORMAT};
use crate::table_root::TableRoot;

pub(super) fn path_of(root: &TableRoot, file: CommitRange) -> Path {
    root.path.clone().join(FOLDER).join(file.name())
}

pub(super) async fn create(root: &TableRoot, file: CommitRange, content: &Value) -> Result<bool> {
    let path = path_of(root, file);
    match root.store.put_opts(&path, content.to_string().into(), PutMode::Create.into()).await {
        Ok(_) => Ok(true),
        Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
        Err(error) => Err(Error::storage(format!("create '{}'", root.display(&path)), error)),
    }
}

/// Returns whether any file contains a commit. Smaller files are tried first, because they are
/// deleted only after a larger one has been written.
pub(super) async fn exists(root: &TableRoot, number: u64) -> Result<bool> {
    for file in CommitRange::holders_of(number) {
        if root.head(&path_of(root, file)).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads a commit or a pack; `None` if the file does not exist.
pub(crate) async fn read(
    root: &TableRoot,
    file: CommitRange,
) -> Result<Option<Vec<(u64, Commit)>>> {
    let path = path_of(root, file);
    let Some(bytes) = root.get(&path).await? else { return Ok(None) };
    let name = || format!("the commit '{}'", root.display(&path));
    let value = FORMAT.parse(bytes).map_err(|newer| Error::unreadable(name(), newer))?;
    let commits = || {
        if file.first == file.last {
            return Some(vec![(file.first, Commit::of_json(&value)?)]);
        }
        let commits = value.get("commits")?.as_array()?.iter();
        commits
            .map(|commit| Some((commit.get("number")?.as_u64()?, Commit::of_json(commit)?)))
            .collect()
    };
    let damaged = || Error::Invalid(format!("'{}' is not a valid commit", root.display(&path)));
    commits().ok_or_else(damaged).map(Some)
}

/// Returns whether a pack already covers the number of a commit that was just published, and if so
/// deletes the commit's file. Either another job packed it at once, or the number was used, packed
/// and freed while this process was suspended. The pack's content says which.
pub(super) async fn was_packed(root: &TableRoot, number: u64) -> Result<bool> {
    let packs = CommitRange::packs_of(number).map(|pack| path_of(root, pack)).collect::<Vec<_>>();
    let packs = futures::future::try_join_all(packs.iter().map(|pack| root.head(pack))).await?;
    if packs.iter().all(Option::is_none) {
        return Ok(false);
    }
    root.delete(vec![path_of(root, CommitRange::one(number))]).await?;
    Ok(true)
}

/// Writes the packs that commit `number` completes, and deletes the files that older packs have
/// replaced. A failure does not affect the commit, and the next pack covers what this one would
/// have.
pub(super) async fn pack(root: &TableRoot, number: u64) {
    if let Err(error) = try_pack(root, number).await {
        tracing::warn!(table = root.url(), %error, "could not compact the commit log");
    }
}

async fn try_pack(root: &TableRoot, number: u64) -> Result<()> {
    for pack in CommitRange::packs_due(number) {
        let commits = packs::compacted(read_parts(root, pack).await?);
        let version = commits.iter().map(|(_, commit)| commit.version()).max().unwrap_or(1);
        if version < FORMAT.version() && !pack.is_known_to_first_release() {
            break;
        }
        let commits = commits.into_iter().map(|(number, commit)| {
            let mut json = commit.to_json();
            json["number"] = number.into();
            json
        });
        let content = json!({ "version": version, "commits": commits.collect::<Vec<_>>() });
        create(root, pack, &content).await?;
    }
    if CommitRange::packs_due(number).next().is_none() {
        return Ok(());
    }
    let files = root.list(&root.path.clone().join(FOLDER)).await?;
    root.delete(packs::replaced(&files)).await
}

/// Reads the commits of a missing pack from the smaller packs and commits that exist.
async fn read_parts(root: &TableRoot, pack: CommitRange) -> Result<Vec<(u64, Commit)>> {
    let mut commits = Vec::new();
    for part in pack.parts() {
        match read(root, part).await? {
            Some(read) => commits.extend(read),
            // The parts of an existing pack may have been deleted, and it must not be built again.
            None if is_packed(root, part).await? => return Err(superseded(root, pack)),
            None if part.first < part.last => {
                commits.extend(Box::pin(read_parts(root, part)).await?);
            }
            // A table that was deleted while it was being written starts at a later number.
            None => {}
        }
    }
    Ok(commits)
}

/// Returns whether a larger pack contains these commits.
async fn is_packed(root: &TableRoot, commits: CommitRange) -> Result<bool> {
    for pack in CommitRange::packs_of(commits.first).filter(|it| it.len() > commits.len()) {
        if root.head(&path_of(root, pack)).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn superseded(root: &TableRoot, pack: CommitRange) -> Error {
    Error::Invalid(format!("another job has packed commits {} of '{}'", pack.name(), root.url()))
}
