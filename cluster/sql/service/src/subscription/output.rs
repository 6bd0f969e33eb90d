//! Sends the rows, the changes and the progress of a subscription to its client.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray, new_null_array};
use arrow::datatypes::FieldRef;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_builtin::http::read_log;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT};
use rainstorm_core::time::{Zone, with_shown_zone};
use rainstorm_core::{Error, RowKind};
use rainstorm_planner::steps::Subscription;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_relation::{Part, Snapshot, conform, net};
use rainstorm_timeline::{Definition, Timeline, Timestamp, past_difference};

use super::net::{MEMORY_HOLDER, NetChanges, failed};
use super::shape::Shape;
use super::turns::{Turn, Turns};
use crate::answer::{ORIGIN, position_text};
use crate::events::{Events, Stop, rows_started, send, send_rows};
use crate::key_order::sorted_if_few;

/// How long a subscriber may take to accept one batch once its buffers are full.
const SEND_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a subscriber waits for its turn before it is told why.
const TURN_PATIENCE: Duration = Duration::from_secs(5);
/// A snapshot of so many rows needs no turn.
const FEW_ROWS: u64 = 256;
/// The `op` of a row that marks its timestamp as complete.
const PROGRESS: &str = "progress";

type Changes = BoxStream<'static, Result<Batch, Error>>;

/// Serves one subscription.
pub(crate) struct Subscriber {
    pub(crate) subscription: Subscription,
    /// The relation that it follows, which is a build if it is a view.
    pub(crate) relation: Arc<Definition>,
    pub(crate) context: ConnectorContext,
    pub(crate) events: Events,
    /// What its positions have after their timestamps. It is set before the subscription is announced.
    pub(crate) origin: String,
    pub(super) shape: Shape,
    zone: Zone,
    turns: Arc<Turns>,
    /// The identity of its user.
    user: Option<String>,
}

impl Subscriber {
    pub(crate) fn new(
        subscription: Subscription,
        relation: Arc<Definition>,
        zone: Zone,
        context: ConnectorContext,
        events: Events,
        (turns, user): (Arc<Turns>, Option<String>),
    ) -> Self {
        let shape = Shape::new(&subscription, &relation, true);
        Self {
            subscription,
            relation,
            context,
            events,
            origin: String::new(),
            shape,
            zone,
            turns,
            user,
        }
    }

    /// Moves to another version of its relation. Fails unless that has the columns that it reads. A version
    /// that has been replaced may lack some, which are then NULL.
    pub(crate) fn move_to(
        &mut self,
        relation: &Arc<Definition>,
        timeline: &Timeline,
    ) -> Result<(), Stop> {
        if timeline.is_replaced(relation.url()) {
            for field in self.named_columns() {
                if let Some(cause) = past_difference(&field, &relation.schema) {
                    return Err(
                        self.ended(&format!("it reads the column '{}', but {cause}", field.name()))
                    );
                }
            }
        } else {
            self.check_columns(&relation.schema)?;
        }
        self.shape = Shape::new(&self.subscription, relation, true);
        self.relation = Arc::clone(relation);
        Ok(())
    }

    /// Returns the columns that the statement names.
    fn named_columns(&self) -> Vec<FieldRef> {
        let filter = self.subscription.options.filter.iter();
        self.subscription
            .columns()
            .iter()
            .chain(filter.flat_map(|filter| filter.columns.fields()))
            .cloned()
            .collect()
    }

    /// Fails unless these columns include those that the statement names.
    pub(super) fn check_columns(&self, columns: &arrow::datatypes::Schema) -> Result<(), Stop> {
        let lost = self.named_columns().into_iter().find(|field| {
            !columns
                .field_with_name(field.name())
                .is_ok_and(|it| it.data_type() == field.data_type())
        });
        lost.map_or(Ok(()), |lost| {
            Err(self.ended(&format!("its new version has changed the column '{}'", lost.name())))
        })
    }

