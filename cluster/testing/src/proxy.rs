//! A proxy in front of a node, for simulating network partitions.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::io::InspectReader;

/// Forwards connections and packets. While it is cut, packets are dropped and connections stall
/// silently.
pub struct Proxy {
    /// The address that the node advertises.
    pub front: SocketAddr,
    /// The address that the node listens at.
    pub(crate) back: SocketAddr,
    /// Whether the proxy is cut.
    pub is_cut: watch::Sender<bool>,
    resets: watch::Sender<()>,
    sent: Arc<AtomicUsize>,
    _forwarding: JoinSet<()>,
}

impl Proxy {
    /// Starts a proxy between two free ports.
    pub async fn start() -> Self {
        let (listener, socket) = bind().await;
        let (front, back) = (socket.local_addr().unwrap(), bind().await.0.local_addr().unwrap());
        let (is_cut, mut forwarding) = (watch::Sender::new(false), JoinSet::new());
        let (resets, sent) = (watch::Sender::new(()), Arc::default());
        forwarding.spawn(forward_connections(
            listener,
            back,
            is_cut.subscribe(),
            resets.subscribe(),
            Arc::clone(&sent),
        ));
        forwarding.spawn(forward_packets(Arc::new(socket), back, is_cut.subscribe()));
        Self { front, back, is_cut, resets, sent, _forwarding: forwarding }
    }

    /// Closes all connections. New ones can be made at once.
    pub fn reset(&self) {
        self.resets.send_replace(());
    }

    /// Returns how much has gone to the node over connections.
    pub fn bytes_sent(&self) -> usize {
        self.sent.load(Ordering::Relaxed)
    }
}

/// Takes a port that is free for both protocols.
async fn bind() -> (TcpListener, UdpSocket) {
    loop {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        if let Ok(socket) = UdpSocket::bind(listener.local_addr().unwrap()).await {
            return (listener, socket);
        }
    }
}

async fn forward_connections(
    front: TcpListener,
    back: SocketAddr,
    is_cut: watch::Receiver<bool>,
    resets: watch::Receiver<()>,
    sent: Arc<AtomicUsize>,
) {
    let mut connections = JoinSet::new();
    while let Ok((near, _)) = front.accept().await {
        let Ok(mut far) = TcpStream::connect(back).await else { continue };
        let (mut is_cut, mut resets, sent) = (is_cut.clone(), resets.clone(), Arc::clone(&sent));
        resets.mark_unchanged();
        connections.spawn(async move {
            let _ = (near.set_nodelay(true), far.set_nodelay(true));
            let mut near = InspectReader::new(near, |bytes| {
                _ = sent.fetch_add(bytes.len(), Ordering::Relaxed);
            });
            let mut copy = std::pin::pin!(copy_bidirectional(&mut near, &mut far));
            while is_cut.wait_for(|is_cut| !is_cut).await.is_ok() {
                tokio::select! {
                    _ = &mut copy => return,
                    _ = resets.changed() => return,
                    _ = is_cut.changed() => {}
                }
            }
        });
    }
}

async fn forward_packets(front: Arc<UdpSocket>, back: SocketAddr, is_cut: watch::Receiver<bool>) {
    let (mut sockets, mut answers, mut packet) = (BTreeMap::new(), JoinSet::new(), [0; 2048]);
    while let Ok((length, sender)) = front.recv_from(&mut packet).await {
        if let std::collections::btree_map::Entry::Vacant(entry) = sockets.entry(sender) {
            let (far, front) = (Arc::new(bind().await.1), Arc::clone(&front));
            entry.insert(Arc::clone(&far));
            answers.spawn(async move {
                while let Ok(length) = far.recv(&mut packet).await {
                    let _ = front.send_to(&packet[..length], sender).await;
                }
            });
        }
        if !*is_cut.borrow() {
            let _ = sockets[&sender].send_to(&packet[..length], back).await;
        }
    }
}
