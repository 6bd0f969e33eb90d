//! Deletes the files that tables no longer need: those of dropped tables after their retention, and the
//! replaced files that an earlier leader has left.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::path::Path;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::{DroppedTable, Materialization};
use rainstorm_core::{Error, Result};
use rainstorm_planner::steps::{PipelineStep, Step};
use rainstorm_planner::users;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_relation::StoredTable;

use super::Scripts;
use crate::directory_records::{
    self, ClusterSettings, Record as _, RestorableJobs, name_of, url_of,
};
use crate::events::{Events, Stop, send};

/// The shortest and the longest time between two searches for expired tables.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_mins(1);
/// A record precedes its DROP. If the catalog has the table after this time, that DROP has failed or was undone.
const PENDING_MS_MAX: i64 = 60 * 60 * 1000;
/// When a new leader first looks for replaced files, and how often afterwards.
const FIRST_SWEEP: Duration = Duration::from_secs(10);
const SWEEP_INTERVAL: Duration = Duration::from_hours(1);

/// A row of `rainstorm.dropped_tables`.
#[derive(Debug, Clone)]
pub struct ListedDroppedTable {
    /// The name that it had, with its schema.
    pub name: String,
    /// The name of its owner, unless it belonged to the admins.
    pub owner: Option<String>,
    /// When it was dropped.
    pub dropped_ms: TimestampMs,
    /// When its retention ends, if it does.
    pub expires_ms: Option<TimestampMs>,
    /// The size of its files.
    pub bytes: u64,
    /// The URL of its directory.
    pub url: String,
    /// The job or the session that keeps it from expiring.
    pub kept_by: Option<String>,
}

fn expiry_ms(dropped_ms: TimestampMs, retention: Duration) -> TimestampMs {
    dropped_ms.saturating_add(i64::try_from(retention.as_millis()).unwrap_or(i64::MAX))
}

pub(super) fn dropped_by(steps: &[Step]) -> Vec<DroppedTable> {
    let dropped = steps.iter().filter_map(|step| match step {
        Step::Pipeline(PipelineStep::Dropped(table)) => Some(table.clone()),
        _ => None,
    });
    dropped.collect()
}

impl Scripts {
    /// Records the tables that a script has both created and dropped, once it no longer uses them.
    pub(super) async fn record_dropped(&self, tables: Vec<DroppedTable>) {
        for table in tables {
            let name = name_of(&table.directory);
            let recorded = match self.purges.written_ms(&DroppedTable::path(name)).await {
                Ok(None) => directory_records::write(&*self.node.files, name, &table).await,
                other => other.map(drop),
            };
            if let Err(error) = recorded {
                tracing::warn!(table = table.name, %error, "cannot record a dropped table");
            }
        }
    }

    /// Deletes dropped tables as they expire, until the future is dropped.
    pub(crate) async fn expire_dropped_tables(self: Arc<Self>) {
        let mut is_failing = false;
        loop {
            let retention = self.delete_expired().await;
            if let Some(error) = retention.as_ref().err().filter(|_| !is_failing) {
                tracing::warn!(%error, "cannot delete the files of dropped tables; retrying");
            }
            is_failing = retention.is_err();
            let pause = retention.ok().flatten().unwrap_or(INTERVAL_MAX);
            tokio::select! {
                () = self.node.clock.sleep(pause.clamp(INTERVAL_MIN, INTERVAL_MAX)) => {}
                () = self.retention_changes.notified() => {}
            }
        }
    }

    /// Returns the retention that it has applied.
    async fn delete_expired(&self) -> Result<Option<Duration>> {
        let store = &*self.node.files;
        let Some(retention) = ClusterSettings::retention(store).await? else { return Ok(None) };
        let mut due = directory_records::list(store, DroppedTable::FOLDER).await?;
        due.retain(|(_, dropped_ms)| expiry_ms(*dropped_ms, retention) <= self.node.clock.now_ms());
        if due.is_empty() {
            return Ok(Some(retention));
        }
        let jobs = self.purges.restorable_jobs().await?;
        // A record that cannot be read does not hold up the others.
        let mut result = Ok(Some(retention));
        for (name, dropped_ms) in due {
            result = self.delete_if_unused(&name, dropped_ms, &jobs).await.and(result);
        }
        result
    }

