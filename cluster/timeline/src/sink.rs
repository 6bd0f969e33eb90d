//! Passes what jobs and maintenance statements commit to the files of a table through the timeline.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use rainstorm_base::sync::lock;
use rainstorm_core::connector::maintenance::{
    BackgroundMaintenance, Maintenance, Outcome, RetainedCheckpoints,
};
use rainstorm_core::connector::timeline::{Definition, ManagedSink, Timestamp};
use rainstorm_core::connector::{
    self, CommitId, Committable, ConnectorContext, Sink, SinkRef, SinkWriter, TableSnapshot, outbox,
};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::{Epoch, Generation, JobId, Result};
use rainstorm_macros::boxed;
use rainstorm_relation::{FileLeases, StoredTable};
use rainstorm_sdfs::is_using_reserve;

use crate::files::Alone;
use crate::opener::Opener;
use crate::versioned::Compaction;

impl Opener {
    /// Creates the sink with which the leader commits to a table or maintains it.
    ///
    /// # Errors
    /// As [`connector::sink`].
    pub fn sink(self: &Arc<Self>, spec: &SinkSpec, context: &ConnectorContext) -> Result<SinkRef> {
        let plain = || connector::sink(spec, context);
        let SinkTarget::Connector { options, .. } = &spec.target else { return plain() };
        // The schema of a view's sink is not that of its files.
        if ManagedSink::of(options)?.is_some() {
            return plain();
        }
        let Some(definition) = Definition::of_sink(spec) else { return plain() };
        let table = Table { opener: Arc::clone(self), definition: Arc::new(definition) };
        let storage = context.storage.clone().with_extension(table.leases());
        let sink = connector::sink(spec, &ConnectorContext { storage, ..context.clone() })?;
        Ok(Arc::new(TimelineSink::new(sink, table)))
    }
}

/// A table that a sink writes.
#[derive(Debug, Clone)]
pub(crate) struct Table {
    pub(crate) opener: Arc<Opener>,
    pub(crate) definition: Arc<Definition>,
}

impl Table {
    /// Returns the leases of its readers. They do not count while space is freed on a full disk.
    fn leases(&self) -> FileLeases {
        let table = self.clone();
        FileLeases(Arc::new(move || {
            let leased = || table.opener.leased_files(table.definition.url());
            (!is_using_reserve()).then(leased).unwrap_or_default()
        }))
    }

    /// Writes the table's recent changes to its files.
    async fn flush(&self) -> Result<()> {
        Box::pin(self.opener.open().await?.flush(&self.definition)).await
    }

    async fn begin_compaction(&self) -> Result<Compaction> {
        let timeline = self.opener.open().await?;
        Box::pin(timeline.begin_compaction(&*timeline.load(&self.definition).await?)).await
    }

    /// Lists the table's files after work that other writers need not wait for.
    async fn refresh(&self) -> Result<()> {
        let timeline = self.opener.open().await?;
        Box::pin(timeline.refresh(&timeline.load(&self.definition).await?)).await
    }

    /// Changes the table's files after its recent changes, and commits the difference at one timestamp.
    async fn change<T>(&self, change: impl Future<Output = Result<T>>) -> Result<T> {
        let timeline = self.opener.open().await?;
        let (handle, name) = (timeline.load(&self.definition).await?, &self.definition.name);
        timeline.check_writable(&handle.url, name)?;
        // The difference must have the columns that ALTER TABLE has added since the last write.
        if timeline
            .with(&handle.url, |it| has_added_columns(&self.definition, &it.stored.definition))?
        {
            Box::pin(timeline.redefine(&handle, &self.definition)).await?;
        }
        let alone = Alone::lock(&handle).await;
        Box::pin(timeline.store_alone(&alone)).await?;
        // If this future is dropped, maintenance looks at the files.
        timeline.with(&handle.url, |relation| relation.is_suspect = true)?;
        timeline.maintenance.notify_one();
        let result = change.await;
        let absorbed = Box::pin(timeline.absorb(&alone)).await;
        result.and_then(|result| absorbed.map(|()| result))
    }

    /// Removes all rows without writing any. The recent changes never reach the files, and the readers
    /// of the table must start again.
    async fn truncate_on_full_disk(&self) -> Result<Outcome> {
        let timeline = self.opener.open().await?;
        let handle = timeline.load(&self.definition).await?;
        timeline.check_writable(&handle.url, &self.definition.name)?;
        let alone = Alone::lock(&handle).await;
        let until = timeline.with(&handle.url, |relation| {
            // If this future is dropped, maintenance looks at the files.
            relation.is_suspect = true;
            let unstored = relation.begin_flush(Timestamp::MAX);
            unstored.and_then(|rows| Some(rows.changes.last()?.at)).unwrap_or_default()
        })?;
        timeline.maintenance.notify_one();
        let outcome = StoredTable::new(&self.definition, &timeline.context).truncate(until).await;
        Box::pin(timeline.absorb(&alone)).await?;
        timeline.drop_lost_changes(&handle.url).await.and(outcome)
    }
}

