//! Files out of the cluster.

use std::fs::{File, TryLockError};
use std::path::{Path as LocalPath, PathBuf};

use futures::stream::TryStreamExt;
use object_store::path::{Path, PathPart};
use object_store::{GetOptions, GetRange, ObjectMeta, ObjectStore, ObjectStoreExt as _};
use tokio::io::AsyncWriteExt;

use super::each;
use super::paths::{Entry, entry, file};
use crate::cli::error::{CliError, Result};
use crate::cli::progress::Meter;

/// Copies files, and directories where that is asked for, to a local place: into it where it is a
/// directory; without one here.
pub(super) async fn get(
    store: &dyn ObjectStore,
    paths: &[Path],
    local: Option<&LocalPath>,
    recursive: bool,
) -> Result<()> {
    let local = local.unwrap_or(LocalPath::new(""));
    let into = local.as_os_str().is_empty() || local.is_dir();
    if paths.len() > 1 && !into {
        return Err(CliError::new(format!("{} is not a directory", local.display())));
    }
    each(paths, async |path| {
        let name = path.filename().unwrap_or_default();
        let target = if into { local.join(name) } else { local.to_path_buf() };
        if !matches!(entry(store, path).await?, Some(Entry::Directory)) {
            return get_file(store, path, &target).await;
        }
        if !recursive {
            let text = "is a directory: copy it and all that is in it with -r";
            return Err(CliError::new(format!("/{path} {text}")));
        }
        let files = store.list(Some(path)).map_ok(|meta| meta.location).try_collect::<Vec<_>>();
        each(&files.await?, async |found| {
            let parts = found.prefix_match(path).into_iter().flatten();
            let place =
                parts.fold(target.clone(), |place, part: PathPart<'_>| place.join(part.as_ref()));
            let parent = place.parent().map(LocalPath::to_path_buf).unwrap_or_default();
            let made = tokio::fs::create_dir_all(&parent).await;
            made.map_err(|error| CliError::io(format!("make {}", parent.display()), error))?;
            get_file(store, found, &place).await
        })
        .await
    })
    .await
}

async fn get_file(store: &dyn ObjectStore, path: &Path, target: &LocalPath) -> Result<()> {
    file(store, path).await?;
    if let Some(parent) = target.parent().filter(|it| !it.as_os_str().is_empty() && !it.is_dir()) {
        return Err(CliError::new(format!("directory {} does not exist", parent.display())));
    }
    let failed = |error| CliError::io(format!("write {}", target.display()), error);
    let mut result = store.get(path).await?;
    let (partial, size) = (partial(target, &result.meta), result.meta.size);
    let file = File::options().append(true).create(true).open(&partial).map_err(failed)?;
    if let Err(TryLockError::WouldBlock) = file.try_lock() {
        return Err(CliError::new(format!("another process writes {}", target.display())));
    }
    // A range has a byte at least.
    let kept = file.metadata().map_err(failed)?.len().min(size.saturating_sub(1));
    file.set_len(kept).map_err(failed)?;
    if kept > 0 {
        let rest = GetOptions::new().with_range(Some(GetRange::Offset(kept)));
        result = store.get_opts(path, rest.with_if_match(result.meta.e_tag)).await?;
    }
    let mut meter = Meter::new(format!("/{path}"), Some(size - kept));
    let (mut file, mut bytes) = (tokio::fs::File::from_std(file), result.into_stream());
    while let Some(piece) = bytes.try_next().await? {
        file.write_all(&piece).await.map_err(failed)?;
        meter.add(piece.len() as u64);
    }
    file.flush().await.map_err(failed)?;
    tokio::fs::rename(&partial, target).await.map_err(failed)
}

/// Returns where a file is written until it is whole. Only a get of the same version goes on with what is there.
fn partial(target: &LocalPath, file: &ObjectMeta) -> PathBuf {
    let version = format!("{:?} {:?}", target.file_name(), file.e_tag);
    target.with_file_name(format!(".{:.16}.part", blake3::hash(version.as_bytes()).to_hex()))
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;

    #[tokio::test]
    async fn a_get_goes_on_with_what_it_has_of_the_same_version() {
        let (store, path, directory) =
            (InMemory::new(), Path::from("file"), tempfile::tempdir().unwrap());
        let target = directory.path().join("file");
        store.put(&path, "rainstorm".into()).await.unwrap();
        let partial = partial(&target, &store.head(&path).await.unwrap());
        for expected in ["RAINstorm", "snowstorm"] {
            std::fs::write(&partial, "RAIN").unwrap();
            get_file(&store, &path, &target).await.unwrap();
            assert_eq!(std::fs::read_to_string(&target).unwrap(), expected);
            store.put(&path, "snowstorm".into()).await.unwrap();
        }
    }
}
