//! `rainstorm fs cp` and `mv`. Both change only metadata; no chunk is copied.

use std::collections::BTreeSet;

use futures::stream::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};

use super::each;
use super::guard::{check_removal, check_writes};
use super::identical::are_identical;
use super::paths::{check_places, child, is_directory, parse};
use super::transfer::{Transfer, distinct, files_of};
use crate::cli::error::{CliError, Result};

/// Whether files are copied or moved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Copy {
        /// Whether directories are copied.
        recursive: bool,
    },
    Move,
}

/// Copies or moves files and directories to a path: into it if it is a directory, or there are
/// several. All checks come before the first change.
pub(super) async fn relocate(
    store: &dyn ObjectStore,
    paths: &[Path],
    text: &str,
    mode: Mode,
    force: bool,
) -> Result<()> {
    let target = parse(text)?;
    let into = paths.len() > 1 || text.ends_with('/') || is_directory(store, &target).await?;
    let mut transfers = Vec::new();
    for path in paths {
        let target = match path.filename() {
            Some(name) if into => child(&target, name)?,
            _ => target.clone(),
        };
        transfers.extend(plan(store, path, &target, mode, force).await?);
    }
    let transfers = distinct(transfers)?;
    check_overlap(&transfers, mode)?;
    let targets: Vec<&Path> = transfers.iter().map(|transfer| &transfer.target).collect();
    if !force {
        check_writes(store, &targets).await?;
    }
    check_places(store, &targets).await?;
    each(&transfers, async |Transfer { source, target }| {
        match (mode, are_identical(store, source, target).await?) {
            (Mode::Copy { .. }, true) => Ok(()),
            (Mode::Copy { .. }, false) => Ok(store.copy(source, target).await?),
            (Mode::Move, true) => Ok(store.delete(source).await?),
            (Mode::Move, false) => Ok(store.rename(source, target).await?),
        }
    })
    .await
}

/// Returns the transfers that bring one file or directory to `target`.
async fn plan(
    store: &dyn ObjectStore,
    path: &Path,
    target: &Path,
    mode: Mode,
    force: bool,
) -> Result<Vec<Transfer<Path, Path>>> {
    if target.prefix_matches(path) {
        return Err(CliError::new(format!("cannot copy or move /{path} into itself, /{target}")));
    }
    let is_guarded = mode == Mode::Move && !force;
    if is_guarded {
        check_removal(store, path, "move").await?;
    }
    let recursive = mode != Mode::Copy { recursive: false };
    let missing = || format!("no such file or directory: /{path}");
    let transfer = |source: Path| {
        let below = source.prefix_match(path).into_iter().flatten();
        let target = below.fold(target.clone(), Path::join);
        Transfer { source, target }
    };
    let files = files_of(store, path, recursive, missing).await?;
    let transfers: Vec<_> = files.into_iter().map(transfer).collect();
    if is_guarded && transfers.iter().any(|transfer| transfer.source != *path) {
        check_merge(store, target, &transfers).await?;
    }
    Ok(transfers)
}

/// Refuses to move a directory over files of another one, which the command does not name.
async fn check_merge(
    store: &dyn ObjectStore,
    directory: &Path,
    transfers: &[Transfer<Path, Path>],
) -> Result<()> {
    let existing: BTreeSet<Path> =
        store.list(Some(directory)).map_ok(|meta| meta.location).try_collect().await?;
    match transfers.iter().find(|transfer| existing.contains(&transfer.target)) {
        Some(Transfer { source, target }) => Err(CliError::new(format!(
            "/{source} would replace /{target}: choose another destination, or replace the files \
             of /{directory} with --force; nothing was changed"
        ))),
        None => Ok(()),
    }
}

/// Refuses transfers whose outcome depends on their order.
fn check_overlap(transfers: &[Transfer<Path, Path>], mode: Mode) -> Result<()> {
    let mut sources = BTreeSet::new();
    for Transfer { source, .. } in transfers {
        if !sources.insert(source) && mode == Mode::Move {
            return Err(CliError::new(format!(
                "/{source} would be moved twice: name either it or its directory; nothing was \
                 changed"
            )));
        }
    }
    match transfers.iter().find(|transfer| sources.contains(&transfer.target)) {
        Some(Transfer { source, target }) => Err(CliError::new(format!(
            "/{source} would replace /{target}, which is a source too: choose another \
             destination; nothing was changed"
        ))),
        None => Ok(()),
    }
}
