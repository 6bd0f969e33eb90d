//! Reads each change once for the subscribers with a filter by key, and gives each the rows of its keys.
//!
//! One task follows the relation for all subscribers whose filters have the same key. It waits for nobody: a
//! subscriber with too many waiting rows reads those changes itself.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::{Arc, Mutex, Weak};

use arrow::array::{ArrayRef, UInt32Array};
use arrow::datatypes::SchemaRef;
use arrow::row::{RowConverter, Rows, SortField};
use futures::TryStreamExt as _;
use rainstorm_base::sync::lock;
use rainstorm_core::batch::{Batch, views};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};
use rainstorm_planner::steps::{RowFilter, WantedKeys};
use rainstorm_relation::{Change, Part, conform};
use rainstorm_timeline::{Definition, Follower, Timeline, Timestamp, are_tiny};
use tokio::sync::{Notify, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::net::failed;
use super::steps::steps_of;
use crate::own_thread::on_own_thread;

/// The most bytes of rows that wait for one subscriber.
const QUEUED_BYTES_MAX: usize = 256 << 10;

/// The routers of one master.
#[derive(Default)]
pub(crate) struct Routers(tokio::sync::Mutex<Vec<Weak<Router>>>);

struct Router {
    table: Arc<Table>,
    _task: DropGuard,
}

/// Who waits for which key.
struct Table {
    relation: Arc<Definition>,
    context: ConnectorContext,
    /// The columns over which the key is evaluated.
    columns: SchemaRef,
    /// Only its expression counts.
    keys: WantedKeys,
    converter: RowConverter,
    state: Mutex<State>,
    /// The timestamp of the last change that has been routed, or [`Timestamp::MAX`] once the router has ended.
    routed: watch::Sender<Timestamp>,
}

#[derive(Default)]
struct State {
    /// The timestamp of the last change whose routing has begun.
    begun: Timestamp,
    last_number: u64,
    queues: BTreeMap<u64, Queue>,
    /// The numbers of the queues that want each key.
    by_key: HashMap<Box<[u8]>, Vec<u64>>,
}

/// The rows that wait for one subscriber.
#[derive(Default)]
struct Queue {
    /// Oldest first, each with the timestamp of its change.
    rows: VecDeque<(Timestamp, Batch)>,
    bytes: usize,
    /// The subscriber lacks rows of the changes up to this timestamp.
    lacks_until: Timestamp,
    woken: Arc<Notify>,
}

/// The registration of one subscriber.
pub(super) struct Route {
    router: Arc<Router>,
    number: u64,
    keys: Rows,
    woken: Arc<Notify>,
    /// The last change that the router had begun when this was registered.
    since: Timestamp,
}

impl Routers {
    /// Registers a subscriber, unless its filter has no key.
    pub(super) async fn route(
        &self,
        timeline: &Arc<Timeline>,
        relation: &Arc<Definition>,
        filter: Option<&RowFilter>,
        context: &ConnectorContext,
    ) -> Result<Option<Route>> {
        let Some(RowFilter { columns, keys: Some(wanted), .. }) = filter else { return Ok(None) };
        let mut routers = self.0.lock().await;
        routers.retain(|router| router.strong_count() > 0);
        let known = routers.iter().filter_map(Weak::upgrade).find(|router| {
            let table = &router.table;
            table.relation.url() == relation.url()
                && table.relation.schema == relation.schema
                && table.columns == *columns
                && *table.keys.key == *wanted.key
                && table.keys.values.data_type() == wanted.values.data_type()
                && !table.has_ended()
        });
        let router = if let Some(router) = known {
            router
        } else {
            let router = Router::start(timeline, relation, columns, wanted, context).await?;
            routers.push(Arc::downgrade(&router));
            router
        };
        let keys = router.table.encode(Arc::clone(&wanted.values))?;
        let woken = Arc::<Notify>::default();
        let mut state = lock(&router.table.state);
        state.last_number += 1;
        let number = state.last_number;
        let since = state.begun;
        let queue = Queue { lacks_until: since, woken: Arc::clone(&woken), ..Queue::default() };
        state.queues.insert(number, queue);
        for key in &keys {
            let numbers = state.by_key.entry(key.data().into()).or_default();
            // A list of values may repeat one.
            numbers.extend((numbers.last() != Some(&number)).then_some(number));
        }
        drop(state);
        Ok(Some(Route { router, number, keys, woken, since }))
    }
}

impl Router {
    async fn start(
        timeline: &Arc<Timeline>,
        relation: &Arc<Definition>,
        columns: &SchemaRef,
        keys: &WantedKeys,
        context: &ConnectorContext,
    ) -> Result<Arc<Self>> {
        let (_, follower) = timeline.follow(relation, false).await?;
        follower.keep_apart();
        let field = SortField::new(keys.values.data_type().clone());
        let table = Arc::new(Table {
            relation: Arc::clone(relation),
            context: context.clone(),
            columns: Arc::clone(columns),
            keys: keys.clone(),
            converter: RowConverter::new(vec![field]).map_err(failed)?,
            state: Mutex::new(State { begun: follower.frontier(), ..State::default() }),
            routed: watch::Sender::new(follower.frontier()),
        });
        let task = CancellationToken::new();
        rainstorm_base::spawn(
            task.clone().run_until_cancelled_owned(Arc::clone(&table).follow(follower)),
        );
        Ok(Arc::new(Self { table, _task: task.drop_guard() }))
    }
}

impl Table {
    async fn follow(self: Arc<Self>, mut follower: Follower) {
        while follower.changed().await.is_ok()
            && let Ok(Some(changes)) = follower.take(Timestamp::MAX)
        {
            for change in changes {
                let at = change.at;
                lock(&self.state).begun = at;
                let is_tiny = are_tiny(change.parts.iter());
                let work = Box::pin(Arc::clone(&self).route(change));
                let routed = if is_tiny { work.await } else { on_own_thread(work).await };
                // Each subscriber then meets the error itself, or does not need the rows that caused it.
                if routed.is_err() {
                    lock(&self.state).give_up(at);
                }
                self.routed.send_replace(at);
            }
        }
        lock(&self.state).give_up(Timestamp::MAX);
        self.routed.send_replace(Timestamp::MAX);
    }

    fn has_ended(&self) -> bool {
        *self.routed.borrow() == Timestamp::MAX
    }

    async fn route(self: Arc<Self>, change: Arc<Change>) -> Result<()> {
        let Self { relation, context, .. } = &*self;
        let steps = steps_of(&change, Timestamp::default(), relation, &relation.schema, context);
        for (at, parts) in steps.await? {
            for part in parts {
                let mut batches = part.read(&relation.schema, context);
                while let Some(batch) = batches.try_next().await? {
                    self.distribute(at, &batch)?;
                }
            }
        }
        Ok(())
    }

    /// Adds each row to the queues that want its key.
    fn distribute(&self, at: Timestamp, batch: &Batch) -> Result<()> {
        let rows = conform(batch.rows(), &self.columns)?;
        let keys = self.keys.key.evaluate(&rows).and_then(|keys| keys.into_array(rows.num_rows()));
        let keys = self.encode(keys.map_err(|error| Error::compute("route changes", error))?)?;
        let State { queues, by_key, .. } = &mut *lock(&self.state);
        let mut wanted = BTreeMap::<u64, Vec<u32>>::new();
        for (row, key) in (0..).zip(&keys) {
            for number in by_key.get(key.data()).into_iter().flatten() {
                wanted.entry(*number).or_default().push(row);
            }
        }
        for (number, rows) in wanted {
            if let Some(queue) = queues.get_mut(&number).filter(|queue| queue.lacks_until < at) {
                let own = batch.take(&UInt32Array::from(rows))?;
                queue.push(at, own.with_rows(views::compact(own.rows()))?);
            }
        }
        Ok(())
    }

    fn encode(&self, keys: ArrayRef) -> Result<Rows> {
        self.converter.convert_columns(&[keys]).map_err(failed)
    }
}

impl State {
    /// Makes all subscribers read the changes up to a timestamp themselves.
    fn give_up(&mut self, until: Timestamp) {
        self.begun = until;
        self.queues.values_mut().for_each(|queue| queue.give_up(until));
    }
}

impl Queue {
    fn push(&mut self, at: Timestamp, rows: Batch) {
        self.bytes += rows.memory_bytes();
        self.rows.push_back((at, rows));
        if self.bytes > QUEUED_BYTES_MAX {
            self.give_up(at);
        }
        self.woken.notify_one();
    }

    fn give_up(&mut self, until: Timestamp) {
        self.rows.clear();
        self.bytes = 0;
        self.lacks_until = until;
        self.woken.notify_one();
    }

    /// Removes the rows up to a change, and returns those of that change, by timestamp.
    fn take(&mut self, change: &Change) -> Vec<Change> {
        let mut own = Vec::<Change>::new();
        while let Some((at, rows)) = self.rows.pop_front_if(|(at, _)| *at <= change.at) {
            self.bytes -= rows.memory_bytes();
            match own.last_mut() {
                _ if at < change.first_at => {}
                Some(last) if last.at == at => last.parts.push(Part::Rows(rows)),
                _ => {
                    let parts = vec![Part::Rows(rows)];
                    own.push(Change { first_at: at, at, parts, ..Change::default() });
                }
            }
        }
        own
    }
}

impl Route {
    /// Replaces changes by their rows that have its keys, as far as the router has those.
    pub(super) async fn narrow(&self, changes: Vec<Arc<Change>>) -> Vec<Arc<Change>> {
        let Some(last) = changes.last() else { return changes };
        let table = &self.router.table;
        // The table has the sender.
        drop(table.routed.subscribe().wait_for(|routed| *routed >= last.at).await);
        let mut state = lock(&table.state);
        let Some(queue) = state.queues.get_mut(&self.number) else { return changes };
        let mut narrowed = Vec::new();
        for change in changes {
            let own = queue.take(&change);
            if change.first_at > queue.lacks_until {
                narrowed.extend(own.into_iter().map(Arc::new));
            } else {
                narrowed.push(change);
            }
        }
        narrowed
    }

    /// Returns whether [`woken`](Self::woken) announces each change of its keys after a timestamp.
    pub(super) fn covers(&self, after: Timestamp) -> bool {
        after >= self.since && !self.router.table.has_ended()
    }

    pub(super) async fn woken(&self) {
        self.woken.notified().await;
    }
}

impl Drop for Route {
    fn drop(&mut self) {
        let State { queues, by_key, .. } = &mut *lock(&self.router.table.state);
        queues.remove(&self.number);
        for key in &self.keys {
            let Some((key, mut others)) = by_key.remove_entry(key.data()) else { continue };
            others.retain(|other| *other != self.number);
            by_key.extend((!others.is_empty()).then_some((key, others)));
        }
    }
}
