//! Deletes the files that no kept checkpoint needs.

use std::collections::BTreeSet;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;

use super::CheckpointStore;
use crate::checkpoint::manifest::Head;

impl CheckpointStore {
    /// Deletes the files that `head` does not reference, and returns their number. Files of later
    /// checkpoints or generations are kept, because they may still be committed.
    ///
    /// # Errors
    /// `Storage`. The next call deletes the remaining files.
    #[boxed]
    pub async fn collect_garbage(&self, head: &Head) -> Result<usize> {
        let mut reached: BTreeSet<_> =
            head.attempt.iter().map(|it| self.attempt_path(it)).collect();
        let mut reserved = Vec::new();
        for checkpoint in head.checkpoints.iter().chain(&head.savepoints) {
            reached.insert(self.manifest_path(checkpoint));
            let manifest = self.manifest(checkpoint).await?;
            reached.extend(manifest.files().flat_map(Path::parse));
            if head.checkpoints.contains(checkpoint) {
                reserved.extend(manifest.reserved);
            }
        }
        let mut deleted = 0;
        for part in ["manifests", "state", "attempts"] {
            let directory = self.directory.clone().join(part);
            let failed = |error| Error::storage(format!("collect garbage in {directory}"), error);
            let listed = self.store.list(Some(&directory));
            let files: Vec<_> = listed.try_collect().await.map_err(failed)?;
            let mut garbage: Vec<_> = files.into_iter().map(|file| file.location).collect();
            garbage.retain(|path| {
                let is_reserved = reserved.iter().any(|prefix| path.as_ref().starts_with(prefix));
                !reached.contains(path) && !is_reserved && is_decided(path, head)
            });
            let mut results = self.store.delete_stream(stream::iter(garbage).map(Ok).boxed());
            while let Some(result) = results.next().await {
                match result {
                    Ok(_) | Err(object_store::Error::NotFound { .. }) => deleted += 1,
                    Err(error) => return Err(failed(error)),
                }
            }
        }
        Ok(deleted)
    }
}

/// Returns whether a file belongs to a checkpoint that has been committed or can no longer be. File
/// names start with the generation, attempt and checkpoint number; other files are never deleted.
fn is_decided(path: &Path, head: &Head) -> bool {
    let mut numbers = path.filename().unwrap_or("").split(['-', '.']).map(str::parse::<u64>);
    let (Some(Ok(generation)), Some(Ok(_)), Some(Ok(epoch))) =
        (numbers.next(), numbers.next(), numbers.next())
    else {
        return false;
    };
    generation < head.generation || (generation == head.generation && epoch <= head.last_epoch)
}
