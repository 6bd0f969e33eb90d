//! Copies the commits of logs to their files, applies the retention periods, and deletes the logs of
//! dropped tables. It handles one log at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_base::sync::lock;
use rainstorm_builtin::http::{DIRECTORY, LogSettings, LogWriter};
use rainstorm_catalog::Catalog;
use rainstorm_core::{Error, Result};
use rainstorm_sdfs::using_reserve;

use super::Ingest;
use super::table::{is_key_log, key_log_of};
use crate::session::catalog::Snapshot;

const INTERVAL: Duration = Duration::from_secs(5);
/// After how many intervals the logs are listed although the catalog has not changed.
const SURVEY_INTERVALS: u32 = 12;

/// What the last listing of the logs has found.
#[derive(Default)]
struct Survey {
    /// The catalog that it has used.
    catalog: Weak<Snapshot>,
    /// The name and the settings of each table, by the URL of its log.
    tables: BTreeMap<String, (String, LogSettings)>,
    /// After how many intervals it is repeated.
    valid_for: u32,
    /// The logs without a table that have been reported.
    unclaimed: BTreeSet<String>,
}

impl Ingest {
    /// Maintains the logs until the future is dropped.
    pub(crate) async fn maintain(self: Arc<Self>) {
        let (clock, mut survey, mut is_failing) =
            (&self.shared.context.clock, Survey::default(), false);
        let mut due = clock.instant() + INTERVAL;
        loop {
            let mut result = Ok(());
            tokio::select! {
                biased;
                () = clock.sleep_until(due) => {
                    survey.valid_for = survey.valid_for.saturating_sub(1);
                    due = clock.instant() + INTERVAL;
                    if survey.valid_for == 0 {
                        survey.catalog = Weak::new();
                    }
                }
                () = self.shared.flushes.notified(), if !is_failing => {}
            }
            if !self.is_current(&survey).await {
                result = Box::pin(self.survey(&mut survey)).await;
            }
            let queues = lock(&self.queues).clone();
            for (url, queue) in queues {
                if let Some((_, settings)) = survey.tables.get(&url) {
                    result = result.and(Box::pin(queue.log.maintain(settings)).await);
                }
            }
            if let Some(error) = result.as_ref().err().filter(|_| !is_failing) {
                tracing::warn!(%error, "cannot maintain the logs of http tables; retrying");
            }
            is_failing = result.is_err();
        }
    }

    async fn is_current(&self, survey: &Survey) -> bool {
        let Some(used) = survey.catalog.upgrade() else { return false };
        self.planner.catalog.snapshot().await.is_ok_and(|current| Arc::ptr_eq(&current, &used))
    }

    /// Finds the logs, and retires those of dropped tables, even if an earlier one fails.
    async fn survey(&self, survey: &mut Survey) -> Result<()> {
        // Old settings could remove rows that the present ones keep.
        (survey.tables, survey.catalog) = (BTreeMap::new(), Weak::new());
        let (store, directory) = self.shared.context.storage.resolve(DIRECTORY)?;
        let listed = store.list_with_delimiter(Some(&directory)).await;
        let listed =
            listed.map_err(|error| Error::storage("list the logs", error))?.common_prefixes;
        let stored: BTreeSet<_> = listed.iter().map(|log| format!("sdfs:///{log}")).collect();
        // A log has no file before its first rows, but a job may be waiting for them.
        let positions = self.shared.readers.positions().await?;
        let awaited: BTreeSet<_> =
            positions.into_iter().flat_map(|job| job.offsets.into_keys()).collect();
        let relations = self.shared.timeline.if_open().map(|timeline| timeline.relations());
        let logs = relations.into_iter().flatten().filter(|relation| relation.is_log);
        let mut urls: BTreeSet<_> = logs.map(|log| log.url().to_owned()).collect();
        urls.extend(stored.union(&awaited).cloned());
        // The catalog is read last, so it has the table of each new log.
        let snapshot = self.planner.catalog.snapshot().await?;
        let mut is_settled = true;
        survey.tables = tables_of(&snapshot.catalog);
        let mut result = Ok(());
        for url in urls {
            if let Some((name, _)) = survey.tables.get(&url) {
                if stored.contains(&url) {
                    self.queue(name, &url);
                }
            } else if self.is_dropped(&snapshot, &url).await {
                let retired = self.retire(&url, awaited.contains(&url)).await;
                is_settled &= matches!(retired, Ok(true));
                result = result.and(retired.map(drop));
            } else if stored.contains(&url) {
                result = result.and(self.flush_without_table(&url).await);
                if survey.unclaimed.insert(url.clone()) {
                    tracing::warn!(
                        log = url,
                        "the catalog lacks an http table that was not dropped; its rows are kept"
                    );
                }
            }
        }
        survey.catalog = Arc::downgrade(&snapshot);
        survey.valid_for = if is_settled && result.is_ok() { SURVEY_INTERVALS } else { 1 };
        result
    }

    /// Returns whether the table of a log was dropped. A log that a job still holds has its own mark,
    /// which outlasts the list of dropped objects, and which release 0.2.0 also wrote. A key log has no
    /// rows of users, so it is enough that no definition can be its table.
    async fn is_dropped(&self, snapshot: &Snapshot, url: &str) -> bool {
        if is_key_log(url) {
            return snapshot.catalog.unreadable().next().is_none();
        }
        snapshot.has_dropped(url)
            || snapshot.lacks(url)
                // A log that cannot be read is kept.
                && LogWriter::is_marked_dropped(&self.shared.context, url).await.unwrap_or(false)
    }

    /// Copies the commits that the timeline still has of a log that no table has.
    async fn flush_without_table(&self, url: &str) -> Result<()> {
        let timeline = self.shared.timeline.open().await?;
        if timeline.latest(url).is_ok_and(|log| !log.changes.is_empty()) {
            let log = self.queue(url, url).log;
            lock(&self.queues).remove(url);
            log.flush(&timeline, u64::MAX).await?;
        }
        Ok(())
    }

    /// Deletes the log of a dropped table, or only marks it while a job or a view has a position in it.
    /// Returns whether it has been deleted.
    async fn retire(&self, url: &str, has_job: bool) -> Result<bool> {
        let (context, timeline) = (&self.shared.context, self.shared.timeline.open().await?);
        let has_view = !timeline.views_of(url).is_empty();
        let is_held = has_job || has_view;
        if is_held {
            self.flush_without_table(url).await?;
            using_reserve(LogWriter::mark_dropped(context, url)).await?;
        }
        lock(&self.queues).remove(url);
        if !has_view {
            timeline.remove(url).await?;
        }
        if !is_held {
            let (store, log) = context.storage.resolve(url)?;
            let files = store.list(Some(&log)).map_ok(|file| file.location).boxed();
            let deleted = store.delete_stream(files).try_for_each(async |_| Ok(())).await;
            deleted.map_err(|error| Error::storage("delete a log", error))?;
        }
        Ok(!is_held)
    }
}

/// Returns the name and the settings of the table of each log. If several tables share a log, the
/// longest retention applies.
fn tables_of(catalog: &Catalog) -> BTreeMap<String, (String, LogSettings)> {
    let tables = catalog.tables().filter_map(|table| {
        let log = LogSettings::of(&table.connector, &table.options);
        Some((table.name.clone(), log.or_else(|| key_log_of(catalog, table))?))
    });
    let mut tables: Vec<_> = tables.collect();
    tables.sort_by_key(|(_, settings)| settings.retention);
    let mut by_url = BTreeMap::new();
    for (name, settings) in tables {
        by_url.insert(settings.url.clone(), (name, settings));
    }
    by_url
}
