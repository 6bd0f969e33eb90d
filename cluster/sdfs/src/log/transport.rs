//! The Raft transport over gRPC.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::TryStreamExt as _;
use rainstorm_base::disk::{DiskRef, Space};
use rainstorm_base::sync::lock;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_net::deadline::Connection;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::masters as proto;
use rainstorm_proto::masters::masters_client::MastersClient;
use rainstorm_raft::{Group, Kind, Message, wire};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use uuid::Uuid;

use super::image::{Image, Replay};
use super::replica::Peers as WalPeers;
use crate::config::Config;
use crate::error::{FsError, Result};
use crate::peers::{Peers, remote};

/// The maximum number of messages queued per peer. Further ones are dropped.
const QUEUE: usize = 256;
/// The pause before reconnecting to a peer.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The streams of Raft messages to the other masters.
#[derive(Debug)]
pub(crate) struct Network {
    own: Uuid,
    peers: Arc<Peers>,
    runtime: Handle,
    streams: Mutex<BTreeMap<Uuid, mpsc::Sender<proto::LogMessage>>>,
    /// The disk and directory of this master's log.
    disk: (DiskRef, PathBuf),
    /// The masters that last reported a full disk.
    full: Mutex<BTreeMap<Uuid, FsError>>,
}

impl Network {
    pub(crate) fn new(config: &Config, runtime: Handle) -> Self {
        let (peers, disk) =
            (Arc::new(Peers::of(config)), (Arc::clone(&config.disk), config.directory.clone()));
        Self {
            own: config.node,
            peers,
            runtime,
            streams: Mutex::default(),
            disk,
            full: Mutex::default(),
        }
    }

    /// Records the disk space that a master has reported.
    pub(crate) fn note_space(&self, node: Uuid, space: proto::Space) {
        let proto::Space { available_bytes, total_bytes } = space;
        let mut full = lock(&self.full);
        match crate::space::check(Space { available_bytes, total_bytes }, 0) {
            Ok(()) => full.remove(&node),
            Err(error) => full.insert(node, error),
        };
    }

    /// Rejects a write if full disks leave no quorum of voters with space for it.
    ///
    /// # Errors
    /// `Full`.
    pub(crate) fn check_space(&self, voters: impl FnOnce() -> BTreeSet<Uuid>) -> Result<()> {
        let full = lock(&self.full).clone();
        if full.is_empty() {
            return Ok(());
        }
        let (voters, alive) = (voters(), self.peers.alive());
        let has_room = |voter: &&Uuid| {
            **voter == self.own || (alive.contains_key(voter) && !full.contains_key(voter))
        };
        match voters.iter().find_map(|voter| full.get(voter)) {
            Some(error) if 2 * voters.iter().filter(has_room).count() <= voters.len() => {
                Err(error.clone())
            }
            _ => Ok(()),
        }
    }

    /// Returns the connections to all nodes.
    pub(crate) fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Closes all streams.
    pub(crate) fn close(&self) {
        lock(&self.streams).clear();
    }

    /// Returns a client for a node's current address.
    fn client(&self, node: Uuid) -> Result<MastersClient<Connection>> {
        Ok(MastersClient::new(self.peers.channel(node)?)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// Opens a message stream to a node, which lasts until the connection breaks.
    fn open_stream(self: &Arc<Self>, node: Uuid) -> mpsc::Sender<proto::LogMessage> {
        let (sender, receiver) = mpsc::channel(QUEUE);
        let network = Arc::clone(self);
        rainstorm_base::spawn_on(&self.runtime, async move {
            if let Ok(mut client) = network.client(node) {
                // Raft retransmits lost messages.
                let _ = client.follow(ReceiverStream::new(receiver)).await;
            }
            SystemClock.sleep(RETRY_INTERVAL).await;
            lock(&network.streams).remove(&node);
        });
        sender
    }
}

/// Adapts [`Network`] to the transport trait of the Raft thread.
#[derive(Debug)]
pub(crate) struct RaftTransport(pub(crate) Arc<Network>);

impl WalPeers for RaftTransport {
    fn send(&self, to: Uuid, message: Message) {
        let (disk, directory) = &self.0.disk;
        let space = matches!(message.kind, Kind::AppendEntriesResponse { .. })
            .then(|| disk.space(directory).ok());
        let space = space.flatten().map(|Space { available_bytes, total_bytes }| proto::Space {
            available_bytes,
            total_bytes,
        });
        let message = proto::LogMessage { space, ..wire::message_to_wire(self.0.own, &message) };
        let mut streams = lock(&self.0.streams);
        let line = streams.entry(to).or_insert_with(|| self.0.open_stream(to));
        // Messages to a slow or dead node are dropped.
        let _ = line.try_send(message);
    }

    fn fetch(&self, from: Uuid) -> BoxFuture<'static, Result<Image>> {
        let client = self.0.client(from);
        Box::pin(async move { fetch_snapshot(client?).await })
    }
}

/// Fetches a snapshot from a master.
pub(crate) async fn fetch_snapshot(mut master: MastersClient<Connection>) -> Result<Image> {
    const NAME: &str = "the snapshot of a master";
    let failed = |status| remote(&status);
    let mut frames = master.snapshot(proto::SnapshotRequest {}).await.map_err(failed)?.into_inner();
    let mut replay = Replay::new(Group::default());
    while let Some(frame) = frames.try_next().await.map_err(failed)? {
        replay.take(frame, NAME)?;
    }
    replay.check_complete(NAME)?;
    Ok(replay.finish())
}
