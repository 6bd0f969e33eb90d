//! Runs SUBSCRIBE as a listed query.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use rainstorm_engine::time::Zone;
use rainstorm_planner::script::Subscription;

use super::ScriptRun;
use crate::events::{Events, Stop};
use crate::own_thread::on_new_thread;
use crate::subscription::Subscriber;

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
        let context = self.scripts.node.connectors.clone();
        let indexes = Arc::clone(&self.scripts.indexes);
        let subscriber = Subscriber { subscription, context, indexes, events: events.clone() };
        let planner = Arc::clone(&self.scripts.planner);
        let work = on_new_thread(async move { Ok(subscriber.run(&planner.catalog, zone).await) });
        let work = statements.with_timeout(timeout, Box::pin(async { work.await? }));
        let rows_out = AtomicU64::new(0);
        let listing = self.listing(&rows_out);
        statements.supervise(listing, events, work).await
    }
}
