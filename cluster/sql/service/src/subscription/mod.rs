//! SUBSCRIBE: sends the rows of a managed relation, and then its changes.
//!
//! - `output`: sends rows, changes and progress
//! - `turns`: bounds the memory of those that read files
//! - `router`: gives a subscriber only the changes of its keys
//! - `steps`: divides a change by timestamp, and shares its decoded files
//! - `shape`, `net`: select the rows and columns, and pair the changes

pub(crate) mod net;
mod output;
mod router;
mod shape;
mod steps;
mod turns;

use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use rainstorm_catalog::{Catalog, TableDefinition};
use rainstorm_core::Error;
use rainstorm_core::connector::view_errors;
use rainstorm_relation::{Part, Snapshot, net_of_replacement};
use rainstorm_timeline::{Definition, Follower, Timeline, Timestamp};
use tokio_util::sync::CancellationToken;

pub(crate) use self::output::Subscriber;
use self::router::Route;
pub(crate) use self::router::Routers;
use self::shape::Shape;
use self::steps::steps_of;
pub(crate) use self::turns::Turns;
use crate::events::Stop;
use crate::session::catalog::SharedCatalog;

/// How many bytes of changes a subscriber may be behind, beyond its next change. The timeline keeps
/// them.
const BACKLOG_BYTES_MAX: u64 = 1 << 30;
/// How often a subscriber without changes is told of the relation's progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// How often the leader lets go of the changes that a replica sends in its place.
const STAND_BY_INTERVAL: Duration = Duration::from_secs(5);
/// How long a subscriber waits for the first tick of the build that has replaced its view.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_mins(1);

/// What a subscription follows, and how far it has come.
pub(crate) struct Position {
    follower: Follower,
    /// The subscriber has been told that it has all changes up to this timestamp.
    complete: Timestamp,
    /// The number of the last checkpoint that it has been sent.
    checkpoint: u64,
}

impl Position {
    pub(crate) fn new(follower: Follower, at: Timestamp, checkpoint: u64) -> Self {
        Self { follower, complete: at, checkpoint }
    }
}

/// The parts of the leader or a replica that a subscription uses.
#[derive(Clone, Copy)]
pub(crate) struct ServingMaster<'a> {
    pub(crate) timeline: &'a Arc<Timeline>,
    pub(crate) catalog: &'a SharedCatalog,
    pub(crate) routers: &'a Routers,
    /// Present on a replica. It is cancelled when the leader continues with the relation's successor.
    pub(crate) taken_over: Option<&'a CancellationToken>,
}

impl Subscriber {
    /// Returns whether the changes of each timestamp are sent apart.
    fn is_exact(&self) -> bool {
        !self.subscription.options.has_checkpoints || self.subscription.options.as_of.is_some()
    }

    /// Sends any snapshot, and then changes, until it fails or is dropped, or the leader takes over.
    pub(crate) async fn follow(
        &mut self,
        master: ServingMaster<'_>,
        snapshot: Option<Snapshot>,
        position: Position,
    ) -> Result<(), Stop> {
        let is_listed = self.is_listed(master).await?;
        if is_listed {
            // The snapshot of a build that has just been removed is empty.
            self.successor(master).await?;
        }
        let route = self.route(master, &position).await?;
        self.announce().await?;
        if let Some(snapshot) = snapshot {
            self.send_snapshot(master.timeline, self.time(&position, position.complete), snapshot)
                .await?;
        }
        self.progress(master, position.complete).await?;
        self.send_all_changes(master, position, route, is_listed).await
    }

    /// Keeps the relation ticking while a replica sends its changes. Continues itself once it has been replaced.
    pub(crate) async fn stand_by(
        &mut self,
        master: ServingMaster<'_>,
        mut position: Position,
    ) -> Result<(), Stop> {
        let mut catalog_changes = master.catalog.changes();
        position.follower.mark_subscriber();
        let successor = loop {
            let successor = self.successor(master).await?;
            let changes = position.follower.take(Timestamp::MAX).map_err(|_| self.dropped())?;
            drop(changes.ok_or_else(|| self.lagged())?);
            if let Some(successor) = successor {
                break successor;
            }
            tokio::select! {
                _ = catalog_changes.changed() => {}
                () = self.context.clock.sleep(STAND_BY_INTERVAL) => {}
            }
        };
        position.complete = position.complete.max(position.follower.frontier());
        position.checkpoint = position.checkpoint.max(position.follower.checkpoint().unwrap_or(0));
        let route = Box::pin(self.cross_over(master, &successor, &mut position)).await?;
        self.send_all_changes(master, position, route, true).await
    }

