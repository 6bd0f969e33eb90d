//! Compacts the files of relations after their flushes, and slows the writers of a table down if that lags.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_macros::boxed;
use rainstorm_relation::{FileLeases, MaintenanceTask, Part, StoredTable};
use tokio_util::task::AbortOnDropHandle;

use crate::files::Alone;
use crate::state::relation::Handle;
use crate::timeline::{Timeline, on_thread};
use crate::versioned::Compaction;

/// When files get the round of compaction that deletes those that an earlier round has replaced.
const SECOND_ROUND: Duration = Duration::from_mins(11);
/// Writers are slowed down once a table has had more flushes than this since its last round began.
const LAG_FLUSHES: u32 = 16;
/// The delay of a write for each further flush, and its limit.
const DELAY_PER_FLUSH: Duration = Duration::from_millis(20);
const DELAY_MAX: Duration = Duration::from_secs(1);

/// The rounds that are running, by the URLs of their relations.
#[derive(Default)]
pub(crate) struct Compactions(BTreeMap<String, AbortOnDropHandle<()>>);

impl Compactions {
    /// Starts the rounds that are due, as far as there is room. Returns whether any round is running.
    pub(crate) fn start_due(&mut self, timeline: &Arc<Timeline>) -> bool {
        self.0.retain(|_, round| !round.is_finished());
        for url in timeline.indexes.take_wasteful() {
            if let Some(relation) = timeline.shared().state.relations.get_mut(&url) {
                relation.needs_compaction = true;
                relation.has_wasteful_reads = true;
            }
        }
        while self.0.len() < timeline.concurrent_tasks()
            && let Some(handle) = self.next(timeline)
        {
            let url = handle.url.clone();
            let round = rainstorm_base::spawn(Box::pin(Arc::clone(timeline).compact(handle)));
            self.0.insert(url, AbortOnDropHandle::new(round));
        }
        !self.0.is_empty()
    }

    /// Returns the relation whose files have waited longest for a round.
    fn next(&self, timeline: &Timeline) -> Option<Arc<Handle>> {
        let now = timeline.elapsed();
        let mut shared = timeline.shared();
        let due = shared.state.relations.values_mut().filter(|relation| {
            (relation.needs_compaction || relation.second_round.is_some_and(|at| at <= now))
                && !self.0.contains_key(&relation.handle.url)
        });
        let relation = due.min_by_key(|relation| relation.second_round)?;
        let is_first = std::mem::take(&mut relation.needs_compaction);
        let has_more_to_delete = is_first
            || relation.has_outdated_lease()
            || timeline.followers.lease_all_files_of(&relation.handle.url);
        relation.second_round = has_more_to_delete.then_some(now + SECOND_ROUND);
        Some(Arc::clone(&relation.handle))
    }
}

/// Returns how long a write waits if so many flushes of its table have yet to be compacted.
fn write_delay(flushes: u32) -> Duration {
    (DELAY_PER_FLUSH * flushes.saturating_sub(LAG_FLUSHES)).min(DELAY_MAX)
}

impl Timeline {
    /// Waits before a write for as long as the compaction of its table needs.
    pub(crate) async fn slow_down(&self, url: &str) -> Result<()> {
        let delay = write_delay(self.with(url, |table| table.uncompacted_flushes)?);
        if !delay.is_zero() {
            self.context.clock.sleep(delay).await;
        }
        Ok(())
    }

