//! Brings the files of tables and views up to date for a statement that reads them by their paths.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt as _;
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::DIRECTORY;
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