    /// Returns whether the catalog has its relation, or has had it. It lacks the tables of a session or a script.
    async fn is_listed(&self, master: ServingMaster<'_>) -> Result<bool, Stop> {
        Ok(self.subscription.view.is_materialized_view()
            || master.timeline.is_replaced(self.relation.url())
            || self.listed(&master.catalog.snapshot().await?.catalog).is_some())
    }

    async fn send_all_changes(
        &mut self,
        master: ServingMaster<'_>,
        mut position: Position,
        mut route: Option<Route>,
        is_listed: bool,
    ) -> Result<(), Stop> {
        let mut catalog_changes = master.catalog.changes();
        let clock = Arc::clone(&self.context.clock);
        let mut progress_due = clock.instant() + PROGRESS_INTERVAL;
        loop {
            if master.taken_over.is_some_and(CancellationToken::is_cancelled) {
                master.timeline.confirmed_now().await?;
                return self.send_new(&mut position, route.as_ref()).await;
            }
            // A relation that has been replaced gets no more changes.
            let successor = if is_listed { self.successor(master).await? } else { None };
            self.send_new(&mut position, route.as_ref()).await?;
            if let Some(successor) = successor {
                route = Box::pin(self.cross_over(master, &successor, &mut position)).await?;
                continue;
            }
            let Position { follower, complete, .. } = &mut position;
            if clock.instant() >= progress_due {
                progress_due = clock.instant() + PROGRESS_INTERVAL;
                if follower.frontier() > *complete {
                    *complete = follower.frontier();
                    self.progress(master, *complete).await?;
                }
            }
            let route = route.as_ref().filter(|route| route.covers(follower.frontier()));
            tokio::select! {
                changed = follower.changed(), if route.is_none() => changed.map_err(|error| match error {
                    Error::Invalid(_) => self.dropped(),
                    error => error.into(),
                })?,
                Some(()) = OptionFuture::from(route.map(Route::woken)) => {}
                Some(()) = OptionFuture::from(master.taken_over.map(CancellationToken::cancelled)) => {}
                () = clock.sleep_until(progress_due) => {}
                _ = catalog_changes.changed() => {}
            }
        }
    }

    /// Tells the client of a timestamp that may have no record. It can resume from there at a later leader.
    async fn progress(&self, master: ServingMaster<'_>, at: Timestamp) -> Result<(), Stop> {
        master.timeline.confirm(at).await?;
        self.complete(at).await
    }

    /// Prepares a new follower, and returns its route if it has a filter by key.
    async fn route(
        &self,
        master: ServingMaster<'_>,
        position: &Position,
    ) -> Result<Option<Route>, Stop> {
        position.follower.mark_subscriber();
        if self.is_exact() {
            position.follower.keep_apart();
        }
        let filter = self.subscription.options.filter.as_ref();
        Ok(master.routers.route(master.timeline, &self.relation, filter, &self.context).await?)
    }

    /// Returns the value of the second column for the changes at a timestamp.
    fn time(&self, position: &Position, at: Timestamp) -> u64 {
        if self.subscription.options.has_checkpoints { position.checkpoint } else { at.0 }
    }

    /// Takes and sends all new changes. Their files are deleted once nobody has them.
    async fn send_new(&self, position: &mut Position, route: Option<&Route>) -> Result<(), Stop> {
        let changes = position.follower.take(Timestamp::MAX).map_err(|_| self.dropped())?;
        let mut changes = changes.ok_or_else(|| self.lagged())?;
        if let Some(route) = route {
            changes = route.narrow(changes).await;
        }
        let backlog = changes.iter().skip(1).flat_map(|change| &change.parts);
        if backlog.map(Part::bytes).sum::<u64>() > BACKLOG_BYTES_MAX {
            return Err(self.lagged());
        }
        let Some(last) = changes.last() else { return Ok(()) };
        // The timeline does not know the checkpoints of a view that release 0.2 has built.
        let known = position.follower.checkpoint().unwrap_or_default();
        position.checkpoint = known.max(position.checkpoint + u64::from(!self.is_exact()));
        if !self.is_exact() {
            let parts = changes.iter().flat_map(|change| change.parts.iter().cloned()).collect();
            return self.send_step(position, last.at, parts).await;
        }
        for change in &changes {
            let Self { relation, shape, context, .. } = self;
            let steps = steps_of(change, position.complete, relation, &shape.read, context);
            for (at, parts) in steps.await? {
                self.send_step(position, at, parts).await?;
            }
        }
        Ok(())
    }

    async fn send_step(
        &self,
        position: &mut Position,
        at: Timestamp,
        parts: Vec<Part>,
    ) -> Result<(), Stop> {
        if self.send_changes(self.time(position, at), parts).await? {
            position.complete = position.complete.max(at);
            self.complete(position.complete).await?;
        }
        Ok(())
    }

