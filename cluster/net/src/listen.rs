//! Socket and HTTP/2 settings of a server.

use tokio::net::TcpListener;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use crate::dial::{KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT};

/// Configures a server for channels between workers: unlimited streams per connection, and
/// keep-alive pings to detect dead clients.
#[must_use]
pub fn tuned(server: Server) -> Server {
    server
        .max_concurrent_streams(None)
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
}

/// Returns the connections of a listener, with `TCP_NODELAY`.
///
/// The server's own setting does not apply to connections that are passed to it. Without it, small
/// replies such as credits wait until earlier data is acknowledged.
#[must_use]
pub fn incoming(listener: TcpListener) -> TcpIncoming {
    TcpIncoming::from(listener).with_nodelay(Some(true))
}
