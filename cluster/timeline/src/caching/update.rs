//! Loads a relation into the keyed store, and applies its changes until it is unused.

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use rainstorm_base::sync::lock;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use rainstorm_relation::{Change, Part, Snapshot, net};

use super::{TINY_ROWS, are_tiny, run, stored_bytes};
use crate::indexing::ROW_BYTES;
use crate::keyed::{Entry, KeySet, MEMORY_HOLDER, Status, Writer};
use crate::timeline::Timeline;

/// The time between two compactions of rows that change.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(1);
/// A table is loaded again after changes with this many rows, if they are more than it has.
pub(super) const BULK_ROWS: u64 = 1 << 16;
/// How long a relation is read from its files after its first failure, and after many.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_mins(1), Duration::from_hours(1));

/// Removes an entry when its task ends, for whatever reason.
struct Listing(Arc<Timeline>, Arc<Entry>);

impl Drop for Listing {
    fn drop(&mut self) {
        self.0.keyed.remove(&self.1);
    }
}

impl Timeline {
    pub(super) fn start_updating(self: &Arc<Self>, entry: &Arc<Entry>) {
        let listing = Listing(Arc::clone(self), Arc::clone(entry));
        rainstorm_base::spawn_on(&self.keyed.runtime, async move {
            let Listing(timeline, entry) = &listing;
            entry.ended.run_until_cancelled(Box::pin(timeline.keep_cached(entry))).await;
        });
    }

    /// Updates an entry. After a failure it tries again, as long as the entry is used.
    async fn keep_cached(self: &Arc<Self>, entry: &Arc<Entry>) {
        let (clock, mut delay) = (&self.context.clock, RETRY_DELAYS.0);
        while let Err(error) = self.update(entry).await {
            entry.status.send_replace(Status::Unavailable);
            if self.stopped.is_cancelled() || self.with(&entry.url, |_| ()).is_err() {
                return;
            }
            if delay == RETRY_DELAYS.0 {
                log_failure(&entry.relation.name, &error);
            }
            let failed = clock.instant();
            loop {
                clock.sleep(delay).await;
                if clock.instant() >= entry.expiry() {
                    return;
                } else if entry.last_use() > failed {
                    break;
                }
            }
            delay = RETRY_DELAYS.1.min(2 * delay);
        }
    }

    /// Loads an entry and applies its changes, until it is unused or must be loaded again.
    async fn update(self: &Arc<Self>, entry: &Arc<Entry>) -> Result<()> {
        let (clock, url) = (&self.context.clock, &entry.url);
        // Whoever lists the files for the first time has the relation's locks, and may wait for this.
        let listed = self.with(url, |it| it.files().map(|_| Arc::clone(&it.stored.definition)))?;
        let Some(listed) = listed else { return Ok(()) };
        let (snapshot, mut follower) = self.follow(&listed, false).await?;
        let written = Arc::clone(&snapshot.relation);
        if written.key_names() != entry.relation.key_names() {
            return Ok(());
        }
        let writer = Writer::new(&entry.relation, &self.keyed.budget);
        let updater = Updater {
            timeline: Arc::clone(self),
            entry: Arc::clone(entry),
            writer,
            published: snapshot.changed,
            changed_rows: 0,
            kept: None,
        };
        let mut updater = run(false, updater.load(snapshot)).await?;
        let mut compaction = clock.instant() + COMPACTION_INTERVAL;
        while clock.instant() < entry.expiry() {
            let changed = self.with(url, |relation| relation.stored.changed)?;
            let Some(changes) = follower.take(Timestamp::MAX)? else { break };
            if !self.with(url, |it| Arc::ptr_eq(&it.stored.definition, &written))? {
                break;
            }
            updater = updater.narrow_if_due(&changes).await?;
            // The readers of a view would wait for a load at each of its large ticks.
            if updater.is_outweighed_by(&changes) && !self.is_view(url) {
                break;
            }
            let reached = changes.last().map_or(changed, |change| change.at.max(changed));
            if !changes.is_empty() {
                compaction = compaction.min(clock.instant() + COMPACTION_INTERVAL);
            }
            updater = updater.advance(changes).await?;
            entry.status.send_replace(Status::Ready(Arc::clone(updater.writer.rows()), reached));
            let now = clock.instant();
            if now >= compaction {
                updater = updater.compact(now).await?;
                let is_done = !updater.writer.has_history();
                compaction = if is_done { Instant::MAX } else { now + COMPACTION_INTERVAL };
            }
            tokio::select! {
                changed = follower.changed() => changed?,
                () = entry.awaited.notified() => {}
                () = clock.sleep_until(compaction.min(entry.expiry())) => {}
            }
        }
        Ok(())
    }
}

fn log_failure(table: &str, error: &Error) {
    if matches!(error, Error::Memory { .. } | Error::ProcessMemory { .. }) {
        tracing::info!(
            table,
            "a table or view does not fit into the keyed store, so it is read through its stored \
             indexes; the store has a quarter of --memory-limit"
        );
    } else {
        tracing::warn!(table, %error, "cannot cache a table or view");
    }
}

