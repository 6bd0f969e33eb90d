//! The builds of views that are not on the timeline. Release 0.2 has started them, or release 0.3
//! while a node of 0.2 was a member. Their jobs commit to the checkpoint store, and write files.

use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::time::TimestampMs;
use rainstorm_core::Result;
use rainstorm_core::connector::{ConnectorContext, TableOptions};
use rainstorm_filesystem::feed::Feed;
use rainstorm_jobs::{CheckpointStore, Manifest};

/// Returns the last checkpoint of such a build whose number is at most `max`.
pub(crate) async fn checkpoint(store: &CheckpointStore, max: u64) -> Result<Option<Manifest>> {
    let kept = store.head().await?.map_or_default(|held| held.head.checkpoints);
    let Some(checkpoint) = kept.iter().rfind(|it| it.epoch <= max) else { return Ok(None) };
    store.manifest(checkpoint).await.map(Some)
}

/// Returns when its last checkpoint was stored.
pub(crate) async fn stored_ms(
    store: &CheckpointStore,
    files: &dyn ObjectStore,
) -> Option<TimestampMs> {
    let last = *store.head().await.ok()??.head.checkpoints.last()?;
    Some(files.head(&store.path_of(&last)).await.ok()?.last_modified.timestamp_millis())
}

/// Returns the number of the last checkpoint that has written to its files.
pub(crate) async fn last_checkpoint(
    files: &TableOptions,
    context: &ConnectorContext,
) -> Result<u64> {
    Ok(Feed::new(files, context)?.advance().await?.unwrap_or_default())
}