    /// Sends the columns of the result, and the origin of its positions.
    pub(crate) async fn announce(&self) -> Result<(), Stop> {
        let mut schema = with_shown_zone(&self.subscription.schema, self.zone);
        schema.metadata.insert(ORIGIN.to_owned(), self.origin.clone());
        send(&self.events, rows_started(&schema, None, false)?).await
    }

    /// Sends the rows of a snapshot. `time` is their checkpoint or their timestamp.
    pub(super) async fn send_snapshot(
        &self,
        timeline: &Arc<Timeline>,
        time: u64,
        snapshot: Snapshot,
    ) -> Result<(), Stop> {
        let is_whole = self.shape.only_key(&snapshot.relation).is_none();
        let _turn = self.turn(is_whole && snapshot.estimated_rows() > FEW_ROWS).await?;
        let rows = if snapshot.relation.is_log {
            read_log(&snapshot, &self.context)
        } else if let Some(key) = self.shape.only_key(&snapshot.relation) {
            let (found, columns) =
                (timeline.rows_with_keys(&snapshot, &[key]).await?, Arc::clone(&self.shape.read));
            stream::iter(found).map(move |rows| conform(&rows, &columns)).boxed()
        } else {
            snapshot.read(&self.shape.read, &self.context)
        };
        self.send_insertions(time, rows.map_ok(Batch::insert).boxed()).await.map(drop)
    }

    /// Waits for a turn to read files, if it needs one.
    async fn turn(&self, is_needed: bool) -> Result<Option<Turn>, Stop> {
        if !is_needed {
            return Ok(None);
        }
        let mut turn = Box::pin(self.turns.take(self.user.as_deref()));
        tokio::select! {
            biased;
            turn = &mut turn => return Ok(Some(turn)),
            () = self.context.clock.sleep(TURN_PATIENCE) => {}
        }
        let warning = "the subscription waits for memory, which other subscribers hold until they have read their rows";
        send(&self.events, Event::Warning(warning.to_owned())).await?;
        Ok(Some(turn.await))
    }

    /// Sends the sum of some parts: the deletions, and then the other changes by key. Returns whether
    /// there were any.
    pub(crate) async fn send_changes(&self, time: u64, mut parts: Vec<Part>) -> Result<bool, Stop> {
        let has_retractions = parts.iter().any(Part::has_retractions);
        let is_inline = |parts: &[Part]| parts.iter().all(|part| matches!(part, Part::Rows(_)));
        let shared = self.turns.decoded.of(&parts, &self.shape.read);
        let _turn = self.turn(!is_inline(&parts)).await?;
        if let Some(shared) = &shared {
            parts = Box::pin(shared.parts(parts, &self.shape.read, &self.context)).await;
        }
        if has_retractions && is_inline(&parts) {
            // A filter by key leaves few rows to sum.
            let parts = stream::iter(parts).flat_map({
                let (columns, context) = (Arc::clone(&self.shape.read), self.context.clone());
                move |part| part.read(&columns, &context)
            });
            return self.send_sum(time, self.selected(parts.boxed())).await;
        }
        let batches = net(parts, &self.shape.read, &self.context);
        if has_retractions {
            self.send_net(time, batches).await
        } else {
            self.send_insertions(time, batches).await
        }
    }

    /// Sends changes with the columns that it reads, of which none cancels another.
    pub(super) async fn send_net(&self, time: u64, batches: Changes) -> Result<bool, Stop> {
        let selected = self.selected(batches);
        if self.shape.drops_columns() {
            self.send_sum(time, selected).await
        } else {
            self.send_paired(time, selected).await
        }
    }

    fn selected(&self, batches: Changes) -> Changes {
        let shape = self.shape.clone();
        batches
            .map(move |batch| shape.select(batch?))
            .try_filter(|it| std::future::ready(!it.is_empty()))
            .boxed()
    }

