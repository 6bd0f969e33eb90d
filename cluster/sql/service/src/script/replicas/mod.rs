//! The leader's side of the replicas on other masters.
//!
//! - `feed`: sends one replica its updates
//! - `leases`: lets a statement wait until no replica serves an older state

mod feed;
mod leases;

use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_timeline::Timestamp;

pub(crate) use self::leases::{LEASE, Leases};
use super::Scripts;
use crate::events::{Events, Stop, send};
use crate::session::floors::Floor;

/// The variable in which a session on another master sends its floor. The leader replies with the new one.
pub(crate) const FLOOR_VARIABLE: &str = "floor of the client";
/// The variable with the URL of a relation whose rows and changes a subscriber's master sends itself.
pub(crate) const SERVED_VARIABLE: &str = "relation that the replica serves";

impl Scripts {
    /// Raises the floor of a request's session to what it has read from a replica. Returns that floor if the
    /// session wants to know it afterwards.
    pub(super) fn adopt_floor(&self, request: &mut ExecuteRequest) -> Option<Floor> {
        let given = Timestamp(request.variables.remove(FLOOR_VARIABLE)?.parse().ok()?);
        let floor = self.sessions.floors.of(request);
        // A later timestamp is from another leader, whose reads precede the opening of this timeline.
        if let Some(timeline) = self.runner.timeline().if_open() {
            floor.raise(given.min(timeline.now()));
        }
        Some(floor)
    }

    /// Waits until every replica has all that the leader has now, or has lost its lease.
    pub(super) async fn await_replicas(&self) {
        if let Some(timeline) = self.runner.timeline().if_open() {
            self.leases.await_all(&timeline, &self.node).await;
        }
    }
}

/// Tells a session on another master its floor. Outside a result, that is the meaning of this event.
pub(super) async fn report_floor(floor: &Floor, events: &Events) -> Result<(), Stop> {
    send(events, Event::Complete(floor.get().0)).await
}
