//! Keeps other local accounts from the services of a node that has no cluster key.
//!
//! Their connections go to a second server, which has only the metrics and the health checks. So a
//! new service is closed to them without any check of its own.

use std::io;

use axum::body::Body;
use futures::{Stream, TryStreamExt as _, future};
use rainstorm_net::local::LocalAccess;
use rainstorm_net::refusals::Refusals;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::TcpConnectInfo;

/// How many connections may wait for the second server. Further ones are closed.
const QUEUED_CONNECTIONS: usize = 256;

/// Returns the connections that `access` admits, and serves only `open_routes` to the others.
pub(super) fn admitted(
    connections: impl Stream<Item = io::Result<TcpStream>>,
    access: LocalAccess,
    open_routes: Routes,
    refusals: Refusals,
) -> impl Stream<Item = io::Result<TcpStream>> {
    let (others, queue) = mpsc::channel(QUEUED_CONNECTIONS);
    let server =
        AbortOnDropHandle::new(rainstorm_base::spawn(serve_others(queue, open_routes, refusals)));
    connections.try_filter_map(move |connection| {
        // The second server runs as long as this stream exists.
        let _ = &server;
        future::ok(match access.check(&connection) {
            Ok(()) => Some(connection),
            Err(reason) => {
                tracing::debug!(reason, "a connection is limited to metrics and health checks");
                drop(others.try_send(connection));
                None
            }
        })
    })
}

async fn serve_others(mut queue: mpsc::Receiver<TcpStream>, routes: Routes, refusals: Refusals) {
    let refuse = move |request: axum::extract::Request| {
        let peer = request.extensions().get().and_then(TcpConnectInfo::remote_addr);
        let peer = peer.map_or_default(|it| it.ip().to_string());
        refusals.record("", &peer, "it belongs to another account, and --trust-local is not set");
        future::ready(Status::permission_denied(LocalAccess::REFUSAL).into_http::<Body>())
    };
    let routes = routes.into_axum_router().fallback(refuse);
    let connections = futures::stream::poll_fn(|context| {
        queue.poll_recv(context).map(|connection| connection.map(io::Result::Ok))
    });
    let server = Server::builder().accept_http1(true).add_routes(routes.into());
    if let Err(error) = server.serve_with_incoming(connections).await {
        tracing::error!(%error, "the server for other accounts has stopped");
    }
}
