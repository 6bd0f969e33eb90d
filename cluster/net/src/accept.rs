//! Connections from others: the one place that accepts them.
//!
//! In a cluster that has a key whoever connects shows it before anything else, and so does this side. The log says
//! who was turned away.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::stream::{self, Stream};
use rainstorm_base::time::{Clock as _, SystemClock};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, rustls};

use crate::refusals::Refusals;

/// How long somebody may take to show its key, or to say anything.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Connections on which that is awaited. More wait in the listener.
const HANDSHAKES_MAX: usize = 1024;
/// How long nothing is accepted after that has failed, as where too many files are open.
const PAUSE: Duration = Duration::from_millis(100);
/// What the first message of TLS begins with.
const TLS_HANDSHAKE: u8 = 22;

/// Accepts connections in the open.
pub fn open(
    listener: TcpListener,
    refusals: Refusals,
) -> impl Stream<Item = io::Result<TcpStream>> {
    accept(listener, move |connection, peer| {
        let refusals = refusals.clone();
        async move {
            let mut first = [0];
            if connection.peek(&mut first).await.ok()? == 0 {
                return None;
            }
            if first[0] == TLS_HANDSHAKE {
                // The answer is not what it expects, from which it knows.
                let reason = "it has a cluster key, and this cluster has none";
                refusals.record("", &peer.ip().to_string(), reason);
            }
            Some(connection)
        }
    })
}

/// Accepts connections of those that have the cluster's key.
pub fn sealed(
    listener: TcpListener,
    key: TlsAcceptor,
    refusals: Refusals,
) -> impl Stream<Item = io::Result<TlsStream<TcpStream>>> {
    accept(listener, move |connection, peer| {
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

/// Tells what is wrong with the key of somebody who was not let in. One that has only looked whether somebody
/// listens has done nothing wrong.
fn rejection_reason(error: &io::Error) -> Option<&'static str> {
    match error.get_ref()?.downcast_ref()? {
        rustls::Error::InvalidMessage(_) | rustls::Error::NoCertificatesPresented => {
            Some("it has no cluster key")
        }
        _ => Some("its cluster key is another one"),
    }
}

/// Accepts connections and hands those on that `handshake` returns. Nobody waits for somebody else's greeting.
fn accept<C, F>(
    listener: TcpListener,
    handshake: impl Fn(TcpStream, SocketAddr) -> F,
) -> impl Stream<Item = io::Result<C>>
where
    C: Send + 'static,
    F: Future<Output = Option<C>> + Send + 'static,
{
    let handshakes = JoinSet::new();
    stream::unfold(
        (listener, handshakes, handshake),
        async |(listener, mut handshakes, handshake)| {
            loop {
                tokio::select! {
                    Some(connection) = handshakes.join_next() => {
                        if let Ok(Ok(Some(connection))) = connection {
                            return Some((Ok(connection), (listener, handshakes, handshake)));
                        }
                    }
                    accepted = listener.accept(), if handshakes.len() < HANDSHAKES_MAX => match accepted {
                        Ok((connection, peer)) => {
                            // Small answers, such as credits and single rows, do not wait for anything.
                            let _ = connection.set_nodelay(true);
                            let pending = handshake(connection, peer);
                            handshakes.spawn(tokio::time::timeout(HANDSHAKE_TIMEOUT, pending));
                        }
                        Err(error) => {
                            tracing::warn!(%error, "connections are not accepted for a moment");
                            SystemClock.sleep(PAUSE).await;
                        }
                    }
                }
            }
        },
    )
}
