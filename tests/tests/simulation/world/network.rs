//! Connections in memory, which delay their bytes and can be cut.

use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;

use rainstorm_base::environment::Protocol;
use rainstorm_base::sync::lock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::task::JoinHandle;

use super::World;

const BUFFER_BYTES: usize = 64 << 10;

/// The connections that other nodes open to an address.
pub(crate) type Incoming = UnboundedReceiver<(Protocol, DuplexStream)>;

#[derive(Default)]
pub(crate) struct Network {
    listeners: Mutex<BTreeMap<String, UnboundedSender<(Protocol, DuplexStream)>>>,
    /// The task that carries the bytes of each connection.
    connections: Mutex<Vec<JoinHandle<()>>>,
}

impl Network {
    pub(crate) fn listen(&self, address: &str) -> Incoming {
        let (listener, incoming) = mpsc::unbounded_channel();
        lock(&self.listeners).insert(address.to_owned(), listener);
        incoming
    }

    /// Breaks about half of the connections.
    pub(crate) fn cut_connections(&self, world: &World) {
        lock(&self.connections).iter().filter(|_| world.chance(0.5)).for_each(JoinHandle::abort);
    }

    pub(super) fn connect(
        &self,
        world: &'static World,
        address: &str,
        protocol: Protocol,
    ) -> io::Result<DuplexStream> {
        let (client, from_client) = tokio::io::duplex(BUFFER_BYTES);
        let (server, from_server) = tokio::io::duplex(BUFFER_BYTES);
        let listener = lock(&self.listeners).get(address).cloned();
        listener
            .and_then(|listener| listener.send((protocol, server)).ok())
            .ok_or(io::ErrorKind::ConnectionRefused)?;
        let (requests, to_client) = tokio::io::split(from_client);
        let (replies, to_server) = tokio::io::split(from_server);
        let carrier = world.background.spawn(async move {
            // Either side ends the connection.
            tokio::select! {
                _ = carry(world, requests, to_server) => {}
                _ = carry(world, replies, to_client) => {}
            }
        });
        let mut connections = lock(&self.connections);
        connections.retain(|connection| !connection.is_finished());
        connections.push(carrier);
        Ok(client)
    }
}

async fn carry(
    world: &World,
    mut from: ReadHalf<DuplexStream>,
    mut to: WriteHalf<DuplexStream>,
) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(BUFFER_BYTES);
    while from.read_buf(&mut bytes).await? > 0 {
        world.pause(if world.chance(0.02) { 0..50 } else { 0..3 }).await;
        to.write_all(&bytes).await?;
        bytes.clear();
    }
    Ok(())
}
