//! Connections to other workers, one per address.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use rainstorm_engine::{Error, Result};
use rainstorm_proto::worker::worker_client::WorkerClient;
use tokio::net::TcpListener;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use super::MAX_MESSAGE_BYTES;
use crate::deadline::Connection;
use crate::dial::{self, Caller, KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT};

/// A worker to talk to.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    pub(crate) worker: Arc<str>,
    pub(crate) address: Arc<str>,
}

/// The connections of this process. They are made when first used and again after they broke.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    caller: Caller,
    channels: Mutex<HashMap<Arc<str>, Connection>>,
}

impl Peers {
    /// Starts without connections; `caller` is who makes them.
    pub(crate) fn new(caller: Caller) -> Self {
        Self { caller, channels: Mutex::default() }
    }

    /// Returns a client of a worker.
    ///
    /// # Errors
    /// `Invalid` where the address is none.
    pub(crate) fn client(&self, peer: &Peer) -> Result<WorkerClient<Connection>> {
        // Nothing panics while the lock is held.
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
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

/// Sets a server up for channels between workers: as many on one connection as there are, and a
/// client that is gone without a word is noticed.
#[must_use]
pub fn tuned(server: Server) -> Server {
    server
        .max_concurrent_streams(None)
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
}

/// Takes the connections of a listener for a server. Without this a server's small answers, such as
/// credits and single rows, wait for the acknowledgement of what was sent before them: its own
/// setting does not hold for connections that are handed to it.
#[must_use]
pub fn incoming(listener: TcpListener) -> TcpIncoming {
    TcpIncoming::from(listener).with_nodelay(Some(true))
}
