//! `rainstorm fs get`: resumable downloads.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path as LocalPath, PathBuf};
use std::sync::Arc;

use futures::stream::TryStreamExt;
use object_store::path::Path;
use object_store::{GetOptions, GetRange, GetResult, ObjectStore, ObjectStoreExt as _};
use rainstorm_core::storage::s3::shown;

use super::partial::Partial;
use super::transfer::{Transfer, distinct, files_of};
use super::{each, stale};
use crate::cli::error::{CliError, Result};
use crate::cli::progress::TransferProgress;

/// The flags of `fs get`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Options {
    /// Whether directories are copied.
    pub(super) recursive: bool,
    /// Whether the local part files that a result no longer has are deleted.
    pub(super) delete: bool,
}

/// Downloads `paths` to `local`, or into it if it is a directory. The default is the current
/// directory. All checks precede the first download.
pub(super) async fn get(
    shared: &Arc<dyn ObjectStore>,
    paths: &[Path],
    local: Option<&LocalPath>,
    Options { recursive, delete }: Options,
) -> Result<()> {
    let store = &**shared;
    let local = local.unwrap_or(LocalPath::new(""));
    let into = local.as_os_str().is_empty() || local.is_dir();
    if paths.len() > 1 && !into {
        return Err(CliError::new(format!("{} is not a directory", local.display())));
    }
    let mut transfers = Vec::new();
    for path in paths {
        let name = path.filename().unwrap_or_default();
        let may_update = recursive && paths.len() == 1;
        let is_inside = into && !(may_update && stale::is_copy_of(local, shared, path).await);
        let target = if is_inside { local.join(name) } else { local.to_path_buf() };
        let missing = || format!("file {} does not exist", shown(path));
        for source in files_of(store, path, recursive, missing).await? {
            let below = source.prefix_match(path).into_iter().flatten();
            let target = below.fold(target.clone(), |place, part| place.join(part.as_ref()));
            check_local_place(&target, source != *path)?;
            transfers.push(Transfer { source, target });
        }
    }
    let transfers = distinct(transfers)?;
    let copies = if recursive { stale::find(shared, &transfers).await? } else { Vec::new() };
    each(&transfers, async |Transfer { source, target }| {
        let parent = target.parent().map_or_default(PathBuf::from);
        let made = tokio::fs::create_dir_all(&parent).await;
        made.map_err(|error| CliError::io(format!("cannot make {}", parent.display()), error))?;
        get_file(store, source, target).await
    })
    .await?;
    copies.into_iter().try_for_each(|copy| copy.settle(delete))
}

/// Fails if `target` is a directory or lies below a file. Also fails if its directory is missing,
/// unless `makes_parents` is set.
fn check_local_place(target: &LocalPath, makes_parents: bool) -> Result<()> {
    if target.is_dir() {
        return Err(CliError::new(format!("{} is a directory", target.display())));
    }
    let mut parents = target.ancestors().skip(1).filter(|parent| !parent.as_os_str().is_empty());
    let nearest = parents.find(|parent| !makes_parents || parent.exists());
    match nearest.filter(|parent| !parent.is_dir()) {
        Some(parent) if parent.exists() => {
            Err(CliError::new(format!("{} is not a directory", parent.display())))
        }
        Some(parent) => {
            Err(CliError::new(format!("directory {} does not exist", parent.display())))
        }
        None => Ok(()),
    }
}

async fn get_file(store: &dyn ObjectStore, path: &Path, target: &LocalPath) -> Result<()> {
    let failed = |error| CliError::io(format!("cannot write {}", target.display()), error);
    let mut result = store.get(path).await?;
    if std::fs::metadata(target).is_ok_and(|found| !found.is_file()) {
        let mut device = File::options().write(true).open(target).map_err(failed)?;
        return copy(result, |piece| device.write_all(piece).map_err(failed)).await;
    }
    // Write through a symbolic link instead of replacing it.
    let place = target.canonicalize().unwrap_or_else(|_| target.to_owned());
    let mut partial = Partial::open(&place, &result.meta).map_err(failed)?;
    let kept = partial.length;
    if kept > 0 {
        let rest = GetOptions::new().with_range(Some(GetRange::Offset(kept)));
        result = store.get_opts(path, rest.with_if_match(result.meta.e_tag)).await?;
    }
    copy(result, |piece| partial.append(piece).map_err(failed)).await?;
    partial.finish(&place).map_err(failed)
}

async fn copy(result: GetResult, mut write: impl FnMut(&[u8]) -> Result<()>) -> Result<()> {
    let bytes = result.range.end - result.range.start;
    let mut meter = TransferProgress::new(shown(&result.meta.location), Some(bytes));
    let mut pieces = result.into_stream();
    while let Some(piece) = pieces.try_next().await? {
        write(&piece)?;
        meter.add(piece.len() as u64);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use object_store::memory::InMemory;

    use super::*;

    #[tokio::test]
    async fn a_download_resumes_only_from_an_intact_prefix_of_the_same_version() {
        for (is_damaged, is_replaced, expected) in
            [(false, false, "HALF done"), (true, false, "half done"), (false, true, "other")]
        {
            let (store, path, directory) =
                (InMemory::new(), Path::from("a"), tempfile::tempdir().unwrap());
            let target = directory.path().join("a");
            store.put(&path, "half done".into()).await.unwrap();
            let mut partial = Partial::open(&target, &store.head(&path).await.unwrap()).unwrap();
            partial.append(b"HALF").unwrap();
            if is_damaged {
                fs::write(&partial.path, "HOLF").unwrap();
            }
            drop(partial);
            if is_replaced {
                store.put(&path, "other".into()).await.unwrap();
            }
            get_file(&store, &path, &target).await.unwrap();
            assert_eq!(fs::read_to_string(target).unwrap(), expected);
        }
    }

    #[tokio::test]
    async fn a_link_is_written_through() {
        let (store, path, directory) =
            (InMemory::new(), Path::from("a"), tempfile::tempdir().unwrap());
        let [file, link] = ["file", "link"].map(|name| directory.path().join(name));
        store.put(&path, "new".into()).await.unwrap();
        fs::write(&file, "old").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        get_file(&store, &path, &link).await.unwrap();
        assert_eq!(fs::read_to_string(file).unwrap(), "new");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);
    }
}
