//! The listener at which users reach the cluster over gRPC, with a password and without the key.
//!
//! - `socket`: accepts a bounded number of connections
//! - `login`: checks the password of every request, before it is routed or read
//! - `calls`: passes the few calls that users have on to the leader

mod calls;
mod login;
mod socket;

use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Body;
use axum::middleware::from_fn_with_state;
use rainstorm_base::runtime::OwnRuntime;
use rainstorm_base::time::ClockRef;
use rainstorm_engine::Error;
use rainstorm_net::route::Route;
use rainstorm_net::tls::ServerTls;
use rainstorm_proto::client::client_server::ClientServer;
use rainstorm_proto::session::sessions_server::SessionsServer;
use rainstorm_proto::session::statements_server::StatementsServer;
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tonic::service::Routes;
use tonic::transport::Server;

use self::calls::{Calls, needs_key};
use self::login::Logins;
use crate::service::leader::Leaders;
use crate::users::throttle::Throttle;

/// The largest request. It holds the largest script.
const REQUEST_BYTES_MAX: usize = 32 << 20;
/// The most calls in progress on one connection.
const CALLS_MAX: u32 = 32;
/// How many threads pass calls on, and how many more hash passwords.
const THREADS: usize = 2;

/// Serves users until it is dropped. It has threads of its own, so that they delay neither Raft nor
/// gossip.
pub struct HttpServer {
    _runtime: OwnRuntime,
    address: SocketAddr,
}

impl HttpServer {
    /// Starts serving. With `tls`, all clients must use it.
    ///
    /// # Errors
    /// `Io` if the threads cannot be started.
    pub fn start(
        listener: TcpListener,
        tls: Option<&ServerTls>,
        leader: Route,
        clock: ClockRef,
    ) -> Result<Self, Error> {
        let failed = |error| Error::io("start the HTTP server", error);
        let address = listener.local_addr().map_err(failed)?;
        let (listener, tls) = (listener.into_std().map_err(failed)?, tls.map(ServerTls::for_http2));
        let mut builder = Builder::new_multi_thread();
        builder.thread_name("http").worker_threads(THREADS).max_blocking_threads(THREADS);
        let runtime = OwnRuntime::start(&mut builder).map_err(failed)?;
        runtime.spawn(async move {
            if let Err(error) = serve(listener, tls, leader, clock).await {
                tracing::error!(%error, "the HTTP server has stopped");
            }
        });
        Ok(Self { _runtime: runtime, address })
    }

    /// Returns the address that it listens on.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

async fn serve(
    listener: std::net::TcpListener,
    tls: Option<ServerTls>,
    leader: Route,
    clock: ClockRef,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let leaders = Arc::new(Leaders::new(leader, Arc::clone(&clock)));
    let (calls, throttle) = (Calls(Arc::clone(&leaders)), Throttle::new(Arc::clone(&clock)));
    let client = ClientServer::new(calls.clone()).max_decoding_message_size(REQUEST_BYTES_MAX);
    let statements =
        StatementsServer::new(calls.clone()).max_decoding_message_size(REQUEST_BYTES_MAX);
    let sessions = SessionsServer::new(calls).max_decoding_message_size(REQUEST_BYTES_MAX);
    let routes =
        Routes::new(client).add_service(statements).add_service(sessions).into_axum_router();
    // The layer is added last, so that it covers every route.
    let routes = routes
        .fallback(|| ready(needs_key().into_http::<Body>()))
        .layer(from_fn_with_state(Arc::new(Logins { leaders, throttle }), login::authenticate));
    let mut server =
        rainstorm_net::listen::tuned(Server::builder()).max_concurrent_streams(CALLS_MAX);
    let connections = socket::accept(TcpListener::from_std(listener)?, tls, clock);
    Ok(server.add_routes(routes.into()).serve_with_incoming(connections).await?)
}
