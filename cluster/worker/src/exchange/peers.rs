//! Connections to other workers, one per address.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use rainstorm_base::sync::lock;
use rainstorm_engine::{Error, Result};
use rainstorm_net::deadline::Connection;
use rainstorm_net::dial::{self, Caller};
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_net::link::connect;
use rainstorm_proto::worker::worker_client::WorkerClient;

use super::link::Link;

/// The name and address of another worker.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    pub(crate) worker: Arc<str>,
    pub(crate) address: Arc<str>,
}

/// The connections to other workers. Each is established on first use, and again after it breaks.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    caller: Caller,
    channels: Mutex<HashMap<Arc<str>, Connection>>,
    links: Mutex<HashMap<Arc<str>, Weak<Link>>>,
}

impl Peers {
    /// Creates an empty pool whose connections identify themselves as `caller`.
    pub(crate) fn new(caller: Caller) -> Self {
        Self { caller, ..Self::default() }
    }

    /// Returns the link to a worker.
    pub(crate) fn link(&self, peer: &Peer) -> Arc<Link> {
        let mut links = lock(&self.links);
        let known = links.get(&peer.address).and_then(Weak::upgrade);
        known.filter(|link| !link.has_failed()).unwrap_or_else(|| {
            let (address, caller) = (Arc::clone(&peer.address), self.caller.clone());
            let link = Link::open(async move { connect(&address, &caller).await });
            links.retain(|_, link| link.strong_count() > 0);
            links.insert(Arc::clone(&peer.address), Arc::downgrade(&link));
            link
        })
    }

    /// Returns a client of a worker.
    ///
    /// # Errors
    /// `Invalid` if the address is malformed.
    pub(crate) fn client(&self, peer: &Peer) -> Result<WorkerClient<Connection>> {
        let mut channels = lock(&self.channels);
        let channel = if let Some(channel) = channels.get(&peer.address) {
            channel.clone()
        } else {
            let channel =
                dial::exchange_connection(&peer.address, &self.caller).map_err(|error| {
                    let Peer { worker, address } = peer;
                    Error::Invalid(format!("address '{address}' of worker {worker}: {error}"))
                })?;
            channels.insert(Arc::clone(&peer.address), channel.clone());
            channel
        };
        Ok(WorkerClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }
}