    /// Gives a relation a round of compaction, which also deletes its replaced files, unless one is planned.
    ///
    /// # Errors
    /// If its files cannot be listed.
    #[doc(hidden)]
    #[boxed]
    pub async fn compact_soon(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<()> {
        self.load(relation).await?;
        self.with(relation.url(), |known| known.needs_compaction |= known.second_round.is_none())?;
        self.maintenance.notify_one();
        Ok(())
    }

    /// Returns how many relations wait for a round of compaction, and how many flushes await theirs.
    #[doc(hidden)]
    pub fn compaction_backlog(&self) -> (usize, u64) {
        let state = &self.shared().state;
        let relations = || state.relations.values();
        let flushes = relations().map(|relation| u64::from(relation.uncompacted_flushes)).sum();
        (relations().filter(|relation| relation.needs_compaction).count(), flushes)
    }

    async fn compact(self: Arc<Self>, handle: Arc<Handle>) {
        let flushes = self.with(&handle.url, |known| known.uncompacted_flushes).unwrap_or(0);
        let mut changed = handle.changed.subscribe();
        tokio::select! {
            done = Box::pin(self.compaction_round(&handle)) => if let Err(error) = done {
                tracing::warn!(url = handle.url, %error, "cannot compact a table");
            },
            // Its directory is being deleted.
            _ = changed.wait_for(|changed| *changed == Timestamp::MAX) => {}
        }
        // Slower writers would not help a round that has failed or was held back.
        let lag = self.with(&handle.url, |known| {
            let lag = known.uncompacted_flushes;
            known.uncompacted_flushes = lag.saturating_sub(flushes);
            lag
        });
        if let Some(flushes) = lag.ok().filter(|lag| *lag > LAG_FLUSHES) {
            tracing::warn!(
                url = handle.url,
                flushes,
                "compaction lags, so writers are slowed down"
            );
        }
    }

    async fn compaction_round(self: &Arc<Self>, handle: &Arc<Handle>) -> Result<()> {
        let (relation, bytes) = self.with(&handle.url, |known| {
            (Arc::clone(&known.stored.definition), known.files().map_or(0, |files| files.bytes()))
        })?;
        let Compaction::Allowed { writers } = self.begin_compaction(handle).await? else {
            return Ok(());
        };
        let task =
            if self.with(&handle.url, |known| std::mem::take(&mut known.has_wasteful_reads))? {
                MaintenanceTask::CompactFully(Arc::clone(&relation))
            } else {
                MaintenanceTask::Compact(Arc::clone(&relation))
            };
        // A lost worker could commit after the table's writers have been admitted again.
        let compacted = match &writers {
            Some(_) => self.run_here(task).await,
            None => self.run_task(task, bytes).await,
        };
        drop(writers);
        compacted.and(self.sweep(&relation).await)?;
        // A failed build has been logged, and its readers scan the files.
        drop(Box::pin(self.index_new_files(&relation)).await);
        self.refresh(handle).await?;
        self.indexes.sweep(&self.latest(&handle.url)?, None).await
    }

    /// Deletes the replaced files and the abandoned changes that no reader needs.
    async fn sweep(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<()> {
        let kept: BTreeSet<_> = {
            let state = &self.shared().state;
            let own = state.relations.get(relation.url()).into_iter();
            let changes = own.flat_map(|known| &known.stored.changes).chain(&state.garbage);
            let files = changes.flat_map(|change| &change.parts).filter_map(|part| match part {
                Part::File(file) => Some(file.url.clone()),
                Part::Rows(_) => None,
            });
            files.collect()
        };
        let timeline = Arc::clone(self);
        let url = relation.url().to_owned();
        let leases = FileLeases(Arc::new(move || timeline.leased_files(&url)));
        let mut context = self.context.clone();
        context.storage = context.storage.with_extension(leases);
        let table = StoredTable::new(relation, &context);
        on_thread(async move { table.sweep().await.and(table.sweep_changes(&kept).await) }).await
    }

    /// Lists the files of a relation after a round of compaction and retention.
    pub(crate) async fn refresh(self: &Arc<Self>, handle: &Arc<Handle>) -> Result<()> {
        let files = handle.files.lock().await;
        if self.rebase(&handle.url).await?.is_some() {
            drop(files);
            // The retraction of a row that has expired must not cancel a later insertion.
            self.store_alone(&Alone::lock(handle).await).await?;
        }
        Ok(())
    }
}
