//! The way to the other masters.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::TryStreamExt as _;
use rainstorm_base::disk::{DiskRef, Space};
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

/// Messages that wait for a connection; more are lost.
const QUEUE: usize = 256;
/// Time between two tries to reach a node.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Tells the other masters what the log has to say.
#[derive(Debug)]
pub(crate) struct Network {
    own: Uuid,
    peers: Arc<Peers>,
    runtime: Handle,
    streams: Mutex<BTreeMap<Uuid, mpsc::Sender<proto::LogMessage>>>,
    /// Where this master's log is.
    disk: (DiskRef, PathBuf),
    /// The masters that are down to what is held back of their disks, as they said last.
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

    /// Notes how much room a master has.
    pub(crate) fn note_space(&self, node: Uuid, space: proto::Space) {
        let proto::Space { available_bytes, total_bytes } = space;
        let mut full = self.full.lock().unwrap_or_else(PoisonError::into_inner);
        match crate::space::check(Space { available_bytes, total_bytes }, 0) {
            Ok(()) => full.remove(&node),
            Err(error) => full.insert(node, error),
        };
    }

    /// Refuses a write that most voters could take only out of what is held back of their disks.
    ///
    /// # Errors
    /// `Full`.
    pub(crate) fn check_space(&self, voters: impl FnOnce() -> BTreeSet<Uuid>) -> Result<()> {
        let full = self.full.lock().unwrap_or_else(PoisonError::into_inner).clone();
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

    /// Returns the way to all nodes.
    pub(crate) fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Says nothing more to anybody.
    pub(crate) fn close(&self) {
        self.streams.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// Returns a client of a node where that is now.
    fn client(&self, node: Uuid) -> Result<MastersClient<Connection>> {
        Ok(MastersClient::new(self.peers.channel(node)?)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// Begins to tell a node something, until the connection breaks off.
    fn open_stream(self: &Arc<Self>, node: Uuid) -> mpsc::Sender<proto::LogMessage> {
        let (sender, receiver) = mpsc::channel(QUEUE);
        let network = Arc::clone(self);
        self.runtime.spawn(async move {
            if let Ok(mut client) = network.client(node) {
                // Who leads finds out what has not come.
                let _ = client.follow(ReceiverStream::new(receiver)).await;
            }
            SystemClock.sleep(RETRY_INTERVAL).await;
            network.streams.lock().unwrap_or_else(PoisonError::into_inner).remove(&node);
        });
        sender
    }
}

/// The network as the log sees it.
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
        let mut streams = self.0.streams.lock().unwrap_or_else(PoisonError::into_inner);
        let line = streams.entry(to).or_insert_with(|| self.0.open_stream(to));
        // A node that is slow or gone misses some.
        let _ = line.try_send(message);
    }

    fn fetch(&self, from: Uuid) -> BoxFuture<'static, Result<Image>> {
        let client = self.0.client(from);
        Box::pin(async move { fetch_snapshot(client?).await })
    }
}

/// Asks a master for all that it knows.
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
