//! The listener at which users reach the cluster without the key: the HTTP API, the web console,
//! and the gRPC calls of the command line.
//!
//! - `socket`: accepts a bounded number of connections
//! - `origin`: refuses foreign hosts and cross-site requests
//! - `cors`: admits the pages of allowed origins
//! - `console`: the files of the web console
//! - `api`: the routes under `/api/v1`
//! - `calls`: passes the few gRPC calls that users have on to the leader
//! - `login`: checks the credentials of a request, before its body is read
//! - `error`: the one shape of all errors

mod api;
mod calls;
mod console;
mod cors;
mod error;
mod login;
mod origin;
mod socket;

use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::Response;
use axum::routing::{MethodRouter, get_service};
use object_store::ObjectStore;
use rainstorm_base::runtime::OwnRuntime;
use rainstorm_base::time::ClockRef;
use rainstorm_core::Error;
use rainstorm_membership::MembershipRef;
use rainstorm_net::local::LocalAccess;
use rainstorm_net::route::Route;
use rainstorm_net::tls::ServerTls;
use rainstorm_proto::client::client_server::ClientServer;
use rainstorm_proto::session::sessions_server::SessionsServer;
use rainstorm_proto::session::statements_server::StatementsServer;
use rainstorm_sql_service::Replicas;
use rainstorm_sql_service::service::leader::Leaders;
use rainstorm_sql_service::users::throttle::Throttle;
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tonic::codegen::Service as _;
use tonic::service::Routes;
use tonic::transport::Server;

use self::api::Api;
use self::calls::{Calls, needs_key};
pub use self::cors::AllowedOrigin;
use self::error::{ApiError, Code};
use self::login::Logins;
use self::origin::Allowed;
use self::socket::Admission;

/// The largest gRPC request. It holds the largest script.
const REQUEST_BYTES_MAX: usize = 32 << 20;
/// The most calls in progress on one connection.
const CALLS_MAX: u32 = 32;
/// Requests are served by one thread for every two cores, and at least by this many. As many more hash passwords.
const THREADS_MIN: usize = 2;

/// What an [`HttpServer`] needs from its node.
pub struct HttpConfig {
    /// The certificate. With one, all clients must use TLS.
    pub tls: Option<ServerTls>,
    /// The accounts that are admins at a loopback address while the cluster has no users.
    pub local: LocalAccess,
    /// The names by which clients may call the server, beside `localhost` and its own address.
    pub allowed_hosts: Vec<String>,
    /// The routes `/metrics`, `/healthz` and `/readyz`.
    pub monitoring: Router,
    /// The route to the leading master.
    pub leader: Route,
    /// The cluster's members.
    pub members: MembershipRef,
    /// SDFS.
    pub files: Arc<dyn ObjectStore>,
    /// The clock.
    pub clock: ClockRef,
}

/// Serves users until it is dropped. It has threads of its own, so that they delay neither Raft nor
/// gossip.
pub struct HttpServer {
    _runtime: OwnRuntime,
    address: SocketAddr,
}

impl HttpServer {
    /// Starts serving.
    ///
    /// # Errors
    /// `Io` if the threads cannot be started.
    pub fn start(listener: TcpListener, config: HttpConfig) -> Result<Self, Error> {
        Self::start_with_origins(listener, config, Vec::new())
    }

    /// Starts serving, and lets the pages of these origins use the API with a token.
    ///
    /// # Errors
    /// `Io` if the threads cannot be started.
    pub fn start_with_origins(
        listener: TcpListener,
        config: HttpConfig,
        origins: Vec<AllowedOrigin>,
    ) -> Result<Self, Error> {
        Self::start_with_replicas(listener, config, origins, None)
    }

