//! Connections to other nodes, by node id, because addresses are reused.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_membership::{Health, MembershipRef};
use rainstorm_net::deadline::Connection;
use rainstorm_net::dial::{self, Caller};
use tokio::runtime::Handle;
use tonic::{Code, Status};
use uuid::Uuid;

use crate::config::Config;
use crate::error::{FsError, FsErrorKind, Result};

/// The address of each node.
pub(crate) type Addresses = BTreeMap<Uuid, Arc<str>>;

/// A pool of connections. Addresses come from the membership or, in a client, from [`Self::tell`].
#[derive(Debug)]
pub(crate) struct Peers {
    members: Option<MembershipRef>,
    told: Mutex<Addresses>,
    caller: Caller,
    runtime: Handle,
    /// Each connection, with the address that it was opened to.
    channels: Mutex<BTreeMap<Uuid, (Arc<str>, Connection)>>,
}

impl Peers {
    /// Creates a client's pool, without addresses. The current runtime drives all connections.
    pub(crate) fn new(caller: Caller) -> Self {
        let (told, channels) = Default::default();
        Self { members: None, told, caller, runtime: Handle::current(), channels }
    }

    /// Creates the pool of a member.
    pub(crate) fn of(config: &Config) -> Self {
        let (members, caller) = config.masters.clone().map(|it| (it.members, it.caller)).unzip();
        Self { members, ..Self::new(caller.unwrap_or_default()) }
    }

    /// Sets the addresses of the live nodes.
    pub(crate) fn tell(&self, addresses: Addresses) {
        *lock(&self.told) = addresses;
    }

    /// Returns the addresses of the live nodes.
    pub(crate) fn alive(&self) -> Addresses {
        let Some(members) = &self.members else {
            return lock(&self.told).clone();
        };
        let members = members.members().into_iter();
        let alive = members.filter(|(_, health)| *health == Health::Alive);
        alive.map(|(member, _)| (member.uuid, member.address)).collect()
    }

    fn address(&self, node: Uuid) -> Option<Arc<str>> {
        let Some(members) = &self.members else { return self.alive().remove(&node) };
        members.members().into_iter().find_map(|(it, _)| (it.uuid == node).then_some(it.address))
    }

    /// Returns a connection to a node's current address.
    ///
    /// # Errors
    /// `Remote` if it is not in the cluster.
    pub(crate) fn channel(&self, node: Uuid) -> Result<Connection> {
        let missing = || FsError::unavailable(format!("node {node} is not in the cluster"));
        let address = self.address(node).ok_or_else(missing)?;
        let mut channels = lock(&self.channels);
        if let Some((_, channel)) = channels.get(&node).filter(|(at, _)| *at == address) {
            return Ok(channel.clone());
        }
        let _runtime = self.runtime.enter();
        let channel = dial::connection(&address, &self.caller)
            .map_err(|error| FsError::Invalid(format!("address {address}: {error}")))?;
        channels.insert(node, (address, channel.clone()));
        Ok(channel)
    }
}

/// Converts the status of a failed call to another node.
pub(crate) fn remote(status: &Status) -> FsError {
    let kind = if status.code() == Code::DataLoss { FsErrorKind::Data } else { FsErrorKind::Retry };
    FsError::Remote { kind, reason: status.message().to_owned() }
}
