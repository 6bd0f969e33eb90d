//! Wakes a subscriber with a filter by key only for the changes of its keys.
//!
//! One task follows the relation for all subscribers whose filters have the same key. Each subscriber
//! still reads and filters its own changes, so a router only saves work, and waits for nobody.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use arrow::array::ArrayRef;
use arrow::datatypes::SchemaRef;
use arrow::row::{RowConverter, Rows, SortField};
use rainstorm_base::sync::lock;
use rainstorm_core::Result;
use rainstorm_planner::steps::{RowFilter, WantedKeys};
use rainstorm_relation::{Change, Part, conform};
use rainstorm_timeline::{Definition, Follower, Timeline, Timestamp};
use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::net::failed;

/// The most rows of a change whose keys are computed. A larger change wakes all subscribers.
const ROUTED_ROWS_MAX: usize = 16_384;

/// The routers of one leader.
#[derive(Default)]
pub(crate) struct Routers(tokio::sync::Mutex<Vec<Weak<Router>>>);

struct Router {
    url: String,
    table: Arc<Table>,
    _task: DropGuard,
}

/// Who waits for which key.
struct Table {
    columns: SchemaRef,
    /// Only its expression counts.
    keys: WantedKeys,
    converter: RowConverter,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The timestamp of the last change that has been routed.
    position: Timestamp,
    has_ended: bool,
    waiters: HashMap<Box<[u8]>, Vec<Arc<Waiter>>>,
}

#[derive(Default)]
struct Waiter {
    /// The router's position before the first change of its keys that it has not been told of.
    matched: Mutex<Option<Timestamp>>,
    woken: Notify,
}

/// The registration of one subscriber.
pub(super) struct Route {
    router: Arc<Router>,
    waiter: Arc<Waiter>,
    keys: Rows,
    /// The router's position when it was registered.
    since: Timestamp,
}

impl Routers {
    /// Registers a subscriber, unless its filter has no key.
    pub(super) async fn route(
        &self,
        timeline: &Arc<Timeline>,
        relation: &Arc<Definition>,
        filter: Option<&RowFilter>,
    ) -> Result<Option<Route>> {
        let Some(RowFilter { columns, keys: Some(wanted), .. }) = filter else { return Ok(None) };
        let mut routers = self.0.lock().await;
        routers.retain(|router| router.strong_count() > 0);
        let known = routers.iter().filter_map(Weak::upgrade).find(|router| {
            let Table { keys, state, .. } = &*router.table;
            (router.url.as_str(), &router.table.columns) == (relation.url(), columns)
                && *keys.key == *wanted.key
                && keys.values.data_type() == wanted.values.data_type()
                && !lock(state).has_ended
        });
        let router = if let Some(router) = known {
            router
        } else {
            let router = Router::start(timeline, relation, columns, wanted).await?;
            routers.push(Arc::downgrade(&router));
            router
        };
        let (keys, waiter) =
            (router.table.encode(Arc::clone(&wanted.values))?, Arc::<Waiter>::default());
        let mut state = lock(&router.table.state);
        for key in &keys {
            state.waiters.entry(key.data().into()).or_default().push(Arc::clone(&waiter));
        }
        let since = state.position;
        drop(state);
        Ok(Some(Route { router, waiter, keys, since }))
    }
}

impl Router {
    async fn start(
        timeline: &Arc<Timeline>,
        relation: &Arc<Definition>,
        columns: &SchemaRef,
        keys: &WantedKeys,
    ) -> Result<Arc<Self>> {
        let (_, follower) = timeline.follow(relation, false).await?;
        let field = SortField::new(keys.values.data_type().clone());
        let table = Arc::new(Table {
            columns: Arc::clone(columns),
            keys: keys.clone(),
            converter: RowConverter::new(vec![field]).map_err(failed)?,
            state: Mutex::new(State { position: follower.frontier(), ..State::default() }),
        });
        let task = CancellationToken::new();
        rainstorm_base::spawn(
            task.clone().run_until_cancelled_owned(Arc::clone(&table).follow(follower)),
        );
        Ok(Arc::new(Self { url: relation.url().to_owned(), table, _task: task.drop_guard() }))
    }
}

impl Table {
    async fn follow(self: Arc<Self>, mut follower: Follower) {
        while follower.changed().await.is_ok()
            && let Ok(Some(changes)) = follower.take(Timestamp::MAX)
        {
            for change in changes {
                let keys = self.keys_of(&change);
                let state = &mut *lock(&self.state);
                match &keys {
                    None => state.wake(state.waiters.values()),
                    Some(keys) => {
                        state.wake(
                            keys.iter().flatten().filter_map(|key| state.waiters.get(key.data())),
                        );
                    }
                }
                state.position = change.at;
            }
        }
        let state = &mut *lock(&self.state);
        state.has_ended = true;
        state.wake(state.waiters.values());
    }

    /// Returns the keys of the changed rows, unless that is costly or fails.
    fn keys_of(&self, change: &Change) -> Option<Vec<Rows>> {
        let keys = |part: &Part| {
            let Part::Rows(batch) = part else { return None };
            let rows = conform(batch.rows(), &self.columns)
                .ok()
                .filter(|it| it.num_rows() <= ROUTED_ROWS_MAX)?;
            self.encode(self.keys.key.evaluate(&rows).ok()?.into_array(rows.num_rows()).ok()?).ok()
        };
        change.parts.iter().map(keys).collect()
    }

    fn encode(&self, keys: ArrayRef) -> Result<Rows> {
        self.converter.convert_columns(&[keys]).map_err(failed)
    }
}

impl State {
    fn wake<'a>(&self, waiters: impl Iterator<Item = &'a Vec<Arc<Waiter>>>) {
        for waiter in waiters.flatten() {
            lock(&waiter.matched).get_or_insert(self.position);
            waiter.woken.notify_one();
        }
    }
}

impl Route {
    /// Returns a test for the changes that have none of its keys. The subscriber must then take all
    /// changes, because a later test covers only those that the router has yet to see.
    pub(super) fn irrelevant(&self) -> impl Fn(&Change) -> bool + use<> {
        let state = lock(&self.router.table.state);
        let (since, until) =
            (self.since, lock(&self.waiter.matched).take().unwrap_or(state.position));
        move |change| change.first_at > since && change.at <= until
    }

    /// Returns whether [`woken`](Self::woken) announces each change of its keys after a timestamp.
    pub(super) fn covers(&self, after: Timestamp) -> bool {
        after >= self.since && !lock(&self.router.table.state).has_ended
    }

    pub(super) async fn woken(&self) {
        self.waiter.woken.notified().await;
    }
}

impl Drop for Route {
    fn drop(&mut self) {
        let waiters = &mut lock(&self.router.table.state).waiters;
        for key in &self.keys {
            let Some((key, mut others)) = waiters.remove_entry(key.data()) else { continue };
            others.retain(|other| !Arc::ptr_eq(other, &self.waiter));
            waiters.extend((!others.is_empty()).then_some((key, others)));
        }
    }
}
