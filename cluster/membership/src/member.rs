//! Members, membership events, and the trait through which other crates observe them.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::pool::Pool;
use rainstorm_proto::membership::MemberStatus;
use tokio::sync::mpsc;
use uuid::Uuid;

/// The name of a node.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct NodeId(Arc<str>);

impl NodeId {
    /// Creates an id from a name that is unique in the cluster.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self(name.into())
    }

    /// Returns the id as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Role {
    /// Stores metadata and can become the leader, which coordinates jobs.
    Master,
    /// Runs tasks.
    Worker,
}

/// How long a node may be unreachable before its tasks restart elsewhere. It gives a falsely
/// suspected node time to refute the suspicion.
pub const GRACE: Duration = Duration::from_secs(2);

/// A node, as it describes itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its name.
    pub id: NodeId,
    /// The UUID of its data directory, which no other node has.
    pub uuid: Uuid,
    /// Its boot counter, which grows with every start.
    pub incarnation: u64,
    /// `host:port` of its services.
    pub address: Arc<str>,
    /// The number of task slots; 0 unless it is a worker.
    pub slots: usize,
    /// Its roles, sorted.
    pub roles: Vec<Role>,
    /// Its failure domain, such as a rack. Empty if none is configured.
    pub zone: Arc<str>,
    /// Its relative share of the chunks.
    pub weight: u8,
    /// Its release version.
    pub version: Arc<str>,
    /// The term in which it is the Raft leader, or 0.
    pub leading_term: u64,
}

/// The health of an active member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// It answers probes.
    Alive,
    /// It is suspected, and gets no new work.
    Unreachable,
}

/// A change of the membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A node has joined, restarted, or returned after being declared dead. Its earlier tasks are
    /// gone.
    Joined(Member),
    /// A node has left gracefully.
    Left(NodeId),
    /// A node is suspected. Stop assigning work to it.
    Unreachable(NodeId),
    /// A suspected node has refuted the suspicion.
    Reachable(NodeId),
    /// A node has been declared dead. Fail over its work.
    Dead(NodeId),
}

/// A node's view of the cluster's members.
pub trait Membership: Send + Sync + fmt::Debug {
    /// Returns the active members, sorted by name, with their health.
    fn members(&self) -> Vec<(Member, Health)>;

    /// Returns the pool that a node has at this boot counter.
    #[doc(hidden)]
    fn pool_of(&self, _node: Uuid, _boot: u64) -> Pool {
        Pool::default()
    }

    /// Returns the address of the leader, if one is known.
    fn leader(&self) -> Option<Arc<str>>;

    /// Returns the status of all known nodes for display, including those that are dead or have
    /// left.
    fn list(&self) -> Vec<MemberStatus>;

    /// Returns whether any known node, active or not, runs a minor release such as `0.4`. Formats
    /// that it cannot read must not be written while it does.
    fn has_release(&self, release: &str) -> bool {
        let prefix = format!("{release}.");
        self.list().iter().any(|node| node.version.starts_with(&prefix))
    }

    /// Returns the current members and a channel of all later events, in order and without gaps.
    /// The channel is unbounded, so the subscriber must keep reading.
    fn subscribe(&self) -> (Vec<(Member, Health)>, mpsc::UnboundedReceiver<Event>);
}

/// A shared [`Membership`].
pub type MembershipRef = Arc<dyn Membership>;
