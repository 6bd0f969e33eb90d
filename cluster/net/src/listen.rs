//! Socket and HTTP/2 settings of a server.

use tokio::net::TcpListener;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use crate::dial::{KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT};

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
