//! Runs Chord over gRPC, to find the owners of a key when the local layout is stale.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::ClockRef;
use rainstorm_membership::{Health, Member, MembershipRef};
use rainstorm_proto::chunks::chunks_client::ChunksClient;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};
use uuid::Uuid;

use super::wire::{host_to_wire, message_to_wire};
use crate::error::{FsError, Result};
use crate::peers::Peers;
use crate::ring::chord::{Chord, Config, Effect, Host, Lookup, Message};
use crate::ring::keys::Key;
use crate::ring::placement::points_by;

/// How often the membership is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of a Chord message.
const RPC_TIMEOUT: Duration = Duration::from_millis(500);

/// Drives a node's [`Chord`] state machine.
pub(crate) struct Router {
    own: Host,
    members: MembershipRef,
    peers: Arc<Peers>,
    clock: ClockRef,
    runtime: Handle,
    chord: Mutex<Chord>,
    /// The callers waiting for lookups, by search number.
    searches: Mutex<BTreeMap<u64, oneshot::Sender<Lookup>>>,
    /// Wakes the run loop, because the next timeout may have moved.
    wakeup: Notify,
}

impl Router {
    /// Starts a ring of one node, which merges with the members' ring once there are any.
    pub(crate) fn new(
        own: Uuid,
        members: MembershipRef,
        peers: Arc<Peers>,
        clock: ClockRef,
    ) -> Self {
        let seed = rainstorm_base::ids::unique_id().as_u64_pair().0;
        let member = members.members().into_iter().find(|(member, _)| member.uuid == own);
        let points = member.map_or(points_by(1), |(member, _)| host(member).points);
        // Other nodes get its address from the membership.
        let own = Host { uuid: own, address: "".into(), points };
        let chord = Chord::new(Config::default(), own.clone(), Vec::new(), clock.instant(), seed);
        let (searches, wakeup) = (Mutex::default(), Notify::new());
        Self {
            own,
            members,
            peers,
            clock,
            runtime: Handle::current(),
            chord: Mutex::new(chord),
            searches,
            wakeup,
        }
    }

    /// Maintains the routing table until the future is dropped.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut members = Vec::new();
        loop {
            let alive =
                self.members.members().into_iter().filter(|(_, health)| *health == Health::Alive);
            let alive: Vec<Host> = alive.map(|(member, _)| host(member)).collect();
            let now = self.clock.instant();
            let mut effects = Vec::new();
            let due = {
                let mut chord = self.locked();
                if alive != members {
                    chord.set_members(now, alive.clone());
                    members = alive;
                }
                chord.handle_timeout(now, &mut effects);
                chord.next_timeout()
            };
            self.perform(effects);
            tokio::select! {
                () = self.clock.sleep_until(due.min(now + POLL_INTERVAL)) => {}
                () = self.wakeup.notified() => {}
            }
        }
    }

    /// Handles a Chord message from another node.
    pub(crate) fn handle_message(&self, from: &Host, message: Message) {
        let mut effects = Vec::new();
        self.locked().handle_message(self.clock.instant(), from, message, &mut effects);
        self.perform(effects);
    }

    /// Finds the successors of a key by an iterative lookup.
    ///
    /// # Errors
    /// `Failed` if the node stops meanwhile.
    pub(crate) async fn find(&self, key: Key) -> Result<Lookup> {
        let (reply, found) = oneshot::channel();
        let mut effects = Vec::new();
        {
            let mut chord = self.locked();
            let search = chord.find(self.clock.instant(), key, &mut effects);
            lock(&self.searches).insert(search, reply);
        }
        self.perform(effects);
        // The lookup has added a timeout.
        self.wakeup.notify_one();
        found.await.map_err(|_| FsError::Failed { reason: "the node is shutting down".to_owned() })
    }

    /// Leaves the ring. Neighbours that miss the message notice by timeout.
    pub(crate) fn leave(&self) {
        let mut effects = Vec::new();
        self.locked().leave(&mut effects);
        self.perform(effects);
    }

    fn perform(&self, effects: Vec<Effect>) {
        for effect in effects {
            let (to, message) = match effect {
                Effect::Send(to, message) => (to, message),
                Effect::Found(search, lookup) => {
                    let mut searches = lock(&self.searches);
                    // The caller may have gone away.
                    let _ = searches.remove(&search).map(|reply| reply.send(lookup));
                    continue;
                }
            };
            let Ok(channel) = self.peers.channel(to.uuid) else { continue };
            let mut client = ChunksClient::new(channel);
            let message = message_to_wire(host_to_wire(&self.own), message);
            let mut request = tonic::Request::new(message);
            request.set_timeout(RPC_TIMEOUT);
            // Messages may get lost.
            rainstorm_base::spawn_on(
                &self.runtime,
                async move { client.tell(request).await.map(drop) },
            );
        }
    }

    fn locked(&self) -> MutexGuard<'_, Chord> {
        // A state that a panic left is repaired by the protocol, as after a crash.
        lock(&self.chord)
    }
}

/// A node of weight 0 owns no chunks, but still takes part in routing.
fn host(Member { uuid, address, weight, .. }: Member) -> Host {
    Host { uuid, address, points: points_by(weight.max(1)) }
}

impl fmt::Debug for Router {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Router").field("own", &self.own.uuid).finish_non_exhaustive()
    }
}
