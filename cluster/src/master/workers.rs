//! The workers as the master reaches them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use rainstorm_engine::time::{ClockRef, Instant};
use rainstorm_proto::worker::worker_client::WorkerClient;
use tokio::sync::watch;

use crate::deadline::Connection;
use crate::dial::{self, Caller};
use crate::job::{WorkerId, WorkerSlots};
use crate::limits::MAX_MESSAGE_BYTES;
use crate::master::context::Context;
use crate::membership::{Health, Member, Membership, MembershipRef, Role};

/// Workers whose silence is borne, and until when. They get nothing new.
pub(super) type Maintained = BTreeMap<WorkerId, Instant>;

/// Knows which workers there are and keeps one connection to each.
#[derive(Debug, Clone)]
pub(super) struct Workers {
    membership: MembershipRef,
    channels: Arc<Mutex<BTreeMap<String, Connection>>>,
    /// Workers that are about to leave: they get nothing new. A name belongs to one start of a node.
    leaving: Arc<Mutex<BTreeSet<(WorkerId, u64)>>>,
    maintained: watch::Sender<Maintained>,
    caller: Caller,
    clock: ClockRef,
}

impl Workers {
    pub(super) fn new(node: &Context) -> Self {
        Self {
            membership: Arc::clone(&node.members),
            caller: node.caller.clone(),
            clock: Arc::clone(&node.clock),
            channels: Arc::default(),
            leaving: Arc::default(),
            maintained: watch::Sender::default(),
        }
    }

    pub(super) fn membership(&self) -> &dyn Membership {
        self.membership.as_ref()
    }

    /// Lists the workers that take tasks now; `used` tells how many slots jobs use on each.
    pub(super) fn slots(&self, used: &BTreeMap<WorkerId, usize>) -> Vec<WorkerSlots> {
        let alive = self.alive();
        alive
            .map(|member| {
                let worker = WorkerId::new(member.id.as_str());
                let used = used.get(&worker).copied().unwrap_or(0);
                WorkerSlots { worker, slots: member.slots.max(1), used }
            })
            .collect()
    }

    /// Lists the workers that keep the tasks which they have.
    pub(super) fn staying(&self) -> Vec<WorkerId> {
        let members = self.membership.members().into_iter().map(|(member, _)| member);
        let workers = members.filter(|member| member.roles.contains(&Role::Worker));
        workers.filter(|it| !self.is_leaving(&it.id, it.incarnation)).map(|it| it.id).collect()
    }

    /// Gives nothing new to a worker from now on.
    pub(super) fn leaves(&self, worker: &WorkerId) {
        let members = self.membership.members().into_iter().map(|(member, _)| member);
        let of_worker = members.filter(|member| member.id.as_str() == worker.as_str());
        self.leave(of_worker.map(|member| (worker.clone(), member.incarnation)));
    }

    /// Gives nothing new to these starts of workers from now on.
    pub(super) fn leave(&self, starts: impl Iterator<Item = (WorkerId, u64)>) {
        self.leaving.lock().unwrap_or_else(PoisonError::into_inner).extend(starts);
    }

    /// Tells whether this start of a worker gets nothing new.
    pub(super) fn is_leaving(&self, worker: &WorkerId, boot: u64) -> bool {
        let leaving = self.leaving.lock().unwrap_or_else(PoisonError::into_inner);
        leaving.contains(&(worker.clone(), boot))
    }

    /// Does nothing about a worker's silence until then.
    pub(super) fn maintain(&self, worker: WorkerId, until: Instant) {
        self.maintained.send_modify(|maintained| {
            maintained.insert(worker, until);
        });
    }

    /// Tells whether a worker's silence is borne now.
    pub(super) fn is_maintained(&self, worker: &WorkerId) -> bool {
        let now = self.clock.instant();
        self.maintained.borrow().get(worker).is_some_and(|until| *until > now)
    }

    /// Returns whose silence is borne, or was.
    pub(super) fn maintained(&self) -> Maintained {
        self.maintained.borrow().clone()
    }

    /// Returns whose silence is borne, now and after each change.
    pub(super) fn watch_maintained(&self) -> watch::Receiver<Maintained> {
        self.maintained.subscribe()
    }

    /// Returns the number of slots of all workers that take tasks now.
    pub(super) fn total_slots(&self) -> usize {
        self.alive().map(|member| member.slots).sum()
    }

    /// Returns the address of each worker.
    pub(super) fn addresses(&self) -> BTreeMap<WorkerId, String> {
        let members = self.membership.members().into_iter();
        members.map(|(member, _)| (member.id, member.address.to_string())).collect()
    }

    /// Returns a client of a worker, which connects when it is first used.
    ///
    /// # Errors
    /// A message where the worker is not known or its address is none.
    pub(super) fn client(&self, worker: &WorkerId) -> Result<WorkerClient<Connection>, String> {
        let address = self.addresses().remove(worker);
        let address = address.ok_or_else(|| format!("worker {worker} is not in the cluster"))?;
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        let channel = if let Some(channel) = channels.get(&address) {
            channel.clone()
        } else {
            let channel = dial::connection(&address, &self.caller)
                .map_err(|_| format!("worker {worker} has no address but '{address}'"))?;
            channels.insert(address, channel.clone());
            channel
        };
        Ok(WorkerClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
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
