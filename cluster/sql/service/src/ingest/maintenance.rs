//! Applies the retention periods of logs, and deletes the logs of dropped tables.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_base::sync::lock;
use rainstorm_engine::connector::PositionStore;
use rainstorm_engine::connector::http::{DIRECTORY, LogSettings, LogWriter};
use rainstorm_engine::{Error, Result};
use rainstorm_master::registry::jobs::Jobs;
use rainstorm_planner::catalog::{Catalog, Relation};
use rainstorm_sdfs::using_reserve;

use super::Ingest;
use crate::session::catalog::Snapshot;

const INTERVAL: Duration = Duration::from_secs(5);

impl Ingest {
    /// Maintains the logs until the future is dropped.
    pub(crate) async fn maintain(self: Arc<Self>, jobs: Arc<Jobs>) {
        let mut is_failing = false;
        let mut unclaimed = BTreeSet::new();
        loop {
            self.context.clock.sleep(INTERVAL).await;
            let result = self.round(&jobs, &mut unclaimed).await;
            if let Some(error) = result.as_ref().err().filter(|_| !is_failing) {
                tracing::warn!(%error, "cannot maintain the logs of http tables; retrying");
            }
            is_failing = result.is_err();
        }
    }

    /// Maintains every log, even if an earlier one fails. `unclaimed` has the logs without a table that
    /// have been reported.
    async fn round(&self, jobs: &Jobs, unclaimed: &mut BTreeSet<String>) -> Result<()> {
        let (store, directory) = self.context.storage.resolve(DIRECTORY)?;
        let listed = store.list_with_delimiter(Some(&directory)).await;
        let logs = listed.map_err(|error| Error::storage("list the logs", error))?.common_prefixes;
        let positions = PositionStore::open(&self.context)?;
        // A log has no file before its first rows, but a job may be waiting for them.
        let awaited = positions.read().await?.into_iter().flat_map(|it| it.offsets.into_keys());
        let urls: BTreeSet<_> =
            logs.iter().map(|log| format!("sdfs:///{log}")).chain(awaited).collect();
        if urls.is_empty() {
            return Ok(());
        }
        // The catalog is read last, so it has the table of each new log.
        let snapshot = self.planner.catalog.snapshot().await?;
        let catalog = &snapshot.catalog;
        let is_running = |id: &str| jobs.find(id).is_some_and(|job| !job.state().is_end());
        positions.remove(|it| !it.is_named && !is_running(&it.job)).await?;
        let mut result = Ok(());
        for url in urls {
            if let Some(settings) = settings_of(catalog, &url) {
                result = result.and(self.queue(&url).expire(settings).await);
            } else if self.is_dropped(&snapshot, &url).await {
                result = result.and(self.retire(&url, &positions).await);
            } else if unclaimed.insert(url.clone()) {
                tracing::warn!(
                    log = url,
                    "the catalog lacks an http table that was not dropped; its rows are kept"
                );
            }
        }
        result
    }

    /// Returns whether the table of a log was dropped. A log that a job still holds has its own mark,
    /// which outlasts the list of dropped objects, and which release 0.2.0 also wrote.
    async fn is_dropped(&self, snapshot: &Snapshot, url: &str) -> bool {
        snapshot.has_dropped(url)
            || snapshot.lacks(url)
                // A log that cannot be read is kept.
                && LogWriter::is_marked_dropped(&self.context, url).await.unwrap_or(false)
    }

    /// Deletes the log of a dropped table, or only marks it while a job has a position in it.
    async fn retire(&self, url: &str, positions: &PositionStore) -> Result<()> {
        lock(&self.queues).remove(url);
        if positions.read().await?.iter().any(|it| it.offsets.contains_key(url)) {
            return using_reserve(LogWriter::mark_dropped(&self.context, url)).await;
        }
        let (store, log) = self.context.storage.resolve(url)?;
        let files = store.list(Some(&log)).map_ok(|file| file.location).boxed();
        let deleted = store.delete_stream(files).try_for_each(async |_| Ok(())).await;
        deleted.map_err(|error| Error::storage("delete a log", error))
    }
}

/// Returns the settings of a log. If several tables share it, the longest retention applies.
fn settings_of(catalog: &Catalog, url: &str) -> Option<LogSettings> {
    let of_tables = catalog.relations().filter_map(|relation| match relation {
        Relation::Table(table) => LogSettings::of(&table.connector, &table.options),
        Relation::View(_) => None,
    });
    of_tables.filter(|settings| settings.url == url).max_by_key(|settings| settings.retention)
}
