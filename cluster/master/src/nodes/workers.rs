//! The workers that the master can place tasks on, and its connections to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use rainstorm_base::pool::{Pool, PoolSlots};
use rainstorm_base::sync::lock;
use rainstorm_base::time::{ClockRef, Instant};
use rainstorm_jobs::{WorkerId, WorkerSlots};
use rainstorm_membership::{Health, Member, Membership, MembershipRef, Role};
use rainstorm_net::deadline::Connection;
use rainstorm_net::dial::{self, Caller};
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::current::worker::worker_client::WorkerClient as CurrentClient;
use rainstorm_proto::worker::notices_client::NoticesClient;
use rainstorm_proto::worker::outbox_client::OutboxClient;
use rainstorm_proto::worker::worker_client::WorkerClient;
use tokio::sync::watch;

use crate::context::Context;

/// The end of each worker's maintenance. Until then, failover is suspended and it gets no new
/// tasks.
pub(crate) type Maintained = BTreeMap<WorkerId, Instant>;

/// Tracks the workers and keeps one connection to each. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Workers {
    membership: MembershipRef,
    channels: Arc<Mutex<BTreeMap<String, Connection>>>,
    /// The incarnations of workers that are being drained, and get no new tasks.
    leaving: Arc<Mutex<BTreeSet<(WorkerId, u64)>>>,
    maintained: watch::Sender<Maintained>,
    caller: Caller,
    clock: ClockRef,
}

impl Workers {
    /// Lists the workers that a node knows of, without those that only the leader withholds.
    #[doc(hidden)]
    pub fn new(node: &Context) -> Self {
        Self {
            membership: Arc::clone(&node.members),
            caller: node.caller.clone(),
            clock: Arc::clone(&node.clock),
            channels: Arc::default(),
            leaving: Arc::default(),
            maintained: watch::Sender::default(),
        }
    }

    pub(crate) fn membership(&self) -> &dyn Membership {
        self.membership.as_ref()
    }

    /// Lists the workers that accept tasks. `used` has the number of slots in use on each.
    pub fn slots(&self, used: &BTreeMap<WorkerId, usize>) -> Vec<WorkerSlots> {
        self.alive().map(|member| slots_of(member, used)).collect()
    }

    /// Like [`slots`](Self::slots), for the workers of one pool.
    pub(crate) fn slots_in(
        &self,
        pool: &Pool,
        used: &BTreeMap<WorkerId, usize>,
    ) -> Vec<WorkerSlots> {
        self.in_pool(pool).into_iter().map(|member| slots_of(member, used)).collect()
    }

    /// Lists the workers of a pool that accept tasks.
    #[doc(hidden)]
    pub fn in_pool(&self, pool: &Pool) -> Vec<Member> {
        self.alive().filter(|member| self.pool_of(member) == *pool).collect()
    }

    /// Returns the slots of the workers that accept tasks, by pool.
    #[doc(hidden)]
    pub fn slots_by_pool(&self) -> PoolSlots {
        let mut slots = BTreeMap::new();
        for member in self.alive() {
            *slots.entry(self.pool_of(&member)).or_default() += member.slots.max(1);
        }
        PoolSlots(slots)
    }

    /// Returns whether another worker of the same pool accepts tasks.
    pub(crate) fn has_substitute(&self, worker: &WorkerId) -> bool {
        let own = self.membership.members().into_iter().find(|(member, _)| member.id == *worker);
        let pool = own.map_or_default(|(member, _)| self.pool_of(&member));
        self.in_pool(&pool).iter().any(|other| other.id != *worker)
    }

    fn pool_of(&self, member: &Member) -> Pool {
        self.membership.pool_of(member.uuid, member.incarnation)
    }

    /// Lists the workers that are not being drained.
    pub(crate) fn staying(&self) -> Vec<WorkerId> {
        let members = self.membership.members().into_iter().map(|(member, _)| member);
        let workers = members.filter(|member| member.roles.contains(&Role::Worker));
        workers.filter(|it| !self.is_leaving(&it.id, it.incarnation)).map(|it| it.id).collect()
    }

    /// Places no more tasks on the current incarnation of a worker.
    pub(crate) fn leaves(&self, worker: &WorkerId) {
        let members = self.membership.members().into_iter().map(|(member, _)| member);
        let of_worker = members.filter(|member| member.id.as_str() == worker.as_str());
        self.leave(of_worker.map(|member| (worker.clone(), member.incarnation)));
    }

    /// Places no more tasks on these incarnations of workers.
    pub(crate) fn leave(&self, starts: impl Iterator<Item = (WorkerId, u64)>) {
        lock(&self.leaving).extend(starts);
    }