    async fn delete_if_unused(
        &self,
        name: &str,
        dropped_ms: TimestampMs,
        jobs: &RestorableJobs,
    ) -> Result<()> {
        let turn = self.purges.turn().await;
        let url = url_of(name);
        let is_defined = self.planner.catalog.snapshot().await?.catalog.user_of(&url).is_some();
        // The table may have been restored and dropped again. Its new record then precedes that snapshot.
        let record = DroppedTable::path(name);
        if self.purges.written_ms(&record).await? != Some(dropped_ms) {
            return Ok(());
        }
        let table = directory_records::read::<DroppedTable>(&*self.node.files, name).await?;
        if is_defined && dropped_ms + PENDING_MS_MAX < self.node.clock.now_ms() {
            return self.purges.delete(vec![record]).await;
        }
        if let Some(table) = table.filter(|_| !is_defined)
            && self.purges.user(&url, jobs).await?.is_none()
        {
            self.purges.delete_directory(&url, &turn).await?;
            tracing::info!(table = table.name, url, "the files of a dropped table have expired");
        }
        Ok(())
    }

    /// Lists the dropped tables whose files are kept, newest first.
    pub(crate) async fn dropped_tables(&self) -> Result<Vec<ListedDroppedTable>> {
        let store = &*self.node.files;
        let retention = ClusterSettings::retention(store).await?;
        let snapshot = self.planner.catalog.snapshot().await?;
        let jobs = self.purges.restorable_jobs().await?;
        let mut sizes = HashMap::<String, u64>::new();
        let mut files = store.list(Some(&Path::from(Materialization::DIRECTORY)));
        let failed = |error| Error::storage("list the files of tables", error);
        while let Some(file) = files.try_next().await.map_err(failed)? {
            let directory = file.location.as_ref().split('/').nth(1).unwrap_or_default();
            *sizes.entry(directory.to_owned()).or_default() += file.size;
        }
        let mut listed = Vec::new();
        for (name, dropped_ms) in directory_records::list(store, DroppedTable::FOLDER).await? {
            let table = directory_records::read::<DroppedTable>(store, &name).await?;
            let url = url_of(&name);
            let Some(table) = table.filter(|_| snapshot.catalog.user_of(&url).is_none()) else {
                continue;
            };
            listed.push(ListedDroppedTable {
                name: table.name,
                owner: table.owner.map(|identity| users::name_of(&identity).to_owned()),
                dropped_ms,
                expires_ms: retention.map(|retention| expiry_ms(dropped_ms, retention)),
                bytes: sizes.get(&name).copied().unwrap_or(0),
                kept_by: self.purges.user(&url, &jobs).await?,
                url,
            });
        }
        Ok(listed)
    }

    /// Runs the step of ALTER SYSTEM.
    pub(super) async fn set_retention(
        &self,
        retention: Option<Duration>,
        events: &Events,
    ) -> Result<(), Stop> {
        ClusterSettings::set_retention(&*self.node.files, retention, true).await?;
        self.retention_changes.notify_one();
        tracing::info!(?retention, "the retention of dropped tables is set");
        send(events, Event::Message("dropped_table_retention set".to_owned())).await
    }

    /// Has the timeline delete the replaced files of the tables that are no longer written. It would otherwise
    /// do that only after their next flush. This runs until the future is dropped.
    pub(crate) async fn sweep_quiet_tables(self: Arc<Self>) {
        self.node.clock.sleep(FIRST_SWEEP).await;
        loop {
            if let Err(error) = self.request_sweeps().await {
                tracing::warn!(%error, "cannot look for the replaced files of tables");
            }
            self.node.clock.sleep(SWEEP_INTERVAL).await;
        }
    }

    async fn request_sweeps(&self) -> Result<()> {
        let snapshot = self.planner.catalog.snapshot().await?;
        let relations = snapshot.catalog.tables().filter_map(|table| table.managed());
        let relations: Vec<_> = relations.filter(|relation| !relation.is_log).collect();
        for relation in relations {
            if StoredTable::new(&relation, &self.node.connectors).has_retired_files().await? {
                self.timeline().await?.compact_soon(&relation).await?;
            }
        }
        Ok(())
    }
}