    /// Like [`start_with_origins`](Self::start_with_origins), and serves reads while another master leads.
    ///
    /// # Errors
    /// `Io` if the threads cannot be started.
    #[doc(hidden)]
    pub fn start_with_replicas(
        listener: TcpListener,
        config: HttpConfig,
        origins: Vec<AllowedOrigin>,
        replicas: Option<Replicas>,
    ) -> Result<Self, Error> {
        let failed = |error| Error::io("start the HTTP server", error);
        let address = listener.local_addr().map_err(failed)?;
        let listener = listener.into_std().map_err(failed)?;
        let mut builder = Builder::new_multi_thread();
        let threads = (rainstorm_base::threads::cores() / 2).max(THREADS_MIN);
        builder.thread_name("http").worker_threads(threads).max_blocking_threads(threads);
        builder.thread_stack_size(rainstorm_base::threads::STATEMENT_STACK_BYTES);
        let runtime = OwnRuntime::start(&mut builder).map_err(failed)?;
        rainstorm_base::spawn_on(&runtime, async move {
            if let Err(error) = serve(listener, config, origins, replicas).await {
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
    config: HttpConfig,
    origins: Vec<AllowedOrigin>,
    replicas: Option<Replicas>,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let HttpConfig { tls, local, allowed_hosts, monitoring, leader, members, files, clock } =
        config;
    let caller = leader.caller().clone();
    let leaders = Arc::new(Leaders::new(leader, Arc::clone(&clock)).with_replicas(replicas));
    let throttle = Throttle::new("http", Arc::clone(&clock));
    let logins = Arc::new(Logins { leaders: Arc::clone(&leaders), throttle });
    let api = Api::new(leaders, caller, members, files, Arc::clone(&clock));
    let authenticated = from_fn_with_state(Arc::clone(&logins), login::authenticate);
    let metrics: MethodRouter = get_service(monitoring.clone()).layer(from_fn(api::for_readers));
    let allowed = Arc::new(Allowed { hosts: allowed_hosts, origins });
    let routes = api::routes(api)
        .route_layer(authenticated.clone())
        .merge(api::description())
        .merge(console::routes())
        .method_not_allowed_fallback(async || ApiError::of(Code::MethodNotAllowed))
        .fallback(async || ApiError::new(Code::NotFound, "there is no such route"))
        .layer(from_fn_with_state(allowed, origin::check))
        .route("/metrics", metrics.layer(authenticated))
        .route("/healthz", get_service(monitoring.clone()))
        .route("/readyz", get_service(monitoring))
        .layer(from_fn(origin::add_headers))
        .layer(from_fn_with_state(grpc_routes(logins), divert_grpc));
    let local = listener.local_addr()?.ip().is_loopback().then_some(local);
    let admission = Admission { tls: tls.as_ref().map(ServerTls::for_http), local, clock };
    let connections = socket::accept(TcpListener::from_std(listener)?, admission);
    let server = rainstorm_net::listen::tuned(Server::builder()).accept_http1(true);
    let mut server = server.max_concurrent_streams(CALLS_MAX);
    Ok(server.add_routes(routes.into()).serve_with_incoming(connections).await?)
}

fn grpc_routes(logins: Arc<Logins>) -> Router {
    let calls = Calls(Arc::clone(&logins.leaders));
    let client = ClientServer::new(calls.clone()).max_decoding_message_size(REQUEST_BYTES_MAX);
    let statements =
        StatementsServer::new(calls.clone()).max_decoding_message_size(REQUEST_BYTES_MAX);
    let sessions = SessionsServer::new(calls).max_decoding_message_size(REQUEST_BYTES_MAX);
    let routes =
        Routes::new(client).add_service(statements).add_service(sessions).into_axum_router();
    // The layer is added last, so that it covers every route.
    routes
        .fallback(|| ready(needs_key().into_http::<Body>()))
        .layer(from_fn_with_state(logins, login::authenticate_call))
}

/// Passes gRPC calls to their own routes. These always need a password, so any host may be named.
async fn divert_grpc(State(mut grpc): State<Router>, request: Request, next: Next) -> Response {
    let kind = request.headers().get(CONTENT_TYPE);
    if !kind.is_some_and(|it| it.as_bytes().starts_with(b"application/grpc")) {
        return next.run(request).await;
    }
    let Ok(response) = grpc.call(request).await;
    response
}