/// The writer of an entry. It moves to another thread for all work that is not tiny.
struct Updater {
    timeline: Arc<Timeline>,
    entry: Arc<Entry>,
    writer: Writer,
    /// The timestamp of the writer's last version.
    published: Timestamp,
    /// The number of rows in the changes since it was loaded.
    changed_rows: u64,
    /// The keys whose rows it keeps, unless it keeps all.
    kept: Option<Arc<KeySet>>,
}

impl Updater {
    fn now(&self) -> Instant {
        self.timeline.context.clock.instant()
    }

    async fn load(mut self, snapshot: Snapshot) -> Result<Self> {
        let held_bytes = stored_bytes(&snapshot) as usize;
        let budget_bytes = self.timeline.keyed.budget.limit_bytes();
        if held_bytes > budget_bytes {
            let operator = MEMORY_HOLDER.to_owned();
            return Err(Error::Memory { operator, held_bytes, budget_bytes });
        }
        let mut batches = snapshot.read(&self.entry.relation.schema, &self.timeline.context);
        while let Some(rows) = batches.try_next().await? {
            self.apply(&Batch::insert(rows)).await?;
        }
        self.writer.publish(snapshot.changed, snapshot.changed, self.now())?;
        Ok(self)
    }

    /// Returns whether loading the rows again, once they are needed, is cheaper than applying changes.
    fn is_outweighed_by(&self, changes: &[Arc<Change>]) -> bool {
        let rows: u64 = changes.iter().flat_map(|change| &change.parts).map(Part::rows).sum();
        rows >= BULK_ROWS && rows > self.writer.held_rows() as u64 && self.kept.is_none()
    }

    /// Drops the rows of all but the polled keys, if many rows change and no others have been read.
    async fn narrow_if_due(mut self, changes: &[Arc<Change>]) -> Result<Self> {
        let parts = changes.iter().flat_map(|change| &change.parts);
        self.changed_rows += parts.map(Part::rows).sum::<u64>();
        let is_due = self.changed_rows >= BULK_ROWS && self.kept.is_none();
        let Some(keys) = is_due.then(|| lock(&self.entry.polling).narrow()).flatten() else {
            return Ok(self);
        };
        let work = async move {
            let lost = || Error::Internal("the keyed store lacks its last version".to_owned());
            let rows = self.writer.rows().at(self.published).ok_or_else(lost)?;
            let mut narrow = Writer::new(&self.entry.relation, &self.timeline.keyed.budget);
            for (rows, mask) in rows.visible.scan() {
                let rows = Batch::insert(rows);
                let rows = mask.map_or_else(|| Ok(rows.clone()), |mask| rows.filter(&mask))?;
                narrow.apply(&keys.filter(&rows, &self.entry.relation.key)?)?;
            }
            narrow.publish(self.published, self.published, self.now())?;
            self.writer = narrow;
            self.kept = Some(keys);
            Ok(self)
        };
        run(false, work).await
    }

    /// Returns the parts of a change without the rows that it does not keep.
    async fn kept_parts(&self, change: &Change) -> Result<Vec<Part>> {
        let Some(keys) = &self.kept else { return Ok(change.parts.clone()) };
        let relation = &self.entry.relation;
        let mut kept = Vec::new();
        for part in &change.parts {
            let mut batches = part.read(&relation.schema, &self.timeline.context);
            while let Some(batch) = batches.try_next().await? {
                let rows = keys.filter(&batch, &relation.key)?;
                kept.extend((!rows.is_empty()).then_some(Part::Rows(rows)));
            }
        }
        Ok(kept)
    }

    /// Builds the indexes that readers have asked for, and applies changes.
    async fn advance(mut self, changes: Vec<Arc<Change>>) -> Result<Self> {
        let indexes = self.entry.wanted_indexes(self.now());
        let has_indexes = self.writer.has_indexes(&indexes);
        let parts = || changes.iter().flat_map(|change| &change.parts);
        let builds_index =
            !has_indexes || !self.writer.can_retract() && parts().any(Part::has_retractions);
        let is_tiny = are_tiny(parts()) && (!builds_index || self.writer.held_rows() <= TINY_ROWS);
        let work = async move {
            if builds_index {
                self.make_room(self.writer.index_bytes()).await;
                self.writer.set_indexes(&indexes)?;
            }
            for change in changes {
                let (schema, context) = (&self.entry.relation.schema, &self.timeline.context);
                let mut batches = net(self.kept_parts(&change).await?, schema, context);
                while let Some(batch) = batches.try_next().await? {
                    self.apply(&batch).await?;
                }
                self.writer.publish(change.first_at, change.at, self.now())?;
                self.published = change.at;
            }
            Ok(self)
        };
        run(is_tiny, work).await
    }

    async fn apply(&mut self, batch: &Batch) -> Result<()> {
        self.make_room(batch.memory_bytes() + batch.num_rows() * ROW_BYTES).await;
        self.writer.apply(batch)
    }

    async fn make_room(&self, bytes: usize) {
        self.timeline.keyed.make_room(&self.entry, bytes, self.now()).await;
    }

    async fn compact(mut self, now: Instant) -> Result<Self> {
        let is_tiny = self.writer.held_rows() <= TINY_ROWS;
        run(is_tiny, async move { self.writer.compact(now).map(|()| self) }).await
    }
}
