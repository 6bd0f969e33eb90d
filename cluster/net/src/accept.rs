//! Accepts incoming connections.
//!
//! If the cluster has a key, both sides prove in the TLS handshake that they have it. Rejected
//! peers are logged.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, Stream};
use rainstorm_base::time::{Clock as _, SystemClock};
use rustix::net::sockopt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, rustls};

use crate::refusals::Refusals;

/// How long a peer may take to finish the TLS handshake or to send its first byte.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of handshakes in progress. Further connections wait in the listen backlog.
const PENDING_MAX: usize = 1024;
/// The pause after a failed `accept`, for example when too many files are open.
const PAUSE: Duration = Duration::from_millis(100);
/// A connection is probed after this much silence, and closed if that many probes get no answer.
const KEEP_ALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEP_ALIVE_PROBES: u32 = 3;
/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 22;

/// Accepts plaintext connections, for a cluster without a key.
pub fn open(
    listener: TcpListener,
    refusals: Refusals,
) -> impl Stream<Item = io::Result<TcpStream>> {
    handshakes(listener, move |connection, peer| {
        let refusals = refusals.clone();
        async move {
            let mut first = [0];
            if connection.peek(&mut first).await.ok()? == 0 {
                return None;
            }
            if first[0] == TLS_HANDSHAKE {
                // The peer detects the mismatch from the plaintext reply.
                let reason = "it uses a cluster key, but this cluster has none";
                refusals.record("", &peer.ip().to_string(), reason);
            }
            Some(connection)
        }
    })
}

/// Accepts TLS connections from peers that have the cluster key.
pub fn sealed(
    listener: TcpListener,
    key: TlsAcceptor,
    refusals: Refusals,
) -> impl Stream<Item = io::Result<TlsStream<TcpStream>>> {
    handshakes(listener, move |connection, peer| {
        let (key, refusals) = (key.clone(), refusals.clone());
        async move {
            match key.accept(connection).await {
                Ok(connection) => Some(connection),
                Err(error) => {
                    if let Some(reason) = rejection_reason(&error) {
                        refusals.record("", &peer.ip().to_string(), reason);
                    }
                    None
                }
            }
        }
    })
}

/// Returns why a handshake was rejected, or `None` if the peer only probed the port.
fn rejection_reason(error: &io::Error) -> Option<&'static str> {
    match error.get_ref()?.downcast_ref()? {
        rustls::Error::InvalidMessage(_) | rustls::Error::NoCertificatesPresented => {
            Some("it has no cluster key")
        }
        _ => Some("it has a different cluster key"),
    }
}

/// Accepts connections and yields those that `handshake` returns in time.
fn handshakes<C, F>(
    listener: TcpListener,
    handshake: impl Fn(TcpStream, SocketAddr) -> F,
) -> impl Stream<Item = io::Result<C>>
where
    C: Send + 'static,
    F: Future<Output = Option<C>> + Send + 'static,
{
    connections(listener, PENDING_MAX, move |connection, peer, permit| {
        let attempt = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake(connection, peer));
        async move {
            let _permit = permit;
            attempt.await.ok()?
        }
    })
}

/// Accepts connections, runs `handle` on each in a task of its own, and yields what it returns.
/// Dropping the stream closes the listener and aborts the tasks.
///
/// Each connection gets one of `limit` permits. While all are held, further connections wait in the
/// listen backlog.
#[doc(hidden)]
pub fn connections<C, F>(
    listener: TcpListener,
    limit: usize,
    handle: impl Fn(TcpStream, SocketAddr, OwnedSemaphorePermit) -> F,
) -> impl Stream<Item = io::Result<C>>
where
    C: Send + 'static,
    F: Future<Output = Option<C>> + Send + 'static,
{
    let state = (listener, Arc::new(Semaphore::new(limit)), JoinSet::new(), handle);
    stream::unfold(state, async |(listener, permits, mut tasks, handle)| {
        loop {
            tokio::select! {
                // Finished tasks come first, because they may have released their permits.
                biased;
                Some(handled) = tasks.join_next() => {
                    if let Ok(Some(connection)) = handled {
                        return Some((Ok(connection), (listener, permits, tasks, handle)));
                    }
                }
                accepted = accept(&listener, &permits) => match accepted {
                    Ok((connection, peer, permit)) => {
                        tasks.spawn(handle(connection, peer, permit));
                    }
                    Err(error) => {
                        let address = listener.local_addr().ok().map(tracing::field::display);
                        tracing::warn!(%error, address, "cannot accept a connection; retrying");
                        SystemClock.sleep(PAUSE).await;
                    }
                }
            }
        }
    })
}

/// Waits for a permit, and then for a connection.
async fn accept(
    listener: &TcpListener,
    permits: &Arc<Semaphore>,
) -> io::Result<(TcpStream, SocketAddr, OwnedSemaphorePermit)> {
    let permit = Arc::clone(permits).acquire_owned().await.map_err(io::Error::other)?;
    let (connection, peer) = listener.accept().await?;
    // Small replies, such as credits and single rows, must not be delayed. A failure only costs time.
    let _ = connection.set_nodelay(true);
    if let Err(error) = keep_alive(&connection) {
        tracing::debug!(%error, %peer, "a connection has no keep-alive probes");
    }
    Ok((connection, peer, permit))
}

/// Makes the kernel close a connection whose peer has vanished, which frees the locks of its session.
fn keep_alive(connection: &TcpStream) -> io::Result<()> {
    sockopt::set_tcp_keepidle(connection, KEEP_ALIVE_IDLE)?;
    sockopt::set_tcp_keepintvl(connection, KEEP_ALIVE_INTERVAL)?;
    sockopt::set_tcp_keepcnt(connection, KEEP_ALIVE_PROBES)?;
    Ok(sockopt::set_socket_keepalive(connection, true)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_peer_is_given_up_within_a_minute() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (socket, ..) = accept(&listener, &Arc::new(Semaphore::new(1))).await.unwrap();
        assert!(sockopt::socket_keepalive(&socket).unwrap());
        let probes =
            sockopt::tcp_keepintvl(&socket).unwrap() * sockopt::tcp_keepcnt(&socket).unwrap();
        assert_eq!(sockopt::tcp_keepidle(&socket).unwrap() + probes, Duration::from_mins(1));
    }
}
