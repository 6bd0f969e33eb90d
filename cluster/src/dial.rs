//! Connections to other nodes: the one place that dials.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use rainstorm_engine::time::{Clock as _, SystemClock};
use rainstorm_proto::membership::ListRequest;
use rainstorm_proto::membership::membership_client::MembershipClient;
use tokio::runtime::Handle;
use tonic::transport::{Endpoint, Error};
use tonic::{Request, Status};
use uuid::Uuid;

use crate::deadline::{Connection, limited};
use crate::key::ClusterKey;
use crate::membership::{MembershipRef, leader_of};

/// How long a node may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between two signs of life on a connection.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Time without an answer to one after which the connection is given up.
pub(crate) const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The most bytes in a frame of HTTP/2. With its default of 16 KiB a chunk takes hundreds of system calls.
pub(crate) const FRAME_BYTES_MAX: u32 = 256 << 10;
/// Time between two looks who leads, while an answer is waited for.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// How long a master may take to say who leads, and time between two questions.
const LOOK_TIMEOUT: Duration = Duration::from_secs(1);

/// What stands before a cluster's id where a request says who sends it.
const CLUSTER: &str = "cluster/";

/// Who dials. Every request says so, as its user agent: `rainstorm/0.1.0 worker-1 cluster/…`.
///
/// Addresses are given to others once a node is gone. What is meant for a node of one cluster is refused
/// by one of another.
#[derive(Debug, Clone, Default)]
pub struct Caller {
    name: Arc<str>,
    /// What it shows others that have one.
    key: Option<ClusterKey>,
    /// Known once the node has joined.
    cluster: Arc<OnceLock<Uuid>>,
    version: Version,
}

/// The version of a node's program.
#[derive(Debug, Clone, Copy)]
struct Version(&'static str);

impl Default for Version {
    fn default() -> Self {
        Self(env!("CARGO_PKG_VERSION"))
    }
}

impl Caller {
    /// Makes what a node says of itself. Commands, which are of no cluster, are the default.
    pub(crate) fn new(name: &str, cluster: Option<Uuid>, key: Option<ClusterKey>) -> Self {
        let caller = Self { name: name.into(), key, ..Self::default() };
        if let Some(cluster) = cluster {
            caller.join(cluster);
        }
        caller
    }

    /// Makes what a command says of itself.
    pub(crate) fn of_command(key: Option<ClusterKey>) -> Self {
        Self { key, ..Self::default() }
    }

    /// Makes a node of another version.
    #[cfg(test)]
    pub(crate) fn of_version(self, version: &'static str) -> Self {
        Self { version: Version(version), ..self }
    }

    /// Returns the version of its program.
    pub(crate) fn version(&self) -> &'static str {
        self.version.0
    }

    /// Returns the key of its cluster, if that has one.
    pub(crate) fn key(&self) -> Option<&ClusterKey> {
        self.key.as_ref()
    }

    /// Notes the cluster that the node belongs to from now on.
    pub(crate) fn join(&self, cluster: Uuid) {
        // A node that belongs to one stays there.
        let _ = self.cluster.set(cluster);
    }

    fn user_agent(&self) -> String {
        let mut text = format!("rainstorm/{}", self.version());
        if !self.name.is_empty() {
            text.push(' ');
            text.extend(self.name.chars().map(|c| if c.is_ascii_graphic() { c } else { '_' }));
        }
        if let Some(cluster) = self.cluster.get() {
            text.extend([" ", CLUSTER, &cluster.to_string()]);
        }
        text
    }

    /// Refuses requests to this node that come from another cluster.
    ///
    /// # Errors
    /// `FAILED_PRECONDITION`, naming both.
    pub(crate) fn check<T>(&self, request: &Request<T>) -> Result<(), Status> {
        let theirs = agent_of(request).find_map(|word| word.strip_prefix(CLUSTER));
        let own = self.cluster.get().map(Uuid::to_string);
        match (theirs, own) {
            (Some(theirs), Some(own)) if theirs != own => Err(Status::failed_precondition(
                format!("{} is a node of cluster {own}, not of {theirs}", self.name),
            )),
            _ => Ok(()),
        }
    }
}

