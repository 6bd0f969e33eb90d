//! Runs SWIM over the network: packets over UDP, and full state exchanges over gRPC.

pub(crate) mod codec;
mod encryption;
pub(crate) mod exchange;
mod pools;
mod resolver;
mod status;
pub(crate) mod thread;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::ids::unique_id;
use rainstorm_base::log_target::EVENTS;
use rainstorm_base::pool::Pool;
use rainstorm_base::sync::lock;
use rainstorm_base::time::{ClockRef, Instant};
use rainstorm_macros::boxed;
use rainstorm_net::dial::Caller;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_net::refusals::Refusals;
use rainstorm_proto::current::membership::membership_server::MembershipServer as CurrentServer;
use rainstorm_proto::membership::MemberStatus;
use rainstorm_proto::membership::membership_server::MembershipServer;
use tokio::net::UdpSocket;
use tokio::sync::{Notify, mpsc, watch};
use tonic::{Code, Status};
use uuid::Uuid;

use self::codec::{BadPacket, PACKET_BYTES_MAX};
use self::encryption::{Opener, Sealer};
use self::exchange::{ExchangeService, RETRY_INTERVAL, exchange};
use self::pools::Pools;
use self::resolver::Resolver;
use crate::member::{Event, Health, Member, Membership, Role};
use crate::release;
use crate::subscribers::Subscribers;
use crate::swim::{Claim, Config, Effect, Packet, Refusal, Swim, Update};

/// The pause after a socket error.
const SOCKET_PAUSE: Duration = Duration::from_millis(100);

/// The [`Membership`] of a running node, which drives [`Swim`] with a socket and a clock.
#[derive(Debug)]
pub struct Gossip {
    cluster_id: Uuid,
    caller: Caller,
    clock: ClockRef,
    socket: UdpSocket,
    state: Mutex<State>,
    pools: Pools,
    /// Wakes the run loop, because the next timeout may have moved.
    changed: Notify,
    /// The reason why the node must stop, once there is one.
    refused: watch::Sender<Option<String>>,
    /// Logs the peers that this node rejects.
    refusals: Refusals,
}

#[derive(Debug)]
struct State {
    swim: Swim,
    subscribers: Subscribers,
    resolver: Resolver,
    /// Encrypts and decrypts packets, if the cluster has a key.
    sealing: Option<(Sealer, Opener)>,
    garbage: u64,
    foreign: u64,
}

impl Gossip {
    /// Creates a node that knows no members. Call [`join`](Self::join) while [`run`](Self::run) is
    /// running.
    pub fn new(
        own: Member,
        cluster_id: Uuid,
        socket: UdpSocket,
        caller: Caller,
        clock: ClockRef,
    ) -> Self {
        let (seed, process) = unique_id().as_u64_pair();
        let sealing = caller.key().map(|key| {
            let sealer = Sealer::new(key.clone(), own.uuid, own.incarnation, process as u32);
            (sealer, Opener::new(key.clone()))
        });
        let state = State {
            swim: Swim::new(Config::default(), own, clock.instant(), seed),
            subscribers: Subscribers::default(),
            resolver: Resolver::default(),
            sealing,
            garbage: 0,
            foreign: 0,
        };
        Self {
            cluster_id,
            caller,
            refusals: Refusals::new(Arc::clone(&clock)),
            clock,
            socket,
            state: Mutex::new(state),
            pools: Pools::default(),
            changed: Notify::new(),
            refused: watch::Sender::new(None),
        }
    }

    /// Puts the node into a pool.
    #[doc(hidden)]
    #[must_use]
    pub fn in_pool(self, pool: Pool) -> Self {
        let own = Arc::clone(lock(&self.state).swim.own());
        self.pools.learn(own.uuid, own.incarnation, pool);
        self
    }

    pub(crate) fn cluster_id(&self) -> Uuid {
        self.cluster_id
    }

    /// Returns the node's name.
    pub(crate) fn name(&self) -> String {
        lock(&self.state).swim.own().id.as_str().to_owned()
    }

    /// Returns the node's release version.
    pub(crate) fn version(&self) -> &str {
        self.caller.version()
    }

