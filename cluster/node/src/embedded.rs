//! A whole cluster in one process: a node that leads and works, joined over loopback as several would
//! be over a network.

use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZero;
use std::path::PathBuf;
use std::sync::Arc;

use rainstorm_base::time::{ClockRef, SystemClock};
use rainstorm_net::dial::{self, Caller};
use rainstorm_net::key::ClusterKey;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::client::client_client::ClientClient;
use tonic::transport::Channel;

use crate::{Node, StartError, process as node};

/// How an embedded cluster is started.
#[derive(Debug, Clone)]
pub struct Config {
    /// Directory of its data. One process at a time.
    pub data: PathBuf,
    /// Tasks of a stage at a time, and compute threads; default: one per core.
    pub slots: Option<usize>,
    /// Whether a query may read the standard input of this process.
    pub standard_input: bool,
    /// What commands of other processes have to show, if anything.
    pub key: Option<ClusterKey>,
    /// The clocks that it goes by: those of the machine, but in tests.
    pub clock: ClockRef,
}

impl Config {
    /// Makes the configuration of a cluster without a key that uses all cores.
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
    /// Starts a cluster and returns when its worker takes tasks.
    ///
    /// # Errors
    /// Where the data directory is in use or damaged, or something cannot be started.
    pub async fn start(config: Config) -> Result<Self, StartError> {
        let Config { data, slots, standard_input, key, clock } = config;
        let caller = Caller::of_command(key.clone());
        let cores = || std::thread::available_parallelism().map_or(1, NonZero::get);
        let config = node::Config {
            key,
            slots: Some(slots.unwrap_or_else(cores).max(1)),
            standard_input,
            clock,
            ..node::Config::new(data, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))
        };
        Ok(Self { node: Node::start(config).await?, caller })
    }

    /// Returns where clients find it, as `HOST:PORT`.
    #[must_use]
    pub fn address(&self) -> String {
        self.node.address().to_owned()
    }

    /// Returns a client of it, which connects when it is first used.
    ///
    /// # Panics
    /// Never: the address is one.
    #[must_use]
    pub fn client(&self) -> ClientClient<Channel> {
        let endpoint = dial::endpoint(&self.address(), &self.caller);
        let endpoint = endpoint.expect("the address of a listener is a URI's");
        ClientClient::new(endpoint.connect_lazy()).max_decoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Stops all jobs and gives the data directory free.
    pub async fn stop(self) {
        self.node.stop().await;
    }
}
