//! SUBSCRIBE: sends the rows of a materialized view, and then its net changes under the numbers of
//! its checkpoints.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Int8Array, Int64Array, RecordBatch, StringViewArray, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::datatypes::{Field, FieldRef, Schema, SchemaRef};
use arrow::error::ArrowError;
use futures::Stream;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_engine::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::connector::filesystem::managed::{Part, Snapshot, net, net_of_replacement};
use rainstorm_engine::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use rainstorm_engine::time::{Zone, with_shown_zone};
use rainstorm_engine::{Error, RowKind, row_kinds};
use rainstorm_planner::catalog::Relation;
use rainstorm_planner::script::Subscription;
use rainstorm_timeline::{Definition, Follower, Timeline, Timestamp};

use crate::events::{Events, Stop, rows_started, send, send_rows};
use crate::key_order::{Batches, order_by, sorted_if_few};
use crate::session::catalog::SharedCatalog;

/// How long a subscriber may take to accept one batch once its buffers are full.
const SEND_TIMEOUT: Duration = Duration::from_mins(1);
/// How many bytes of changes a subscriber may be behind, beyond its next change. The timeline keeps
/// them.
const BACKLOG_BYTES_MAX: u64 = 1 << 30;
/// The name of a subscription in errors about memory.
pub(crate) const MEMORY_HOLDER: &str = "a subscription";

/// Serves one subscription.
pub(crate) struct Subscriber {
    pub(crate) subscription: Subscription,
    /// The build of the view that it follows.
    pub(crate) relation: Arc<Definition>,
    pub(crate) zone: Zone,
    pub(crate) context: ConnectorContext,
    pub(crate) events: Events,
}

impl Subscriber {
    /// Sends a snapshot under a checkpoint's number, and then changes, until it fails or is dropped.
    pub(crate) async fn follow(
        &mut self,
        timeline: &Arc<Timeline>,
        (snapshot, mut follower): (Snapshot, Follower),
        mut checkpoint: u64,
        catalog: &SharedCatalog,
    ) -> Result<(), Stop> {
        let mut catalog_changes = catalog.changes();
        // The snapshot of a build that has just been removed is empty.
        self.successor(timeline, catalog).await?;
        self.announce().await?;
        self.send_insertions(checkpoint, snapshot.read(&self.relation.schema, &self.context))
            .await?;
        drop(snapshot);
        loop {
            // A relation that has been replaced gets no more changes.
            let successor = self.successor(timeline, catalog).await?;
            let changes = follower.take(Timestamp::MAX).map_err(|_| self.dropped())?;
            let changes = changes.ok_or_else(|| self.lagged())?;
            let backlog = changes.iter().skip(1).flat_map(|change| &change.parts);
            if backlog.map(Part::bytes).sum::<u64>() > BACKLOG_BYTES_MAX {
                return Err(self.lagged());
            }
            if !changes.is_empty() {
                // The timeline does not know the checkpoints of a view that release 0.2 has built.
                checkpoint = follower.checkpoint().unwrap_or_default().max(checkpoint + 1);
                let parts =
                    changes.iter().flat_map(|change| change.parts.iter().cloned()).collect();
                self.send_changes(checkpoint, parts).await?;
            }
            // Their files are deleted once nobody has them.
            drop(changes);
            if let Some(successor) = successor {
                checkpoint += 1;
                follower = Box::pin(self.cross_over(timeline, &successor, checkpoint)).await?;
                continue;
            }
            tokio::select! {
                changed = follower.changed() => changed.map_err(|error| match error {
                    Error::Invalid(_) => self.dropped(),
                    error => error.into(),
                })?,
                _ = catalog_changes.changed() => {}
            }
        }
    }

    /// Returns the relation that has replaced the followed one, if any. Fails if the view has been dropped.
    async fn successor(
        &self,
        timeline: &Timeline,
        catalog: &SharedCatalog,
    ) -> Result<Option<Arc<Definition>>, Stop> {
        let url = self.relation.url();
        if self.check_served(catalog).await.is_ok() {
            return Ok(None);
        }
        let snapshot = catalog.snapshot().await?;
        let successors: Vec<_> = snapshot
            .catalog
            .tables()
            .filter(|it| it.predecessor().is_some_and(|it| it == url))
            .collect();
        for successor in successors {
            timeline.succeed(url, successor.options.get("path").map_or("", String::as_str)).await?;
        }
        timeline.current(url).filter(|it| it.url() != url).map(Some).ok_or_else(|| self.dropped())
    }

