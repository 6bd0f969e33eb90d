//! Finds who reads the files of tables and views by their paths, and brings the files up to date for a statement.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt as _;
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::DIRECTORY;
use rainstorm_core::graph::{JobGraph, SinkTarget};
use rainstorm_filesystem::overlap;
use rainstorm_timeline::Opener;

type Options = BTreeMap<String, String>;

/// Writes the recent changes of the relations whose files the tables with these options may read.
pub(crate) async fn flush(timeline: &Arc<Opener>, mut tables: Vec<&Options>) -> Result<()> {
    let reads =
        |table: &Options, url: &str| overlap(table, &[("path".to_owned(), url.to_owned())].into());
    tables.retain(|table| {
        let path = table.get("path").map_or("", String::as_str);
        path.starts_with(DIRECTORY)
            || path.starts_with("sdfs:")
                && (path.contains(['*', '?', '[', '{']) || reads(table, DIRECTORY))
    });
    if !tables.is_empty() {
        let timeline = timeline.open().await?;
        timeline.flush_where(|url| tables.iter().any(|table| reads(table, url))).boxed().await?;
    }
    Ok(())
}

/// Returns whether a job may read or write a directory.
pub(crate) fn uses_directory(graph: &JobGraph, directory: &str) -> bool {
    let at = BTreeMap::from([("path".to_owned(), directory.to_owned())]);
    graph.stages.iter().any(|stage| {
        let is_read = stage.source.as_ref().is_some_and(|source| overlap(&source.options, &at));
        is_read
            || stage.sink.as_ref().is_some_and(|sink| {
                matches!(&sink.target, SinkTarget::Connector { options, .. } if overlap(options, &at))
            })
    })
}