    /// Returns whether this incarnation of a worker is being drained.
    pub(crate) fn is_leaving(&self, worker: &WorkerId, boot: u64) -> bool {
        let leaving = lock(&self.leaving);
        leaving.contains(&(worker.clone(), boot))
    }

    /// Suspends failover for a worker until `until`.
    pub(crate) fn maintain(&self, worker: WorkerId, until: Instant) {
        self.maintained.send_modify(|maintained| {
            maintained.insert(worker, until);
        });
    }

    /// Returns whether a worker is in maintenance.
    pub(crate) fn is_maintained(&self, worker: &WorkerId) -> bool {
        let now = self.clock.instant();
        self.maintained.borrow().get(worker).is_some_and(|until| *until > now)
    }

    /// Returns all maintenance windows, including expired ones.
    pub(crate) fn maintained(&self) -> Maintained {
        self.maintained.borrow().clone()
    }

    /// Subscribes to changes of the maintenance windows.
    pub(crate) fn watch_maintained(&self) -> watch::Receiver<Maintained> {
        self.maintained.subscribe()
    }

    /// Returns the total slots of the workers that accept tasks.
    pub fn total_slots(&self) -> usize {
        self.alive().map(|member| member.slots).sum()
    }

    /// Returns the address of each worker.
    pub(crate) fn addresses(&self) -> BTreeMap<WorkerId, String> {
        let members = self.membership.members().into_iter();
        members.map(|(member, _)| (member.id, member.address.to_string())).collect()
    }

    /// Returns a client of a worker, which connects when it is first used.
    ///
    /// # Errors
    /// A message if the worker is unknown or its address is malformed.
    pub fn client(&self, worker: &WorkerId) -> Result<WorkerClient<Connection>, String> {
        Ok(WorkerClient::new(self.connection(worker)?)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// Like [`client`](Self::client), with the messages of this release.
    pub(crate) fn current_client(
        &self,
        worker: &WorkerId,
    ) -> Result<CurrentClient<Connection>, String> {
        Ok(CurrentClient::new(self.connection(worker)?)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// Like [`client`](Self::client), for the service that receives notices.
    pub(crate) fn notices_client(
        &self,
        worker: &WorkerId,
    ) -> Result<NoticesClient<Connection>, String> {
        Ok(NoticesClient::new(self.connection(worker)?))
    }

    /// Like [`client`](Self::client), for the service that publishes outboxes.
    pub(crate) fn outbox_client(
        &self,
        worker: &WorkerId,
    ) -> Result<OutboxClient<Connection>, String> {
        Ok(OutboxClient::new(self.connection(worker)?))
    }

    /// Lists the workers that respond, or only those among a job's `own` if there are any.
    pub(crate) fn publishers(&self, own: &BTreeMap<WorkerId, usize>) -> Vec<WorkerId> {
        let members = self.membership.members().into_iter();
        let mut workers: Vec<_> = members
            .filter(|(it, health)| *health == Health::Alive && it.roles.contains(&Role::Worker))
            .map(|(member, _)| member.id)
            .collect();
        if workers.iter().any(|worker| own.contains_key(worker)) {
            workers.retain(|worker| own.contains_key(worker));
        }
        workers.sort();
        workers
    }

    fn connection(&self, worker: &WorkerId) -> Result<Connection, String> {
        let address = self.addresses().remove(worker);
        let address = address.ok_or_else(|| format!("worker {worker} is not in the cluster"))?;
        let mut channels = lock(&self.channels);
        if let Some(channel) = channels.get(&address) {
            return Ok(channel.clone());
        }
        let channel = dial::connection(&address, &self.caller)
            .map_err(|_| format!("worker {worker} has the invalid address '{address}'"))?;
        channels.insert(address, channel.clone());
        Ok(channel)
    }

    fn alive(&self) -> impl Iterator<Item = Member> + '_ {
        let members = self.membership.members().into_iter();
        members
            .filter(|(member, health)| {
                let is_withheld = self.is_leaving(&member.id, member.incarnation)
                    || self.is_maintained(&member.id);
                *health == Health::Alive && !is_withheld && member.roles.contains(&Role::Worker)
            })
            .map(|(member, _)| member)
    }
}

fn slots_of(member: Member, used: &BTreeMap<WorkerId, usize>) -> WorkerSlots {
    let used = used.get(&member.id).copied().unwrap_or(0);
    WorkerSlots { worker: member.id, slots: member.slots.max(1), used }
}