    /// Sends the difference between the last rows of the followed relation and those of its successor, and
    /// follows that from then on. The subscription keeps its columns.
    async fn cross_over(
        &mut self,
        timeline: &Arc<Timeline>,
        successor: &Arc<Definition>,
        checkpoint: u64,
    ) -> Result<Follower, Stop> {
        let own = &self.relation.schema.fields()[..self.subscription.view.columns.len()];
        let is_kept = |field: &&FieldRef| {
            successor
                .schema
                .field_with_name(field.name())
                .is_ok_and(|it| it.data_type() == field.data_type())
        };
        if let Some(lost) = own.iter().find(|field| !is_kept(field)) {
            return Err(
                self.ended(&format!("its new version has changed the column '{}'", lost.name()))
            );
        }
        let before = timeline.latest(self.relation.url())?;
        let (after, follower) = timeline.follow(successor, true).await?;
        let keyed = |fields: Vec<FieldRef>| {
            let schema = Arc::new(Schema::new(fields));
            let key = successor.key_names().into_iter().map(|name| schema.index_of(name).ok());
            let key = key.collect::<Option<_>>().unwrap_or_default();
            Arc::new(Definition { schema, key, ..Definition::clone(successor) })
        };
        let visible = own.iter().map(|field| Arc::new(Field::clone(field).with_nullable(true)));
        let visible: Vec<_> = visible.collect();
        self.relation = keyed(visible.clone());
        let changes =
            net_of_replacement(Vec::new(), [before, after], &self.relation.schema, &self.context);
        self.send_net(checkpoint, changes).await?;
        // Later changes are paired by the whole key, of which the subscriber may see only a part.
        let keys = successor.key.iter().map(|index| Arc::clone(&successor.schema.fields()[*index]));
        let hidden: Vec<_> =
            keys.filter(|key| visible.iter().all(|it| it.name() != key.name())).collect();
        self.relation = keyed([visible, hidden].concat());
        Ok(follower)
    }

    /// Sends the columns of the result.
    pub(crate) async fn announce(&self) -> Result<(), Stop> {
        let schema = with_shown_zone(&self.subscription.schema, self.zone);
        send(&self.events, rows_started(&schema, None, false)?).await
    }

    /// Fails unless the catalog still serves the build.
    pub(crate) async fn check_served(&self, catalog: &SharedCatalog) -> Result<(), Stop> {
        let snapshot = catalog.snapshot().await?;
        let serves = |relation: &Relation| {
            matches!(relation, Relation::Table(view) if view.is_materialized_view()
                && view.options.get("path").is_some_and(|path| path == self.relation.url()))
        };
        let (catalog, name) = (&snapshot.catalog, &self.subscription.view.name);
        // The view may have been renamed.
        if catalog.relation(name).is_some_and(serves) || catalog.relations().any(serves) {
            Ok(())
        } else {
            Err(self.dropped())
        }
    }

    /// Sends the sum of some parts: the deletions, and then the other changes by key.
    pub(crate) async fn send_changes(&self, checkpoint: u64, parts: Vec<Part>) -> Result<(), Stop> {
        let has_retractions = parts.iter().any(Part::has_retractions);
        let batches = net(parts, &self.relation.schema, &self.context);
        if has_retractions {
            return self.send_net(checkpoint, batches).await;
        }
        self.send_insertions(checkpoint, batches.map_ok(|batch| batch.into_parts().0).boxed()).await
    }

    async fn send_net(
        &self,
        checkpoint: u64,
        batches: BoxStream<'static, Result<Batch, Error>>,
    ) -> Result<(), Stop> {
        let changes =
            NetChanges::collect(batches, &self.relation.schema, &self.relation.key).await?;
        for chunk in changes.chunks(TARGET_BATCH_ROWS) {
            let (kinds, rows) = chunk?;
            self.send(checkpoint, &kinds, &rows).await?;
        }
        Ok(())
    }

    async fn send_insertions(&self, checkpoint: u64, rows: Batches) -> Result<(), Stop> {
        let mut batches = sorted_if_few(rows, &self.relation.key).await?;
        while let Some(rows) = batches.try_next().await? {
            self.send(checkpoint, &vec![RowKind::Insert; rows.num_rows()], &rows).await?;
        }
        Ok(())
    }

