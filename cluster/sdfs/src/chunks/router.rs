//! Chord on a node: it keeps its place on the ring, and finds the owners of keys that it does not know.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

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

/// Time between two looks at who is in the cluster.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node may take to answer.
const RPC_TIMEOUT: Duration = Duration::from_millis(500);

/// A node's place on the ring.
pub(crate) struct Router {
    own: Host,
    members: MembershipRef,
    peers: Arc<Peers>,
    clock: ClockRef,
    runtime: Handle,
    chord: Mutex<Chord>,
    /// Who waits for what is found.
    searches: Mutex<BTreeMap<u64, oneshot::Sender<Lookup>>>,
    /// Rung where something may be due sooner.
    wakeup: Notify,
}

impl Router {
    /// Begins a ring, which becomes one with that of the members as soon as there are others.
    pub(crate) fn new(
        own: Uuid,
        members: MembershipRef,
        peers: Arc<Peers>,
        clock: ClockRef,
    ) -> Self {
        let seed = rainstorm_base::ids::unique_id().as_u64_pair().0;
        let member = members.members().into_iter().find(|(member, _)| member.uuid == own);
        let points = member.map_or(points_by(1), |(member, _)| host(member).points);
        // Others know its address by the membership.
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

    /// Keeps the place for as long as this runs.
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

    /// Takes what another node says.
    pub(crate) fn handle_message(&self, from: &Host, message: Message) {
        let mut effects = Vec::new();
        self.locked().handle_message(self.clock.instant(), from, message, &mut effects);
        self.perform(effects);
    }

    /// Finds the nodes that come after a key, by asking one after the other.
    ///
    /// # Errors
    /// `Failed` where the node stops meanwhile.
    pub(crate) async fn find(&self, key: Key) -> Result<Lookup> {
        let (reply, found) = oneshot::channel();
        let mut effects = Vec::new();
        {
            let mut chord = self.locked();
            let search = chord.find(self.clock.instant(), key, &mut effects);
            self.searches.lock().unwrap_or_else(PoisonError::into_inner).insert(search, reply);
        }
        self.perform(effects);
        // It may have to go on soon, where nobody answers.
        self.wakeup.notify_one();
        found.await.map_err(|_| FsError::Failed { reason: "the node stops".to_owned() })
    }

    /// Leaves the ring. Whoever does not hear of it finds out.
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
                    let mut searches = self.searches.lock().unwrap_or_else(PoisonError::into_inner);
                    // Whoever asked may have gone.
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
            self.runtime.spawn(async move { client.tell(request).await.map(drop) });
        }
    }

    fn locked(&self) -> MutexGuard<'_, Chord> {
        // A state that a panic left is repaired by the protocol, as after a crash.
        self.chord.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A node without weight owns nothing, and helps to find the way all the same.
fn host(Member { uuid, address, weight, .. }: Member) -> Host {
    Host { uuid, address, points: points_by(weight.max(1)) }
}

impl fmt::Debug for Router {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Router").field("own", &self.own.uuid).finish_non_exhaustive()
    }
}
