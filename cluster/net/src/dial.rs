//! Connections to other nodes: the one place that dials.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tonic::transport::{Endpoint, Error};
use tonic::{Request, Status};
use uuid::Uuid;

use crate::deadline::{Connection, with_deadlines};
use crate::key::ClusterKey;

/// How long a node may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between two signs of life on a connection.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Time without an answer to one after which the connection is given up.
pub(crate) const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The most bytes in a frame of HTTP/2. With its default of 16 KiB a chunk takes hundreds of system calls.
pub const FRAME_BYTES_MAX: u32 = 256 << 10;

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
    pub fn new(name: &str, cluster: Option<Uuid>, key: Option<ClusterKey>) -> Self {
        let caller = Self { name: name.into(), key, ..Self::default() };
        if let Some(cluster) = cluster {
            caller.join(cluster);
        }
        caller
    }

    /// Makes what a command says of itself.
    pub fn for_client(key: Option<ClusterKey>) -> Self {
        Self { key, ..Self::default() }
    }

    /// Makes a node of another version.
    #[must_use]
    pub fn with_version(self, version: &'static str) -> Self {
        Self { version: Version(version), ..self }
    }

    /// Returns the version of its program.
    pub fn version(&self) -> &'static str {
        self.version.0
    }

    /// Returns the key of its cluster, if that has one.
    pub fn key(&self) -> Option<&ClusterKey> {
        self.key.as_ref()
    }

    /// Notes the cluster that the node belongs to from now on.
    pub fn join(&self, cluster: Uuid) {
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
    pub fn check<T>(&self, request: &Request<T>) -> Result<(), Status> {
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
pub fn endpoint(address: &str, caller: &Caller) -> Result<Endpoint, Error> {
    let endpoint = match caller.key() {
        Some(key) => Endpoint::from_shared(format!("https://{address}"))?
            .tls_config(key.tls_client_config())?,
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
pub fn connection(address: &str, caller: &Caller) -> Result<Connection, Error> {
    Ok(with_deadlines(endpoint(address, caller)?.connect_lazy()))
}

/// Returns such a connection for rows, which is given up sooner: a job stands still for as long as it is cut. It bears
/// longer pauses than the detector of failures does.
///
/// # Errors
/// Where the address is none.
pub fn exchange_connection(address: &str, caller: &Caller) -> Result<Connection, Error> {
    let endpoint = endpoint(address, caller)?.http2_keep_alive_interval(Duration::from_secs(1));
    Ok(with_deadlines(endpoint.keep_alive_timeout(CONNECT_TIMEOUT).connect_lazy()))
}

/// What connections fail with where one side has another cluster key than the other, or none.
const KEY_MISMATCHES: [(&str, &str); 3] = [
    ("invalid peer certificate", "its cluster key is another one"),
    ("received corrupt message", "it has no cluster key, and --cluster-key-file gives one"),
    ("frame with invalid size", "it may have a cluster key, to be given with --cluster-key-file"),
];

/// Tells what is wrong with the key of a node that could not be connected to, if it is that.
pub fn key_mismatch(error: &dyn std::error::Error) -> Option<&'static str> {
    let mut next = Some(error);
    while let Some(error) = next {
        let text = error.to_string();
        if let Some((_, said)) = KEY_MISMATCHES.iter().find(|(sign, _)| text.contains(sign)) {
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

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
impl Caller {
    pub fn of_command(key: Option<ClusterKey>) -> Self {
        Self::for_client(key)
    }
}

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
pub use key_mismatch as key_trouble;
