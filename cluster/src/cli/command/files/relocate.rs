//! Files that are copied or moved within the cluster: their bytes stay where they are.

use futures::stream::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};

use super::each;
use super::paths::{Entry, check_place, child, entry, is_directory, parse};
use super::remove::check_not_needed;
use crate::cli::error::{CliError, Result};

/// How files get to another path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum How {
    Copy {
        /// Whether directories are copied, with all that is in them.
        recursive: bool,
    },
    Move,
}

/// Copies or moves files and directories to a path: into it where it is a directory, or there are several.
pub(super) async fn relocate(
    store: &dyn ObjectStore,
    paths: &[Path],
    text: &str,
    how: How,
) -> Result<()> {
    let target = parse(text)?;
    let into = paths.len() > 1 || text.ends_with('/') || is_directory(store, &target).await?;
    each(paths, async |path| {
        let target = match path.filename() {
            Some(name) if into => child(&target, name)?,
            _ => target.clone(),
        };
        if target.prefix_matches(path) {
            return Err(CliError::new(format!("/{target} is /{path} itself, or in it")));
        }
        if how == How::Move {
            check_not_needed(store, path).await?;
        }
        match entry(store, path).await? {
            None => Err(CliError::new(format!("there is no file or directory /{path}"))),
            Some(Entry::File(_)) => one(store, path, &target, how).await,
            Some(Entry::Directory) if how == (How::Copy { recursive: false }) => {
                let text = "is a directory: copy it and all that is in it with -r";
                Err(CliError::new(format!("/{path} {text}")))
            }
            Some(Entry::Directory) => {
                let files = store.list(Some(path)).map_ok(|meta| meta.location);
                each(&files.try_collect::<Vec<_>>().await?, async |file| {
                    let parts = file.prefix_match(path).into_iter().flatten();
                    let target = parts.fold(target.clone(), Path::join);
                    one(store, file, &target, how).await
                })
                .await
            }
        }
    })
    .await
}

async fn one(store: &dyn ObjectStore, from: &Path, to: &Path, how: How) -> Result<()> {
    check_place(store, to).await?;
    match how {
        How::Copy { .. } => store.copy(from, to).await?,
        How::Move => store.rename(from, to).await?,
    }
    Ok(())
}
