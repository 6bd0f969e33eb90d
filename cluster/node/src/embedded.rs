//! A whole cluster inside the calling process: one node that is both master and worker. Its parts
//! communicate over loopback, as they would over a network.

use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZero;
use std::path::PathBuf;
use std::sync::Arc;

use rainstorm_base::time::{ClockRef, SystemClock};
use rainstorm_macros::boxed;
use rainstorm_net::dial::{self, Caller};
use rainstorm_net::key::ClusterKey;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::client::client_client::ClientClient;
use tonic::transport::Channel;

use crate::config as node;
use crate::error::StartError;
use crate::process::Node;

/// The configuration of an embedded cluster.
#[derive(Debug, Clone)]
pub struct Config {
    /// The data directory. Only one process can use it at a time.
    pub data: PathBuf,
    /// The number of slots, and of compute threads. The default is one per core.
    pub slots: Option<usize>,
    /// Whether a query may read the standard input of this process.
    pub standard_input: bool,
    /// The key that other processes must present, if any.
    pub key: Option<ClusterKey>,
    /// The clock, which is the system clock except in tests.
    pub clock: ClockRef,
}

impl Config {
    /// Returns the configuration of a cluster that has no key and uses all cores.
    #[must_use]
    pub fn new(data: PathBuf) -> Self {
        Self { data, slots: None, standard_input: false, key: None, clock: Arc::new(SystemClock) }
    }
}

/// A cluster that runs in this process.
pub struct Cluster {
    node: Node,
    caller: Caller,
}

impl Cluster {
    /// Starts a cluster and returns once its worker accepts tasks.
    ///
    /// # Errors
    /// If the data directory is in use or damaged, or something cannot be started.
    #[boxed]
    pub async fn start(config: Config) -> Result<Self, StartError> {
        Self::start_with(config, node::ClientAccess::default()).await
    }

    /// Starts a cluster as [`start`](Self::start) does, with other access for clients.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    #[boxed]
    pub async fn start_with(
        config: Config,
        access: node::ClientAccess,
    ) -> Result<Self, StartError> {
        // Whoever can use it runs as this account anyway.
        rainstorm_core::permissions::Permissions::change(|it| it.python_functions = true);
        let Config { data, slots, standard_input, key, clock } = config;
        let caller = Caller::for_client(key.clone());
        let cores = || std::thread::available_parallelism().map_or(1, NonZero::get);
        let config = node::Config {
            key,
            slots: Some(slots.unwrap_or_else(cores).max(1)),
            standard_input,
            clock,
            ..node::Config::new(data, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))
        };
        Ok(Self { node: Node::start_with(config, access).await?, caller })
    }

    /// Returns the address for clients, as `HOST:PORT`.
    #[must_use]
    pub fn address(&self) -> String {
        self.node.address().to_owned()
    }

    /// Returns the master.
    #[doc(hidden)]
    #[must_use]
    pub fn master(&self) -> Option<Arc<rainstorm_sql_service::Master>> {
        self.node.master()
    }

    /// Returns a client, which connects on first use.
    ///
    /// # Panics
    /// Never: a listener's address is a valid URI authority.
    #[must_use]
    pub fn client(&self) -> ClientClient<Channel> {
        let endpoint = dial::endpoint(&self.address(), &self.caller);
        let endpoint = endpoint.expect("a listener's address is a valid URI authority");
        ClientClient::new(endpoint.connect_lazy()).max_decoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Stops all jobs and releases the data directory.
    #[boxed]
    pub async fn stop(self) {
        self.node.stop().await;
    }
}
