//! Classifies failed connections by the types of their causes.

use std::error::Error;
use std::io::{self, ErrorKind};

use tokio_rustls::rustls;
use tonic::{ConnectError, Status, TimeoutExpired};

type Cause<'a> = &'a (dyn Error + 'static);

/// Returns the causes of an error, outermost first.
fn causes(error: &dyn Error) -> impl Iterator<Item = Cause<'_>> {
    std::iter::successors(error.source(), |cause| wrapped_by(*cause))
}

/// Returns the next cause. The `source` methods of I/O and HTTP/2 errors would skip it.
fn wrapped_by(error: Cause<'_>) -> Option<Cause<'_>> {
    if let Some(error) = error.downcast_ref::<io::Error>() {
        Some(error.get_ref()?)
    } else if let Some(error) = error.downcast_ref::<h2::Error>() {
        Some(error.get_io()?)
    } else {
        error.source()
    }
}

fn is_keep_alive_timeout(cause: Cause<'_>) -> bool {
    cause.downcast_ref().is_some_and(hyper::Error::is_timeout)
}

/// Returns whether the peer refused the connection, has no route, or stopped answering.
#[must_use]
pub fn is_unreachable(status: &Status) -> bool {
    use ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable, TimedOut};
    causes(status).any(|cause| {
        let kind = cause.downcast_ref().map(io::Error::kind);
        matches!(kind, Some(ConnectionRefused | HostUnreachable | NetworkUnreachable | TimedOut))
            || is_keep_alive_timeout(cause)
    })
}

/// Returns whether an open connection was closed before the reply arrived.
#[must_use]
pub fn is_connection_closed(status: &Status) -> bool {
    // A status that the peer has sent has no cause.
    status.source().is_some()
        && !causes(status).any(|cause| {
            cause.is::<ConnectError>()
                || cause.is::<TimeoutExpired>()
                || is_keep_alive_timeout(cause)
        })
}

/// Describes why a call failed, without transport jargon.
#[must_use]
pub fn describe_failure(status: &Status) -> &str {
    if is_connection_closed(status) { "the connection was closed" } else { status.message() }
}

/// Explains a connection error if it was caused by a different or missing cluster key.
pub fn key_mismatch(error: &dyn Error) -> Option<&'static str> {
    causes(error).find_map(|cause| match cause.downcast_ref::<rustls::Error>() {
        Some(rustls::Error::InvalidCertificate(_)) => Some("it has a different cluster key"),
        Some(rustls::Error::InvalidMessage(_)) => {
            Some("it has no cluster key, but one was given with --cluster-key-file")
        }
        // A TLS alert, read as an HTTP/2 frame, has an invalid size.
        _ => (cause.downcast_ref::<h2::Error>()?.reason()? == h2::Reason::FRAME_SIZE_ERROR)
            .then_some("it may require a cluster key; pass the key with --cluster-key-file"),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rainstorm_proto::membership::ListRequest;
    use rainstorm_proto::membership::membership_client::MembershipClient;
    use tokio::io::AsyncReadExt as _;
    use tokio::net::{TcpListener, TcpSocket};
    use tonic::transport::Endpoint;

    use super::*;
    use crate::dial::{Caller, endpoint};

    async fn listen() -> (TcpListener, Endpoint) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        (listener, endpoint(&address, &Caller::default()).unwrap())
    }

    /// Returns whether a call finds the peer unreachable, and whether it finds the connection closed.
    async fn classify(endpoint: Endpoint) -> (bool, bool) {
        let mut client = MembershipClient::new(endpoint.connect_lazy());
        let status = client.list(ListRequest {}).await.unwrap_err();
        (is_unreachable(&status), is_connection_closed(&status))
    }

    #[tokio::test]
    async fn a_peer_that_refuses_connections_is_unreachable() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = socket.local_addr().unwrap().to_string();
        assert_eq!(classify(endpoint(&address, &Caller::default()).unwrap()).await, (true, false));
    }

    #[tokio::test]
    async fn a_peer_that_answers_no_ping_is_unreachable() {
        let (_silent, endpoint) = listen().await;
        let soon = Duration::from_millis(10);
        let endpoint = endpoint.http2_keep_alive_interval(soon).keep_alive_timeout(soon);
        assert_eq!(classify(endpoint).await, (true, false));
    }

    #[tokio::test]
    async fn a_peer_that_closes_the_connection_is_reachable() {
        let (listener, endpoint) = listen().await;
        rainstorm_base::spawn(async move { listener.accept().await.unwrap().0.read_u8().await });
        assert_eq!(classify(endpoint).await, (false, true));
    }

    #[test]
    fn the_text_of_a_reply_decides_nothing() {
        let status = Status::unavailable("transport error: timed out, invalid peer certificate");
        assert!(!is_unreachable(&status) && !is_connection_closed(&status));
        assert_eq!(key_mismatch(&status), None);
    }
}