/// Returns the words by which a request's sender says who it is.
fn agent_of<T>(request: &Request<T>) -> impl Iterator<Item = &str> {
    let agent = request.metadata().get("user-agent").and_then(|agent| agent.to_str().ok());
    agent.into_iter().flat_map(|agent| agent.split(' '))
}

/// Returns the name of the node that sends a request. Commands have none.
pub(crate) fn name_of<T>(request: &Request<T>) -> Option<&str> {
    // The word before is the program's, and those of its libraries may come after.
    let name = agent_of(request).nth(1)?;
    (!name.starts_with(CLUSTER) && !name.starts_with("tonic/")).then_some(name)
}

/// Returns the way to the node at `HOST:PORT`. What is small is sent at once, and a node that is gone
/// without a word is noticed while something is asked of it.
///
/// # Errors
/// Where the address is none.
pub(crate) fn endpoint(address: &str, caller: &Caller) -> Result<Endpoint, Error> {
    let endpoint = match caller.key() {
        Some(key) => {
            Endpoint::from_shared(format!("https://{address}"))?.tls_config(key.of_client())?
        }
        None => Endpoint::from_shared(format!("http://{address}"))?,
    };
    Ok(endpoint
        .user_agent(caller.user_agent())?
        .tcp_nodelay(true)
        .max_frame_size(FRAME_BYTES_MAX)
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT))
}

/// Returns a connection to the node at `HOST:PORT`, which is made when it is first used and again after it broke. The
/// current tokio runtime drives it.
///
/// # Errors
/// Where the address is none.
pub(crate) fn connection(address: &str, caller: &Caller) -> Result<Connection, Error> {
    Ok(limited(endpoint(address, caller)?.connect_lazy()))
}

/// Returns such a connection for rows, which is given up sooner: a job stands still for as long as it is cut. It bears
/// longer pauses than the detector of failures does.
///
/// # Errors
/// Where the address is none.
pub(crate) fn exchange_connection(address: &str, caller: &Caller) -> Result<Connection, Error> {
    let endpoint = endpoint(address, caller)?.http2_keep_alive_interval(Duration::from_secs(1));
    Ok(limited(endpoint.keep_alive_timeout(CONNECT_TIMEOUT).connect_lazy()))
}

/// The way to a node, or to the master that leads, whichever that is. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Route(Arc<Way>);

#[derive(Debug)]
enum Way {
    Fixed(Arc<str>, Connection, Caller),
    Leader {
        members: MembershipRef,
        caller: Caller,
        /// Drives connections, whoever asks for them.
        runtime: Handle,
        /// The master that led when it was asked last.
        last: Mutex<(Arc<str>, Connection)>,
    },
    /// A command is no member, and asks the masters.
    Asked {
        masters: Vec<String>,
        caller: Caller,
        last: Mutex<(Arc<str>, Connection)>,
    },
}

impl Route {
    /// Makes the way to the node at `HOST:PORT`, which connects when it is first gone. The current tokio
    /// runtime drives the connection.
    ///
    /// # Errors
    /// Where the address is none.
    pub(crate) fn to(address: &str, caller: &Caller) -> Result<Self, Error> {
        Ok(Self::of(address, connection(address, caller)?, caller.clone()))
    }

    /// Makes the way to a node over a connection that exists.
    pub(crate) fn of(address: &str, channel: Connection, caller: Caller) -> Self {
        Self(Arc::new(Way::Fixed(address.into(), channel, caller)))
    }

    /// Makes the way to whoever leads, and to `first` until that is known.
    ///
    /// # Errors
    /// Where the address is none.
    pub(crate) fn to_leader(
        members: MembershipRef,
        caller: Caller,
        first: &str,
    ) -> Result<Self, Error> {
        let last = Mutex::new((first.into(), connection(first, &caller)?));
        Ok(Self(Arc::new(Way::Leader { members, caller, runtime: Handle::current(), last })))
    }

    /// Makes the way to whichever of some masters leads; now it is `first`.
    ///
    /// # Errors
    /// Where the address is none.
    pub(crate) fn to_one_of(
        masters: Vec<String>,
        caller: Caller,
        first: &str,
    ) -> Result<Self, Error> {
        let last = Mutex::new((first.into(), connection(first, &caller)?));
        Ok(Self(Arc::new(Way::Asked { masters, caller, last })))
    }

