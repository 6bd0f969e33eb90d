//! The files that `cp`, `mv`, `put` or `get` will write, checked before the first one is written.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path as LocalPath, PathBuf};

use futures::stream::TryStreamExt as _;
use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_core::storage::s3::shown;

use super::paths::{Entry, entry};
use crate::cli::error::{CliError, Result};

/// One file and its destination.
#[derive(Debug)]
pub(super) struct Transfer<S, T> {
    pub(super) source: S,
    pub(super) target: T,
}

/// A path in the cluster or on the local disk.
pub(super) trait Location {
    /// Returns the path as messages show it.
    fn shown(&self) -> PathBuf;

    /// Returns a path that is the same however the location was spelled.
    fn identity(&self) -> PathBuf {
        self.shown()
    }
}

impl Location for Path {
    fn shown(&self) -> PathBuf {
        PathBuf::from(shown(self))
    }
}

impl Location for PathBuf {
    fn shown(&self) -> PathBuf {
        self.clone()
    }

    fn identity(&self) -> PathBuf {
        self.canonicalize().unwrap_or_else(|_| self.clone())
    }
}

/// Returns the transfers without repetitions, which overlapping patterns cause.
///
/// # Errors
/// If two sources have one target, or one target would be a directory of another.
pub(super) fn distinct<S: Location, T: Location>(
    transfers: Vec<Transfer<S, T>>,
) -> Result<Vec<Transfer<S, T>>> {
    let mut sources: BTreeMap<PathBuf, PathBuf> = BTreeMap::new();
    let mut kept = Vec::with_capacity(transfers.len());
    let mut seen = BTreeSet::new();
    for transfer in transfers {
        let (source, target) = (transfer.source.shown(), transfer.target.shown());
        if !seen.insert((transfer.source.identity(), target.clone())) {
            continue;
        }
        if let Some(first) = sources.insert(target.clone(), source.clone()) {
            return Err(collision(&first, &source, &target));
        }
        kept.push(transfer);
    }
    for (target, source) in &sources {
        let mut parents = target.ancestors().skip(1);
        if let Some((parent, first)) = parents.find_map(|parent| sources.get_key_value(parent)) {
            return Err(collision(first, source, parent));
        }
    }
    Ok(kept)
}

fn collision(first: &LocalPath, second: &LocalPath, target: &LocalPath) -> CliError {
    CliError::new(format!(
        "{} and {} both need the name {}: give them separate destinations; nothing was changed",
        first.display(),
        second.display(),
        target.display()
    ))
}

/// Returns the files that a source in the cluster names: itself, or all files below a directory.
///
/// # Errors
/// If nothing is at the path, or a directory is and `recursive` is not set.
pub(super) async fn files_of(
    store: &dyn ObjectStore,
    path: &Path,
    recursive: bool,
    missing: impl FnOnce() -> String,
) -> Result<Vec<Path>> {
    match entry(store, path).await? {
        None => Err(CliError::new(missing())),
        Some(Entry::File(_)) => Ok(vec![path.clone()]),
        Some(Entry::Directory) if recursive => {
            Ok(store.list(Some(path)).map_ok(|meta| meta.location).try_collect().await?)
        }
        Some(Entry::Directory) => Err(needs_recursion(&path.shown())),
    }
}

/// Returns the error for a directory that is copied without `-r`.
pub(super) fn needs_recursion(directory: &LocalPath) -> CliError {
    let directory = directory.display();
    CliError::new(format!("{directory} is a directory: use -r to copy it and its contents"))
}