    /// Returns the relation that has replaced the followed one, if any. Fails if that has been dropped.
    async fn successor(&self, master: ServingMaster<'_>) -> Result<Option<Arc<Definition>>, Stop> {
        let (url, snapshot) = (self.relation.url(), master.catalog.snapshot().await?);
        if let Some(table) = self.listed(&snapshot.catalog) {
            let is_same = std::ptr::eq(table, &raw const *self.subscription.view);
            return if is_same {
                Ok(None)
            } else {
                self.check_columns(&table.physical_schema()).map(|()| None)
            };
        }
        if master.taken_over.is_some() {
            // The leader continues or ends the subscription.
            return Ok(None);
        }
        let tables = self.candidates(&snapshot.catalog);
        let successors: Vec<_> =
            tables.filter(|it| it.predecessor().is_some_and(|it| it == url)).collect();
        for successor in successors {
            master
                .timeline
                .succeed(url, successor.options.get("path").map_or("", String::as_str))
                .await?;
        }
        master
            .timeline
            .current(url)
            .filter(|it| it.url() != url)
            .map(Some)
            .ok_or_else(|| self.dropped())
    }

    /// Sends the difference between the last rows of the followed relation and those of its successor, and
    /// follows that from then on. The subscription keeps its columns.
    async fn cross_over(
        &mut self,
        master: ServingMaster<'_>,
        successor: &Arc<Definition>,
        position: &mut Position,
    ) -> Result<Option<Route>, Stop> {
        let timeline = master.timeline;
        let before = timeline.latest(self.relation.url())?;
        timeline.await_switch(successor).await?;
        let switch = self.switch_in_history(timeline, successor).await?;
        let (at, after, follower) = if let Some(switch) = switch {
            switch
        } else {
            timeline
                .read(std::slice::from_ref(successor), position.complete, SUCCESSOR_TIMEOUT)
                .await?;
            timeline.prepare_subscription(successor).await;
            let (rows, follower) = timeline.follow(successor, true).await?;
            (follower.frontier().max(position.complete), rows, follower)
        };
        let version = Arc::clone(&after.relation);
        self.move_to(&version, timeline)?;
        // The subscriber may see only a part of the key, by which the later changes are paired.
        let keyed =
            std::mem::replace(&mut self.shape, Shape::new(&self.subscription, &version, false));
        *position = Position::new(follower, at, position.checkpoint + 1);
        let route = self.route(master, position).await?;
        let changes =
            net_of_replacement(Vec::new(), [before, after], &self.shape.read, &self.context);
        self.send_net(self.time(position, at), changes).await?;
        self.shape = keyed;
        self.progress(master, at).await.map(|()| route)
    }

    /// Returns the timestamp of the next switch, the rows then, and the follower of the later changes, if the
    /// subscriber needs each change and the history has them.
    async fn switch_in_history(
        &self,
        timeline: &Arc<Timeline>,
        newest: &Definition,
    ) -> Result<Option<(Timestamp, Snapshot, Follower)>, Error> {
        let switch = timeline.switch_after(newest, self.relation.url()).filter(|_| self.is_exact());
        let Some(at) = switch else { return Ok(None) };
        let read = async {
            let (_, follower) = timeline.follow_after(newest, at).await?;
            Ok((at, timeline.rows_at(newest, at).await?.0, follower))
        };
        match read.await {
            // The switch has expired meanwhile.
            Err(Error::Invalid(_)) => Ok(None),
            read => read.map(Some),
        }
    }

    /// Returns the tables of a catalog, or their errors if the subscriber follows those of a view.
    fn candidates<'a>(
        &self,
        catalog: &'a Catalog,
    ) -> impl Iterator<Item = &'a Arc<TableDefinition>> + use<'a> {
        let follows_errors = self.subscription.view.errors_of().is_some();
        catalog.tables().filter_map(move |table| {
            if follows_errors {
                catalog.exact_table(&view_errors::name_for(&table.name))
            } else {
                Some(table)
            }
        })
    }

    /// Returns the table or view that the catalog serves from the followed relation.
    fn listed<'a>(&self, catalog: &'a Catalog) -> Option<&'a TableDefinition> {
        let serves = |table: &&Arc<TableDefinition>| {
            table.options.get("path").is_some_and(|path| path == self.relation.url())
                && table.is_materialized_view() == self.subscription.view.is_materialized_view()
        };
        // It may have been renamed.
        let named = catalog.exact_table(&self.subscription.view.name).filter(serves);
        named.or_else(|| self.candidates(catalog).find(serves)).map(|table| &**table)
    }
}