    /// Finds out anew where it leads to, if that takes questions.
    pub(crate) async fn look(&self) {
        let Way::Asked { masters, caller, last } = &*self.0 else { return };
        for master in masters {
            let Ok(connection) = connection(master, caller) else { continue };
            let mut client = MembershipClient::new(connection);
            let listed = tokio::time::timeout(LOOK_TIMEOUT, client.list(ListRequest {})).await;
            let Ok(Ok(listed)) = listed else { continue };
            let members = listed.into_inner().members;
            let Some(leader) = leader_of(&members) else { continue };
            let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
            if *leader.address != *last.0
                && let Ok(connection) = self::connection(&leader.address, caller)
            {
                *last = (leader.address.as_str().into(), connection);
            }
            return;
        }
    }

    /// Returns where it leads to now, and a connection.
    pub(crate) fn get(&self) -> (Arc<str>, Connection) {
        let (members, caller, runtime, last) = match &*self.0 {
            Way::Fixed(address, channel, _) => return (Arc::clone(address), channel.clone()),
            Way::Asked { last, .. } => {
                return last.lock().unwrap_or_else(PoisonError::into_inner).clone();
            }
            Way::Leader { members, caller, runtime, last } => (members, caller, runtime, last),
        };
        let leader = members.leader();
        let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(address) = leader.filter(|address| *address != last.0)
            && let Ok(endpoint) = endpoint(&address, caller)
        {
            let _runtime = runtime.enter();
            *last = (address, limited(endpoint.connect_lazy()));
        }
        last.clone()
    }

    /// Returns once it leads elsewhere than to an address: who leads no more may not even say so.
    pub(crate) async fn moved(&self, from: &str) {
        match &*self.0 {
            Way::Fixed(..) => std::future::pending().await,
            Way::Asked { .. } => {
                while *self.get().0 == *from {
                    SystemClock.sleep(LOOK_TIMEOUT).await;
                    self.look().await;
                }
            }
            Way::Leader { members, .. } => {
                while members.leader().is_none_or(|leader| *leader == *from) {
                    SystemClock.sleep(LOOK_INTERVAL).await;
                }
            }
        }
    }

    /// Returns who goes it.
    pub(crate) fn caller(&self) -> &Caller {
        let (Way::Fixed(.., caller) | Way::Leader { caller, .. } | Way::Asked { caller, .. }) =
            &*self.0;
        caller
    }

    /// Tells whether it may lead elsewhere before long.
    pub(crate) fn changes(&self) -> bool {
        !matches!(*self.0, Way::Fixed(..))
    }
}

/// What connections fail with where one side has another cluster key than the other, or none.
const KEY_TROUBLES: [(&str, &str); 3] = [
    ("invalid peer certificate", "its cluster key is another one"),
    ("received corrupt message", "it has no cluster key, and --cluster-key-file gives one"),
    ("frame with invalid size", "it may have a cluster key, to be given with --cluster-key-file"),
];

/// Tells what is wrong with the key of a node that could not be connected to, if it is that.
pub(crate) fn key_trouble(error: &dyn std::error::Error) -> Option<&'static str> {
    let mut next = Some(error);
    while let Some(error) = next {
        let text = error.to_string();
        if let Some((_, said)) = KEY_TROUBLES.iter().find(|(sign, _)| text.contains(sign)) {
            return Some(said);
        }
        next = error.source();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_requests_of_other_clusters_are_refused() {
        let [one, other] = [1, 2].map(Uuid::from_u128);
        let node = Caller::new("node", Some(one), None);
        let check = |caller: &Caller| {
            let mut request = Request::new(());
            let agent = caller.user_agent().parse().expect("a header");
            request.metadata_mut().insert("user-agent", agent);
            node.check(&request)
        };
        check(&Caller::default()).expect("a command");
        check(&Caller::new("näme", None, None)).expect("a node that joins");
        check(&Caller::new("beside", Some(one), None)).expect("a node beside");
        let refused =
            check(&Caller::new("far", Some(other), None)).expect_err("of another cluster");
        assert_eq!(refused.message(), format!("node is a node of cluster {one}, not of {other}"));
    }
}
