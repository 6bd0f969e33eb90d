//! Runs SUBSCRIBE as a listed query.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use rainstorm_engine::Error;
use rainstorm_engine::time::Zone;
use rainstorm_planner::script::Subscription;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_timeline::Access;

use super::reading::Reader;
use super::{ScriptRun, Scripts};
use crate::events::{Events, Stop, send};
use crate::own_thread::on_new_thread;
use crate::subscription::Subscriber;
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
        let _permit = statements.subscriptions.admit(self.user.as_ref())?;
        let relation = subscription.view.managed();
        let relation = relation.ok_or_else(|| Error::Internal("a view has no rows".to_owned()))?;
        let context = self.scripts.node.connectors.clone();
        let subscriber =
            Subscriber { subscription, relation, zone, context, events: events.clone() };
        let (scripts, reader) = (Arc::clone(&self.scripts), self.reader());
        let work =
            on_new_thread(async move { Ok(Box::pin(scripts.serve(subscriber, &reader)).await) });
        let work = statements.with_timeout(timeout, Box::pin(async { work.await? }));
        let rows_out = AtomicU64::new(0);
        let listing = self.listing(&rows_out);
        statements.supervise(listing, events, work).await
    }
}

impl Scripts {
    /// Waits until the view has the session's writes, and then follows it.
    async fn serve(&self, mut subscriber: Subscriber, reader: &Reader) -> Result<(), Stop> {
        let (opener, catalog) = (self.runner.timeline(), &self.planner.catalog);
        let Some(timeline) = opener.timeline().await? else {
            return upgrade::subscription::poll(&subscriber, catalog, opener).await;
        };
        let relations = [Arc::clone(&subscriber.relation)];
        let mut read = self.read(&timeline, &relations, reader, false).await?;
        if let Some(warning) = read.warning.take() {
            send(&subscriber.events, Event::Warning(warning)).await?;
        }
        // The view may have been rebuilt meanwhile.
        if let Some(served) = read.snapshots.into_values().next() {
            let columns =
                served.relation.schema.fields().iter().zip(subscriber.relation.schema.fields());
            if columns
                .take(subscriber.subscription.view.columns.len())
                .any(|(new, old)| new.name() != old.name())
            {
                return Err(subscriber.ended("it has been replaced"));
            }
            subscriber.relation = served.relation;
        }
        // The job of a view that release 0.2 has built commits under this lock. The timeline computes
        // the changes of such a commit only if somebody followed the view when it began.
        let locks = timeline.lock(&[(Arc::clone(&subscriber.relation), Access::Read)]).await?;
        let (snapshot, follower) = timeline.follow(&subscriber.relation, true).await?;
        let checkpoint = if let Some(number) = follower.checkpoint() {
            number
        } else {
            let files = &subscriber.subscription.files;
            upgrade::subscription::last_checkpoint(files, &subscriber.context).await?
        };
        drop(locks);
        reader.floor.raise(snapshot.changed);
        subscriber.follow(&timeline, (snapshot, follower), checkpoint, catalog).await
    }
}
