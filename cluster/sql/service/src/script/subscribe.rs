//! Runs SUBSCRIBE as a listed query.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use rainstorm_core::Error;
use rainstorm_core::time::Zone;
use rainstorm_planner::steps::{Subscription, SubscriptionOptions};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_timeline::{Access, Timestamp};

use super::reading::Reader;
use super::replicas::report_floor;
use super::{ScriptRun, Scripts};
use crate::events::{Events, Stop, send};
use crate::own_thread::on_new_thread;
use crate::subscription::{Position, ServingMaster, Subscriber};
use crate::upgrade;

impl ScriptRun {
    /// Serves a subscription on a thread of its own, because it decodes files.
    pub(super) async fn subscribe(
        &self,
        subscription: Subscription,
        timeout: Option<Duration>,
        zone: Zone,
        events: &Events,
    ) -> Result<(), Stop> {
        let statements = &self.scripts.statements;
        let _permit = statements.subscriptions.admit(self.session.user.as_ref())?;
        let relation = subscription.view.managed();
        let relation = relation.ok_or_else(|| Error::Internal("a view has no rows".to_owned()))?;
        let context = self.scripts.node.connectors.clone();
        let turns = (
            Arc::clone(&self.scripts.turns),
            self.session.user.as_ref().map(|user| user.identity.clone()),
        );
        let subscriber =
            Subscriber::new(subscription, relation, zone, context, events.clone(), turns);
        let (scripts, reader) = (Arc::clone(&self.scripts), self.session.reader());
        let served = self.served_by_replica.clone();
        let work = on_new_thread(async move {
            Ok(Box::pin(scripts.serve(subscriber, &reader, served.as_deref())).await)
        });
        let work = statements.with_timeout(timeout, Box::pin(async { work.await? }));
        let rows_out = AtomicU64::new(0);
        let listing = self.listing(&rows_out);
        statements.supervise(listing, events, work).await
    }
}

impl Scripts {
    /// Waits until the view has the session's writes, and then follows it. The client's own master sends the
    /// relation whose URL is `served_by_replica`.
    async fn serve(
        &self,
        mut subscriber: Subscriber,
        reader: &Reader,
        served_by_replica: Option<&str>,
    ) -> Result<(), Stop> {
        let (timeline, catalog) = (self.runner.timeline().open().await?, &self.planner.catalog);
        let SubscriptionOptions { has_checkpoints, has_snapshot, as_of: wanted, .. } =
            subscriber.subscription.options;
        let (relations, mut reader) = ([Arc::clone(&subscriber.relation)], reader.clone());
        if !subscriber.subscription.view.is_materialized_view() {
            timeline.record(&subscriber.relation).await?;
        }
        self.relations.warn_of_lead(&timeline, wanted, &subscriber.events).await?;
        let as_of = match wanted {
            Some(at) => Some(self.relations.reached(&timeline, at).await?),
            None => None,
        };
        reader.settings.min_timestamp =
            reader.settings.min_timestamp.max(as_of.unwrap_or_default());
        let mut read = self.relations.read(&timeline, &relations, &reader, false).await?;
        if let Some(warning) = read.warning.take() {
            send(&subscriber.events, Event::Warning(warning)).await?;
        }
        // The view may have been rebuilt meanwhile.
        let served = read.snapshots.into_values().next().map(|served| served.relation);
        if let Some(served) = served.filter(|it| it.url() != subscriber.relation.url()) {
            subscriber.move_to(&served, &timeline)?;
        }
        let (relation, routers) = (Arc::clone(&subscriber.relation), &self.routers);
        let master = ServingMaster { timeline: &timeline, catalog, routers, taken_over: None };
        if let Some((origin, at)) = subscriber.subscription.options.origin.as_ref().zip(wanted) {
            timeline.check_position(&relation, origin, at).map_err(cannot_resume)?;
        }
        subscriber.origin = timeline.origin(&relation)?;
        timeline.await_switch(&relation).await?;
        if let Some(at) = as_of {
            return Box::pin(resume(subscriber, master, at)).await;
        }
        timeline.prepare_subscription(&relation).await;
        // The job of a view that release 0.2 has built commits under this lock. The timeline computes
        // the changes of such a commit only if somebody followed the view when it began.
        let locks = timeline.lock(&[(Arc::clone(&relation), Access::Read)]).await?;
        let (snapshot, follower) = timeline.follow(&relation, true).await?;
        let is_on_timeline = !has_checkpoints || follower.checkpoint().is_some();
        let checkpoint = match follower.checkpoint() {
            None if has_checkpoints => {
                let files = &subscriber.subscription.files;
                upgrade::views::last_checkpoint(files, &subscriber.context).await?
            }
            number => number.unwrap_or_default(),
        };
        drop(locks);
        reader.floor.raise(snapshot.changed);
        let at = follower.frontier();
        let position = Position::new(follower, at, checkpoint);
        if served_by_replica == Some(relation.url()) && is_on_timeline {
            drop(snapshot);
            report_floor(&reader.floor, &subscriber.events).await?;
            return Box::pin(subscriber.stand_by(master, position)).await;
        }
        subscriber.follow(master, has_snapshot.then_some(snapshot), position).await
    }
}

/// Sends a subscriber the changes after a timestamp, and first the rows at it if it wants them.
async fn resume(
    mut subscriber: Subscriber,
    master: ServingMaster<'_>,
    at: Timestamp,
) -> Result<(), Stop> {
    let timeline = master.timeline;
    let relation = Arc::clone(&subscriber.relation);
    let (version, follower) = timeline.follow_after(&relation, at).await.map_err(cannot_resume)?;
    if version.url() != relation.url() {
        subscriber.move_to(&version, timeline).map_err(Stop::requiring_snapshot)?;
    }
    let rows = if subscriber.subscription.options.has_snapshot {
        Some(timeline.rows_at(&relation, at).await.map_err(cannot_resume)?.0)
    } else {
        None
    };
    timeline.prepare_subscription(&relation).await;
    let checkpoint = follower.checkpoint().unwrap_or_default();
    subscriber.follow(master, rows, Position::new(follower, at, checkpoint)).await
}

/// Converts an error in reading from a position. The timeline refuses a position as `Invalid`.
fn cannot_resume(error: Error) -> Stop {
    match error {
        Error::Invalid(_) => Stop::from(error).requiring_snapshot(),
        error => error.into(),
    }
}
