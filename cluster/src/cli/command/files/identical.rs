//! Tells whether a write would leave a file as it is. Such a write is skipped, because a job that has
//! read the file fails if it changes.

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::cli::error::{CliError, Result};

/// Returns the size of a file, if it exists.
pub(super) async fn size_of(store: &dyn ObjectStore, path: &Path) -> Result<Option<u64>> {
    match store.head(path).await {
        Ok(file) => Ok(Some(file.size)),
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Returns whether a file has the `size` bytes of an input.
pub(super) async fn has_content(
    store: &dyn ObjectStore,
    path: &Path,
    size: u64,
    mut input: impl AsyncRead + Unpin,
) -> Result<bool> {
    if size_of(store, path).await? != Some(size) {
        return Ok(false);
    }
    let mut pieces = store.get(path).await?.into_stream();
    let mut expected = Vec::new();
    while let Some(piece) = pieces.try_next().await? {
        expected.clear();
        let read = (&mut input).take(piece.len() as u64).read_to_end(&mut expected).await;
        read.map_err(|error| CliError::io("cannot read the local file", error))?;
        if piece != expected {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns whether two files of a store have the same bytes.
pub(super) async fn are_identical(
    store: &dyn ObjectStore,
    source: &Path,
    target: &Path,
) -> Result<bool> {
    let Some(size) = size_of(store, target).await? else { return Ok(false) };
    Ok(size_of(store, source).await? == Some(size)
        && hash(store, source).await? == hash(store, target).await?)
}

async fn hash(store: &dyn ObjectStore, path: &Path) -> Result<blake3::Hash> {
    let mut pieces = store.get(path).await?.into_stream();
    let mut hasher = blake3::Hasher::new();
    while let Some(piece) = pieces.try_next().await? {
        hasher.update(&piece);
    }
    Ok(hasher.finalize())
}