    /// Sends rows of the relation, without any hidden key.
    async fn send(
        &self,
        checkpoint: u64,
        kinds: &[RowKind],
        rows: &RecordBatch,
    ) -> Result<(), Stop> {
        let Subscription { view, schema, .. } = &self.subscription;
        let own: [ArrayRef; 2] = [
            Arc::new(StringViewArray::from_iter_values(kinds.iter().map(|kind| kind.symbol()))),
            Arc::new(Int64Array::from_value(checkpoint as i64, kinds.len())),
        ];
        let columns = [&own, &rows.columns()[..view.columns.len()]].concat();
        let rows = RecordBatch::try_new(Arc::clone(schema), columns).map_err(failed)?;
        tokio::select! {
            biased;
            sent = send_rows(&self.events, &rows) => sent,
            () = self.context.clock.sleep(SEND_TIMEOUT) => Err(self.lagged()),
        }
    }

    fn dropped(&self) -> Stop {
        self.ended("it has been dropped or rebuilt")
    }

    pub(crate) fn lagged(&self) -> Stop {
        self.ended("the subscriber has fallen too far behind")
    }

    pub(crate) fn ended(&self, why: &str) -> Stop {
        let name = &self.subscription.view.name;
        Error::Invalid(format!("the subscription to '{name}' has ended: {why}; subscribe again"))
            .into()
    }
}

/// Net changes in the order in which they are shown: the deletions, and then the others by key.
pub(crate) struct NetChanges {
    rows: RecordBatch,
    order: Vec<(RowKind, u32)>,
    _memory: Reservation,
}

impl NetChanges {
    pub(crate) async fn collect(
        batches: impl Stream<Item = Result<Batch, Error>>,
        schema: &SchemaRef,
        key: &[usize],
    ) -> Result<Self, Error> {
        let mut memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold(MEMORY_HOLDER, 0)?;
        let (mut batches, mut changes) = (std::pin::pin!(batches), Vec::new());
        while let Some(batch) = batches.try_next().await? {
            // Pairing copies the rows.
            memory.grow(2 * batch.memory_bytes())?;
            changes.push(batch);
        }
        let (rows, order) = if changes.is_empty() {
            (RecordBatch::new_empty(Arc::clone(schema)), Vec::new())
        } else {
            paired(changes, schema, key)?
        };
        Ok(Self { rows, order, _memory: memory })
    }

    /// Returns the rows with their kinds, in batches of at most this size.
    pub(crate) fn chunks(
        &self,
        rows: usize,
    ) -> impl Iterator<Item = Result<(Vec<RowKind>, RecordBatch), Error>> {
        self.order.chunks(rows).map(|chunk| {
            let (kinds, positions): (Vec<_>, Vec<_>) = chunk.iter().copied().unzip();
            Ok((
                kinds,
                take_record_batch(&self.rows, &UInt32Array::from(positions)).map_err(failed)?,
            ))
        })
    }
}

/// Joins net changes into one batch. Returns it with the kind and the position of each row, in the
/// order in which they are sent.
fn paired(
    changes: Vec<Batch>,
    schema: &SchemaRef,
    key: &[usize],
) -> Result<(RecordBatch, Vec<(RowKind, u32)>), Error> {
    let rows = concat_batches(schema, changes.iter().map(Batch::rows)).map_err(failed)?;
    let mut weights = Vec::with_capacity(rows.num_rows());
    for batch in changes {
        match batch.weights() {
            Some(own) => weights.extend_from_slice(own.values()),
            None => weights.resize(weights.len() + batch.num_rows(), 1_i8),
        }
    }
    // Without a key, no two rows of a net change are one update.
    let all = || (0..rows.num_columns()).collect();
    let key: Vec<_> = if key.is_empty() { all() } else { key.to_vec() };
    let weights = Int8Array::from(weights);
    let order = order_by(&rows, &key, Some(Arc::new(weights.clone()))).map_err(failed)?;
    let keys = Batch::changes(rows.project(&key).map_err(failed)?, weights)?.take(&order)?;
    let kinds = row_kinds(keys.rows(), keys.weights(), Some(&(0..key.len()).collect::<Vec<_>>()))?;
    let mut changes: Vec<_> = kinds.into_iter().zip(order.values().iter().copied()).collect();
    changes.sort_by_key(|(kind, _)| *kind != RowKind::Delete);
    Ok((rows, changes))
}

fn failed(error: ArrowError) -> Error {
    Error::compute("send the changes of a view", error)
}
