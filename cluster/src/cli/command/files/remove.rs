//! `rainstorm fs rm`.

use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};

use super::each;
use super::guard::check_removal;
use super::paths::{expand, file, is_directory};
use crate::cli::error::{CliError, Result};

/// Removes what paths and patterns name. Nothing is removed if one of them reaches system data
/// and `force` is not set; a path that names nothing does not stop the others.
pub(super) async fn remove_all(
    store: &dyn ObjectStore,
    texts: &[String],
    recursive: bool,
    force: bool,
) -> Result<()> {
    let mut paths = Vec::new();
    let expanded = each(texts, async |text| {
        paths.extend(expand(store, text).await?);
        Ok(())
    })
    .await;
    // Overlapping patterns name a file twice, or a directory and the files in it.
    paths.sort_by(|one, other| one.parts().cmp(other.parts()));
    paths.dedup_by(|path, kept| path == kept || (recursive && path.prefix_matches(kept)));
    if !force {
        for path in &paths {
            check_removal(store, path, "remove").await?;
        }
    }
    each(&paths, async |path| remove(store, path, recursive).await).await.and(expanded)
}

/// Removes a file, or a directory if `recursive` is set.
async fn remove(store: &dyn ObjectStore, path: &Path, recursive: bool) -> Result<()> {
    let inside: BoxStream<'static, object_store::Result<Path>> =
        store.list(Some(path)).map_ok(|meta| meta.location).boxed();
    if recursive {
        let removed = store.delete_stream(inside).try_fold(0_u64, |n, _| async move { Ok(n + 1) });
        if removed.await? > 0 || path.as_ref().is_empty() {
            let _ = store.delete(path).await;
            return Ok(());
        }
    }
    if !recursive && is_directory(store, path).await? {
        let text = format!("/{path} is a directory: use -r to remove it and its contents");
        return Err(CliError::new(text));
    }
    let path = file(store, path).await?.location;
    Ok(store.delete(&path).await?)
}
