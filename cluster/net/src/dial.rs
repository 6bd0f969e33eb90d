//! Opens connections to other nodes.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tonic::transport::{Endpoint, Error};
use tonic::{Request, Status};
use uuid::Uuid;

use crate::deadline::{Connection, with_deadlines};
pub use crate::failure::key_mismatch;
use crate::key::ClusterKey;
use crate::simulated::lazy_channel;
use crate::tls;

/// How long a node may take to accept a connection.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between HTTP/2 keep-alive pings.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// A connection is closed if a keep-alive ping is not answered within this time.
pub(crate) const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The largest HTTP/2 frame. With the default of 16 KiB, a chunk takes hundreds of system calls.
pub const FRAME_BYTES_MAX: u32 = 256 << 10;

/// The prefix of the cluster id in the user agent.
const CLUSTER: &str = "cluster/";

/// The identity of the calling side, sent as the user agent of every request: `rainstorm/0.1.0
/// worker-1 cluster/…`.
///
/// Addresses are reused after a node is gone, so a node rejects requests from another cluster.
#[derive(Debug, Clone, Default)]
pub struct Caller {
    name: Arc<str>,
    /// The cluster key, if the cluster has one.
    key: Option<ClusterKey>,
    /// Known once the node has joined.
    cluster: Arc<OnceLock<Uuid>>,
    version: Version,
}

/// The node's release version.
#[derive(Debug, Clone, Copy)]
struct Version(&'static str);

impl Default for Version {
    fn default() -> Self {
        Self(env!("CARGO_PKG_VERSION"))
    }
}

impl Caller {
    /// Creates the identity of a node.
    pub fn new(name: &str, cluster: Option<Uuid>, key: Option<ClusterKey>) -> Self {
        let caller = Self { name: name.into(), key, ..Self::default() };
        if let Some(cluster) = cluster {
            caller.join(cluster);
        }
        caller
    }

    /// Creates the identity of a client, which has no name and belongs to no cluster.
    pub fn for_client(key: Option<ClusterKey>) -> Self {
        Self { key, ..Self::default() }
    }

    /// Overrides the version, to test clusters of mixed releases.
    #[must_use]
    pub fn with_version(self, version: &'static str) -> Self {
        Self { version: Version(version), ..self }
    }

    /// Returns the node's release version.
    pub fn version(&self) -> &'static str {
        self.version.0
    }

    /// Returns the cluster key, if there is one.
    pub fn key(&self) -> Option<&ClusterKey> {
        self.key.as_ref()
    }

    /// Records the cluster that the node has joined.
    pub fn join(&self, cluster: Uuid) {
        // A node never changes its cluster.
        let _ = self.cluster.set(cluster);
    }

    pub(crate) fn user_agent(&self) -> String {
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

    /// Rejects a request that comes from another cluster.
    ///
    /// # Errors
    /// `FAILED_PRECONDITION`, with both cluster ids.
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

/// Returns the words of a request's user agent.
fn agent_of<T>(request: &Request<T>) -> impl Iterator<Item = &str> {
    let agent = request.metadata().get("user-agent").and_then(|agent| agent.to_str().ok());
    agent.into_iter().flat_map(|agent| agent.split(' '))
}

/// Returns the name of the node that sent a request. Clients have no name.
pub(crate) fn name_of<T>(request: &Request<T>) -> Option<&str> {
    // The first word is the program's version. Libraries may append words of their own.
    let name = agent_of(request).nth(1)?;
    (!name.starts_with(CLUSTER) && !name.starts_with("tonic/")).then_some(name)
}

/// Returns the endpoint for `HOST:PORT`, with `TCP_NODELAY`, and with keep-alive pings during
/// calls.
///
/// # Errors
/// If the address is invalid.
pub fn endpoint(address: &str, caller: &Caller) -> Result<Endpoint, Error> {
    let endpoint = match caller.key() {
        Some(key) => Endpoint::from_shared(format!("https://{address}"))?
            // The connect timeout ends before the handshake, which a starting node does not answer.
            .tls_config(key.tls_client_config().timeout(CONNECT_TIMEOUT))?,
        None => Endpoint::from_shared(format!("http://{address}"))?,
    };
    tuned(endpoint, caller)
}

/// Returns the endpoint of a listener for users at `HOST:PORT`, with or without ordinary TLS.
///
/// # Errors
/// If the address is invalid.
pub fn public_endpoint(address: &str, has_tls: bool) -> Result<Endpoint, Error> {
    let endpoint = if has_tls {
        Endpoint::from_shared(format!("https://{address}"))?
            .tls_config(tls::client_config().timeout(CONNECT_TIMEOUT))?
    } else {
        Endpoint::from_shared(format!("http://{address}"))?
    };
    tuned(endpoint, &Caller::default())
}

fn tuned(endpoint: Endpoint, caller: &Caller) -> Result<Endpoint, Error> {
    Ok(endpoint
        .user_agent(caller.user_agent())?
        .tcp_nodelay(true)
        .max_frame_size(FRAME_BYTES_MAX)
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT))
}

/// Returns a connection to `HOST:PORT` that connects on first use and reconnects after a failure.
/// The current tokio runtime drives it.
///
/// # Errors
/// If the address is invalid.
pub fn connection(address: &str, caller: &Caller) -> Result<Connection, Error> {
    Ok(with_deadlines(lazy_channel(&endpoint(address, caller)?)))
}

/// Returns a connection for exchanging rows. It times out sooner than a [`connection`], because a
/// job stalls while it is broken, but later than the failure detector.
///
/// # Errors
/// If the address is invalid.
#[deprecated(since = "0.4.0", note = "workers exchange rows over links")]
pub fn exchange_connection(address: &str, caller: &Caller) -> Result<Connection, Error> {
    let endpoint = endpoint(address, caller)?.http2_keep_alive_interval(Duration::from_secs(1));
    Ok(with_deadlines(lazy_channel(&endpoint.keep_alive_timeout(CONNECT_TIMEOUT))))
}

/// Returns a connection for query results. Its window is much larger than that of a stream, so the
/// results that are not being read do not stall the others.
///
/// # Errors
/// If the address is invalid.
pub fn result_connection(address: &str, caller: &Caller) -> Result<Connection, Error> {
    let endpoint = endpoint(address, caller)?.initial_stream_window_size(1 << 20);
    Ok(with_deadlines(lazy_channel(&endpoint.initial_connection_window_size(1 << 30))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connecting_fails_if_the_peer_never_answers_the_tls_handshake() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("key");
        std::fs::write(&path, ClusterKey::generate().expect("a key")).expect("a key file");
        let caller = Caller::for_client(Some(ClusterKey::read(&path).expect("a key")));
        let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = silent.local_addr().expect("an address").to_string();
        let connected = endpoint(&address, &caller).expect("an endpoint").connect().await;
        let error = connected.expect_err("no handshake");
        assert!(format!("{error:?}").contains("HandshakeTimeout"), "{error:?}");
    }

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
