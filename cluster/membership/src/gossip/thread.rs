//! The thread on which a node answers probes.

use std::io;
use std::sync::Arc;

use rainstorm_base::runtime::OwnRuntime;
use tokio::net::UdpSocket;
use tokio::runtime::Builder;
use tokio::task::JoinHandle;

use super::Gossip;

/// A thread that only gossips. A node thus answers probes in time, however much work waits for its
/// other threads. Dropping it stops the gossip.
#[derive(Debug)]
pub struct GossipThread(OwnRuntime);

impl GossipThread {
    /// Starts the thread, and moves a socket to it. The [`Gossip`] must get the returned socket.
    ///
    /// # Errors
    /// If the thread cannot be started, or the socket cannot be moved.
    pub fn start(socket: UdpSocket) -> io::Result<(Self, UdpSocket)> {
        let mut builder = Builder::new_multi_thread();
        let runtime = OwnRuntime::start(builder.worker_threads(1).thread_name("gossip"))?;
        let socket = {
            let _entered = runtime.enter();
            UdpSocket::from_std(socket.into_std()?)?
        };
        Ok((Self(runtime), socket))
    }

    /// [Runs](Gossip::run) the gossip on this thread.
    pub fn run(&self, gossip: &Arc<Gossip>) -> JoinHandle<()> {
        self.0.spawn(Arc::clone(gossip).run())
    }
}