fn has_added_columns(new: &Definition, old: &Definition) -> bool {
    let (fields, earlier) = (new.schema.fields(), old.schema.fields());
    new.key == old.key && fields.len() > earlier.len() && fields.starts_with(earlier)
}

/// The sink of a table without a connector, on the leader.
#[derive(Debug)]
pub(crate) struct TimelineSink {
    files: SinkRef,
    table: Table,
    /// Held from the start of an INSERT OVERWRITE until its commit.
    overwriting: Mutex<Option<Arc<()>>>,
}

impl TimelineSink {
    pub(crate) fn new(files: SinkRef, table: Table) -> Self {
        Self { files, table, overwriting: Mutex::default() }
    }
}

#[async_trait]
#[deny(clippy::missing_trait_methods, reason = "a default would hide the wrapped sink's method")]
impl Sink for TimelineSink {
    async fn snapshot(&self) -> Result<Option<TableSnapshot>> {
        let timeline = self.table.opener.open().await?;
        let handle = timeline.load(&self.table.definition).await?;
        let alone = Alone::lock(&handle).await;
        Box::pin(timeline.store_alone(&alone)).await?;
        let snapshot = self.files.snapshot().await?;
        *lock(&self.overwriting) = snapshot.as_ref().map(|_| Arc::clone(&handle.overwriters));
        Ok(snapshot)
    }

    async fn start(
        &self,
        job: &JobId,
        generation: Generation,
        snapshot: TableSnapshot,
        is_exact: bool,
    ) -> Result<()> {
        self.files.start(job, generation, snapshot, is_exact).await
    }

    async fn as_stored(&self, rows: RecordBatch) -> Result<RecordBatch> {
        self.files.as_stored(rows).await
    }

    async fn normalized(&self, rows: RecordBatch) -> Result<RecordBatch> {
        self.files.normalized(rows).await
    }

    fn committer(&self) -> Option<&dyn outbox::TableCommitter> {
        self.files.committer()
    }

    fn outbox(&self) -> Option<&outbox::Outbox> {
        self.files.outbox()
    }

    async fn check_target(&self) -> Result<()> {
        self.files.check_target().await
    }

    fn upkeep(&self) -> Option<Arc<dyn BackgroundMaintenance>> {
        Some(Arc::new(Rounds { files: self.files.upkeep()?, table: self.table.clone() }))
    }

    async fn maintain(&self, operation: &Maintenance) -> Result<Outcome> {
        if *operation == Maintenance::Truncate && is_using_reserve() {
            return Box::pin(self.table.truncate_on_full_disk()).await;
        }
        if !matches!(operation, Maintenance::Compact | Maintenance::ShowPartitions(_)) {
            return self.table.change(self.files.maintain(operation)).await;
        }
        self.table.flush().await?;
        let allowed = match operation {
            Maintenance::Compact => {
                Some(self.table.begin_compaction().await?.check(&self.table.definition.name)?)
            }
            _ => None,
        };
        let outcome = self.files.maintain(operation).await?;
        drop(allowed);
        self.table.refresh().await.map(|()| outcome)
    }

    async fn take_warnings(&self) -> Vec<String> {
        self.files.take_warnings().await
    }

    async fn writer(&self, subtask: usize, attempt: &str) -> Result<Box<dyn SinkWriter>> {
        self.files.writer(subtask, attempt).await
    }

    async fn commit(&self, id: &CommitId, committables: &[Committable]) -> Result<()> {
        self.table.change(self.files.commit(id, committables)).await?;
        lock(&self.overwriting).take_if(|_| id.last);
        Ok(())
    }

    async fn roll_back(&self, id: &CommitId) -> Result<()> {
        self.table.change(self.files.roll_back(id)).await
    }
}

/// The background maintenance of such a table.
#[derive(Debug)]
struct Rounds {
    files: Arc<dyn BackgroundMaintenance>,
    table: Table,
}

#[boxed]
#[async_trait]
impl BackgroundMaintenance for Rounds {
    fn idle_interval(&self) -> Duration {
        self.files.idle_interval()
    }

    async fn record(&self, retained: &RetainedCheckpoints) -> Result<()> {
        self.files.record(retained).await
    }

    async fn run(&self) -> Result<()> {
        let allowed @ Compaction::Allowed { .. } = self.table.begin_compaction().await? else {
            return Ok(());
        };
        let ran = self.files.run().await;
        drop(allowed);
        ran.and(self.table.refresh().await)
    }

    async fn check_restore(&self, job: &JobId, checkpoint: Epoch) -> Result<()> {
        // The log of the files then knows of every UPDATE and DELETE.
        self.table.flush().await?;
        self.files.check_restore(job, checkpoint).await
    }
}
