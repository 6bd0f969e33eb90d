//! Members, membership events, and the trait through which other crates observe them.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_proto::membership::MemberStatus;
use tokio::sync::mpsc;
use uuid::Uuid;

/// Names a node of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct NodeId(Arc<str>);

impl NodeId {
    /// Makes an id of a name that is unique in the cluster.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self(name.into())
    }

    /// Returns the id as text.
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

/// What a node does for the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Role {
    /// Can lead: takes jobs and runs their control.
    Master,
    /// Runs tasks.
    Worker,
}

/// How long a node may not answer before its tasks start anew elsewhere: long enough for one that is falsely
/// suspected to say so.
pub const GRACE: Duration = Duration::from_secs(2);

/// A node and what it tells about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The node.
    pub id: NodeId,
    /// The UUID of its data directory, which no other node has.
    pub uuid: Uuid,
    /// Grows with every start of the node.
    pub incarnation: u64,
    /// `host:port` of its services.
    pub address: Arc<str>,
    /// The number of task slots; 0 unless it is a worker.
    pub slots: usize,
    /// What it does, sorted.
    pub roles: Vec<Role>,
    /// What it shares a fate with, such as a rack; empty where nobody said.
    pub zone: Arc<str>,
    /// Its share of the chunks, in comparison with others.
    pub weight: u8,
    /// Of its program.
    pub version: Arc<str>,
    /// The term in which it leads the masters; 0 where it does not.
    pub leading_term: u64,
}

/// How a member is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// It answers.
    Alive,
    /// It has not been heard of for a while: nothing new is given to it.
    Unreachable,
}

/// A change of the membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A node is there, or has come back after it was given up or has started anew. What ran on it before
    /// is gone.
    Joined(Member),
    /// A node has left on purpose.
    Left(NodeId),
    /// A node does not answer: stop giving work to it.
    Unreachable(NodeId),
    /// An unreachable node answers again.
    Reachable(NodeId),
    /// A node has not answered for so long that it is given up: fail over.
    Dead(NodeId),
}

/// Tells who is in the cluster.
pub trait Membership: Send + Sync + fmt::Debug {
    /// Lists the members, by id, with how they are doing.
    fn members(&self) -> Vec<(Member, Health)>;

    /// Returns where the master listens that leads, as far as is known.
    fn leader(&self) -> Option<Arc<str>>;

    /// Lists them for people, with those that were given up or left.
    fn list(&self) -> Vec<MemberStatus>;

    /// Returns the members of now together with all events that come after, in order and without
    /// gaps. A subscriber that does not read costs memory for every change of the membership.
    fn subscribe(&self) -> (Vec<(Member, Health)>, mpsc::UnboundedReceiver<Event>);
}

/// A shared [`Membership`].
pub type MembershipRef = Arc<dyn Membership>;