    /// Returns the number of malformed or foreign packets received.
    pub fn dropped_packets(&self) -> u64 {
        let state = lock(&self.state);
        state.garbage + state.foreign
    }

    /// Returns the log of rejected peers.
    pub fn refusals(&self) -> &Refusals {
        &self.refusals
    }

    /// Returns the gRPC service for state exchanges.
    pub fn service(self: &Arc<Self>) -> MembershipServer<ExchangeService> {
        MembershipServer::new(ExchangeService(Arc::clone(self)))
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Like [`service`](Self::service), with the messages of this release.
    #[doc(hidden)]
    pub fn current_service(self: &Arc<Self>) -> CurrentServer<ExchangeService> {
        CurrentServer::new(ExchangeService(Arc::clone(self)))
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Joins the cluster through the node at `address`, retrying indefinitely. While that node does
    /// not answer, the seeds are tried too.
    ///
    /// # Errors
    /// The reason why that node rejects this one.
    #[boxed]
    pub async fn join(self: &Arc<Self>, address: &str, seeds: &[String]) -> Result<(), String> {
        let mut warned = false;
        loop {
            match self.exchange_all(address).await {
                Ok(()) => return Ok(()),
                Err(status) if status.code() == Code::FailedPrecondition => {
                    return Err(status.message().to_owned());
                }
                Err(status) if !warned => {
                    let error = status.message();
                    tracing::warn!(peer = address, error, "cannot join the cluster yet; retrying");
                    warned = true;
                }
                Err(_) => {}
            }
            for seed in seeds.iter().filter(|seed| *seed != address) {
                if self.exchange_all(seed).await.is_ok() {
                    return Ok(());
                }
            }
            self.clock.sleep(RETRY_INTERVAL).await;
        }
    }

    /// Exchanges the full state with the node at `address`.
    ///
    /// # Errors
    /// `FAILED_PRECONDITION` if it rejects this node. Other errors may be transient.
    pub(crate) async fn exchange_all(self: &Arc<Self>, address: &str) -> Result<(), Status> {
        let known = lock(&self.state).swim.everything();
        let found =
            exchange(address, Some(self.cluster_id), known, &self.caller, &self.pools).await;
        let (_, updates) = found?;
        self.change(|swim, now, effects| swim.merge(now, updates, effects));
        Ok(())
    }

    /// Identifies the node at `address`, and exchanges state with it unless it is already a member.
    ///
    /// # Errors
    /// `FAILED_PRECONDITION` if it rejects this node. Other errors may be transient.
    #[boxed]
    pub async fn meet_seed(self: &Arc<Self>, address: &str) -> Result<Uuid, Status> {
        let (_, updates) =
            exchange(address, Some(self.cluster_id), Vec::new(), &self.caller, &self.pools).await?;
        // A reply begins with its sender.
        let node = updates.first().map(|update| update.node);
        let node = node.ok_or_else(|| Status::unavailable("the node does not identify itself"))?;
        if self.members().iter().all(|(member, _)| member.uuid != node) {
            self.exchange_all(address).await?;
        }
        Ok(node)
    }

    /// Asks this node to stop. [`refused`](Self::refused) returns the reason.
    pub fn refuse(&self, reason: String) {
        self.refused.send_replace(Some(reason));
    }

    /// Receives packets and handles timeouts until the future is dropped.
    #[boxed]
    pub async fn run(self: Arc<Self>) {
        let mut datagram = [0; PACKET_BYTES_MAX + 1];
        loop {
            let due = lock(&self.state).swim.next_timeout();
            tokio::select! {
                received = self.socket.recv_from(&mut datagram) => match received {
                    Ok((length, source)) => self.take(&datagram[..length], source),
                    Err(error) => {
                        tracing::warn!(error = %error, "cannot receive gossip packets");
                        self.clock.sleep(SOCKET_PAUSE).await;
                    }
                },
                () = self.clock.sleep_until(due) => {
                    self.change(Swim::handle_timeout);
                }
                () = self.changed.notified() => {}
            }
        }
    }

    /// Advertises the term in which this node is the Raft leader, or 0 if it no longer is.
    pub fn leads(self: &Arc<Self>, leading_term: u64) {
        self.change(|swim, now, _| {
            let own = Member { leading_term, ..(**swim.own()).clone() };
            swim.tell_of_self(now, own);
        });
    }

    /// Announces that this node is leaving.
    pub fn leave(self: &Arc<Self>) {
        self.change(Swim::leave);
    }

    /// Waits until the node must stop, and returns the reason.
    pub async fn refused(&self) -> String {
        let mut refused = self.refused.subscribe();
        match refused.wait_for(Option::is_some).await.map(|reason| reason.clone()) {
            Ok(Some(reason)) => reason,
            // The sender is in `self`.
            _ => std::future::pending().await,
        }
    }

    /// Returns whether `member` is already an active member, with the same description.
    pub(crate) fn has(&self, member: &Member) -> bool {
        let state = lock(&self.state);
        let known = state.swim.others().find(|known| known.member.uuid == member.uuid);
        known.is_some_and(|known| known.claim <= Claim::Suspect && **known.member == *member)
    }

    /// Merges another node's state and returns this node's.
    pub(crate) fn exchanged(
        self: &Arc<Self>,
        known: Vec<Arc<Update>>,
    ) -> Result<Vec<Arc<Update>>, Refusal> {
        self.change(|swim, now, effects| {
            // The first update describes the sender.
            if let Some(member) = known.first().and_then(|update| update.member.as_ref()) {
                swim.admit(now, member, effects)?;
            }
            if !known.is_empty() {
                swim.merge(now, known, effects);
            }
            Ok(swim.everything())
        })
    }

    fn take(self: &Arc<Self>, datagram: &[u8], source: SocketAddr) {
        let packet = lock(&self.state).read(self.cluster_id, datagram, &self.pools);
        match packet {
            Ok(packet) => {
                let source = source.to_string().into();
                self.change(|swim, now, effects| {
                    swim.handle_packet(now, &source, packet, effects);
                });
            }
            Err(bad) => {
                let mut state = lock(&self.state);
                let State { garbage, foreign, .. } = &mut *state;
                let count = if bad == BadPacket::Foreign { foreign } else { garbage };
                *count += 1;
                // Logged at each power of two, so that a flood does not fill the log.
                if count.is_power_of_two() {
                    let (garbage, foreign) = (state.garbage, state.foreign);
                    tracing::warn!(peer = %source, garbage, foreign, "dropped invalid packets");
                }
            }
        }
    }

    /// Calls the state machine and performs the resulting effects.
    fn change<T>(
        self: &Arc<Self>,
        change: impl FnOnce(&mut Swim, Instant, &mut Vec<Effect>) -> T,
    ) -> T {
        let mut effects = Vec::new();
        let mut state = lock(&self.state);
        let answer = change(&mut state.swim, self.clock.instant(), &mut effects);
        let mut packets = Vec::new();
        for effect in effects {
            match effect {
                Effect::Send(address, packet) => {
                    let (socket, unknown) = state.resolver.find(self.clock.instant(), &address);
                    if unknown {
                        rainstorm_base::spawn(Arc::clone(self).look_up(address));
                    }
                    let packet =
                        socket.map(|to| (to, state.write(self.cluster_id, &packet, &self.pools)));
                    packets.extend(packet);
                }
                Effect::Exchange(address) => {
                    drop(rainstorm_base::spawn(Arc::clone(self).meet(address)));
                }
                Effect::Tell(event) => {
                    log_event(&event, state.swim.own().roles.contains(&Role::Master));
                    state.subscribers.tell(&event);
                }
                Effect::KeepOut(member) => {
                    let Member { id, address, version, .. } = &*member;
                    let own = &state.swim.own().version;
                    if let Err(why) = release::check(version, own) {
                        let reason = format!(
                            "it is of version {version}, this node of version {own}; {why}"
                        );
                        self.refusals.record(id.as_str(), address, &reason);
                    }
                }
                Effect::Stop(reason) => {
                    self.refused.send_replace(Some(reason));
                }
            }
        }
        drop(state);
        for (to, packet) in packets {
            // The protocol tolerates lost packets, so a full send buffer is ignored.
            let _ = self.socket.try_send_to(&packet, to);
        }
        self.changed.notify_one();
        answer
    }

    /// Resolves a host name.
    async fn look_up(self: Arc<Self>, address: Arc<str>) {
        match tokio::net::lookup_host(&*address).await.map(|mut found| found.next()) {
            Ok(Some(socket)) => lock(&self.state).resolver.found(&address, socket),
            Ok(None) => {
                tracing::warn!(peer = &*address, "the host name of a node resolves to no address");
            }
            Err(error) => {
                tracing::warn!(peer = &*address, error = %error, "cannot resolve a host name");
            }
        }
    }

    /// Exchanges state with the node at `address`. A later exchange makes up for a failure.
    async fn meet(self: Arc<Self>, address: Arc<str>) {
        if let Err(status) = self.exchange_all(&address).await {
            tracing::debug!(
                peer = &*address,
                error = status.message(),
                "membership exchange failed"
            );
        }
    }
}

/// Logs a membership event. Every node sees it, so only masters log it above debug level.
fn log_event(event: &Event, is_master: bool) {
    let (peer, message) = match event {
        Event::Joined(member) => (&member.id, "node joined"),
        Event::Left(id) => (id, "node left"),
        Event::Unreachable(id) => (id, "node does not answer"),
        Event::Reachable(id) => (id, "node answers again"),
        Event::Dead(id) => (id, "node is dead"),
    };
    match event {
        _ if !is_master => tracing::debug!(target: EVENTS, %peer, "{message}"),
        Event::Unreachable(_) | Event::Dead(_) => {
            tracing::warn!(target: EVENTS, %peer, "{message}");
        }
        _ => tracing::info!(target: EVENTS, %peer, "{message}"),
    }
}

impl State {
    /// Encodes a packet, and encrypts it if the cluster has a key.
    fn write(&mut self, cluster_id: Uuid, packet: &Packet, pools: &Pools) -> Vec<u8> {
        let open = codec::encode(cluster_id, packet, pools);
        match &mut self.sealing {
            Some((sealer, _)) => sealer.seal(&open),
            None => open,
        }
    }

    fn read(
        &mut self,
        cluster_id: Uuid,
        datagram: &[u8],
        pools: &Pools,
    ) -> Result<Packet, BadPacket> {
        let Some((_, opener)) = &mut self.sealing else {
            return codec::decode(cluster_id, datagram, pools);
        };
        let (sender, open) = opener.open(datagram).ok_or(BadPacket::Foreign)?;
        let packet = codec::decode(cluster_id, &open, pools)?;
        if packet.from == sender { Ok(packet) } else { Err(BadPacket::Malformed) }
    }

    fn members(&self) -> Vec<(Member, Health)> {
        let own = ((**self.swim.own()).clone(), Health::Alive);
        let others = self.swim.others().filter_map(|known| {
            let health = match known.claim {
                Claim::Alive => Health::Alive,
                Claim::Suspect => Health::Unreachable,
                Claim::Dead | Claim::Left => return None,
            };
            Some(((**known.member).clone(), health))
        });
        let mut members: Vec<_> = std::iter::once(own).chain(others).collect();
        members.sort_by(|(one, _), (other, _)| one.id.cmp(&other.id));
        members
    }
}

impl Membership for Gossip {
    fn members(&self) -> Vec<(Member, Health)> {
        lock(&self.state).members()
    }

    fn pool_of(&self, node: Uuid, boot: u64) -> Pool {
        self.pools.of(node, boot)
    }

    fn leader(&self) -> Option<Arc<str>> {
        let state = lock(&self.state);
        let others = state.swim.others().filter(|known| known.claim <= Claim::Suspect);
        let all = others.map(|known| known.member).chain([state.swim.own()]);
        let leading = all.filter(|member| member.leading_term > 0);
        leading.max_by_key(|member| member.leading_term).map(|member| Arc::clone(&member.address))
    }

    fn list(&self) -> Vec<MemberStatus> {
        let state = lock(&self.state);
        let (now, now_ms) = (self.clock.instant(), self.clock.now_ms());
        status::members(&state.swim, now, now_ms)
    }

    fn subscribe(&self) -> (Vec<(Member, Health)>, mpsc::UnboundedReceiver<Event>) {
        let mut state = lock(&self.state);
        (state.members(), state.subscribers.add())
    }
}
