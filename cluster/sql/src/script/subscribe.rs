//! Runs SUBSCRIBE as a listed query.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use rainstorm_engine::time::Zone;
use rainstorm_jobs::JobState;
use rainstorm_planner::script::Subscription;

use super::ScriptRun;
use crate::events::{Events, Stop};
use crate::own_thread::on_own_thread;
use crate::statements::{LISTING_DELAY, Listing};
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
        let _permit = statements.queries.admit()?;
        let context = self.scripts.node.connectors.clone();
        let indexes = Arc::clone(&self.scripts.indexes);
        let subscriber = Subscriber { subscription, context, indexes, events: events.clone() };
        let planner = Arc::clone(&self.scripts.planner);
        let work = on_own_thread(async move { Ok(subscriber.run(&planner.catalog, zone).await) });
        let work = statements.with_timeout(timeout, Box::pin(async { work.await? }));
        let (name, rows_out) = (self.named.then_some(self.name.as_str()), &AtomicU64::new(0));
        let listing = Listing { name, state: JobState::Running, delay: LISTING_DELAY, rows_out };
        statements.supervise(listing, events, work).await
    }
}