    async fn send_sum(&self, time: u64, mut selected: Changes) -> Result<bool, Stop> {
        let mut memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold(MEMORY_HOLDER, 0)?;
        let mut parts = Vec::new();
        while let Some(batch) = selected.try_next().await? {
            memory.grow(batch.memory_bytes())?;
            parts.push(Part::Rows(batch));
        }
        if parts.is_empty() {
            return Ok(false);
        }
        self.send_paired(time, net(parts, &self.shape.sent, &self.context)).await
    }

    async fn send_paired(&self, time: u64, batches: Changes) -> Result<bool, Stop> {
        let changes = NetChanges::collect(batches, &self.shape.sent, &self.shape.key).await?;
        let mut has_sent = false;
        for chunk in changes.chunks(TARGET_BATCH_ROWS) {
            let (kinds, rows) = chunk?;
            self.send(time, kinds.iter().map(|kind| kind.symbol()), &rows).await?;
            has_sent = true;
        }
        Ok(has_sent)
    }

    async fn send_insertions(&self, time: u64, batches: Changes) -> Result<bool, Stop> {
        let rows = self.selected(batches).map_ok(|batch| batch.into_parts().0).boxed();
        let (mut batches, mut has_sent) = (sorted_if_few(rows, &self.shape.key).await?, false);
        while let Some(rows) = batches.try_next().await? {
            self.send(time, std::iter::repeat_n(RowKind::Insert.symbol(), rows.num_rows()), &rows)
                .await?;
            has_sent = true;
        }
        Ok(has_sent)
    }

    /// Tells the client that it has all changes up to a timestamp.
    pub(super) async fn complete(&self, at: Timestamp) -> Result<(), Stop> {
        if self.subscription.options.has_progress {
            let nulls = self.shape.sent.fields().iter().map(|it| new_null_array(it.data_type(), 1));
            let nulls = RecordBatch::try_new(Arc::clone(&self.shape.sent), nulls.collect());
            self.send(at.0, std::iter::once(PROGRESS), &nulls.map_err(failed)?).await?;
        }
        self.in_time(send(&self.events, Event::Complete(at.0))).await
    }

    /// Sends rows of the relation, without the columns that only pair them.
    async fn send(
        &self,
        time: u64,
        ops: impl Iterator<Item = &str>,
        rows: &RecordBatch,
    ) -> Result<(), Stop> {
        let schema = &self.subscription.schema;
        let ops = StringViewArray::from_iter_values(ops);
        let position = |op| (op == Some(PROGRESS)).then(|| position_text(time, &self.origin));
        let positions =
            self.subscription.options.has_position.then(|| {
                Arc::new(ops.iter().map(position).collect::<StringViewArray>()) as ArrayRef
            });
        let times = Int64Array::from_value(time as i64, rows.num_rows());
        let mut columns: Vec<ArrayRef> = vec![Arc::new(ops), Arc::new(times)];
        let own = columns.len() + usize::from(positions.is_some());
        columns.extend_from_slice(&rows.columns()[..schema.fields().len() - own]);
        columns.extend(positions);
        let rows = RecordBatch::try_new(Arc::clone(schema), columns).map_err(failed)?;
        self.in_time(send_rows(&self.events, &rows)).await
    }

    async fn in_time(&self, sending: impl Future<Output = Result<(), Stop>>) -> Result<(), Stop> {
        tokio::select! {
            biased;
            sent = sending => sent,
            () = self.context.clock.sleep(SEND_TIMEOUT) => Err(self.lagged()),
        }
    }

    pub(super) fn dropped(&self) -> Stop {
        self.ended("it has been dropped or rebuilt")
    }

    pub(crate) fn lagged(&self) -> Stop {
        self.ended("the subscriber has fallen too far behind").requiring_snapshot()
    }

    pub(crate) fn ended(&self, why: &str) -> Stop {
        let name = &self.subscription.view.name;
        Error::Invalid(format!("the subscription to '{name}' has ended: {why}; subscribe again"))
            .into()
    }
}
