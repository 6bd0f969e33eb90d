//! Deletes what a source or one of its generations has stored.

use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_catalog::GenerationId;
use rainstorm_core::{Error, Result};
use rainstorm_timeline::Timeline;

use crate::script::pipelines::Pipelines;

/// Returns the name under which a source holds its lease.
pub(super) fn holder(id: &str) -> String {
    format!("source-{id}")
}

/// Releases what a dropped source holds in its database, and deletes its rows.
pub(super) async fn remove(pipelines: &Pipelines, timeline: &Timeline, id: &str) -> Result<()> {
    pipelines.runner.release_leases(&holder(id)).await?;
    let relations =
        timeline.relations().into_iter().filter_map(|it| GenerationId::of_url(it.url()));
    let mut stored: Vec<_> = relations.filter(|it| it.source == id).collect();
    // The next leader finds the source by any relation that is left.
    stored.sort();
    for generation in stored.iter().rev() {
        delete(pipelines, timeline, generation).await?;
    }
    Ok(())
}

/// Removes a generation from the timeline, and deletes its files.
pub(super) async fn delete(
    pipelines: &Pipelines,
    timeline: &Timeline,
    id: &GenerationId,
) -> Result<()> {
    timeline.remove(&id.url()).await?;
    let (store, directory) = pipelines.node.connectors.storage.resolve(&id.url())?;
    let files = store.list(Some(&directory)).map_ok(|file| file.location).boxed();
    let deleted = store.delete_stream(files).try_collect::<Vec<_>>().await;
    deleted.map(drop).map_err(|error| Error::storage("delete the files of a source", error))
}
