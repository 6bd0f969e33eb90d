//! A node's listeners and the services on them.

use std::net::SocketAddr;

use axum::response::Redirect;
use axum::routing::get;
use futures::FutureExt as _;
use rainstorm_core::Error;
use rainstorm_net::accept;
use rainstorm_net::dial::FRAME_BYTES_MAX;
use rainstorm_net::key::ClusterKey;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_net::link::Links;
use rainstorm_net::local::LocalAccess;
use rainstorm_net::refusals::Refusals;
use rainstorm_proto::chunks::chunks_server;
use rainstorm_proto::files::files_server;
use rainstorm_proto::masters::masters_server;
use rainstorm_sdfs::{ChunksServer, FilesServer, MastersServer};
use rainstorm_sql_service::{
    alignment_service, client_service, current_worker_service, ingest_service, replica_service,
    session_service, statement_service, timeline_service, user_service,
};
use rainstorm_worker::Worker;
use tokio::net::{TcpListener, UdpSocket};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::service::{InterceptorLayer, Routes};
use tonic::transport::Server;

use super::admission::admitted;
use super::logging::Logging;
use super::worker_role::WorkerRole;
use crate::config::{ClientAccess, Config};
use crate::monitor::{Monitor, http};

/// How many ports are tried if the configured port is 0.
const PORT_TRIES: u32 = 100;

pub(super) struct Listeners {
    services: TcpListener,
    metrics: Option<TcpListener>,
    local: LocalAccess,
}

impl Listeners {
    /// Binds the listeners and the gossip socket.
    pub(super) async fn bind(
        config: &Config,
        access: &ClientAccess,
    ) -> Result<(Self, UdpSocket), Error> {
        let (services, socket) = bind(config.listen).await?;
        let metrics = match config.metrics_listen {
            Some(at) => Some(TcpListener::bind(at).await.map_err(|error| failed(at, error))?),
            None => None,
        };
        Ok((Self { services, metrics, local: access.local }, socket))
    }

    /// Answers health checks while the node searches for its cluster.
    pub(super) async fn while_joining<T>(&self, search: impl Future<Output = T>) -> T {
        with_health_checks(self.metrics.as_ref(), search).await
    }

    /// Serves only `routes` and health checks until `work` is done, and then closes the listeners.
    pub(super) async fn serve_during<T>(
        self,
        routes: Routes,
        config: &Config,
        work: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let (server, refusals) =
            (Server::builder().add_routes(routes), Refusals::new(config.clock.clone()));
        let key = config.key.as_ref().map(ClusterKey::tls_acceptor).transpose();
        let serve = match key.map_err(|error| Error::Internal(error.to_string()))? {
            Some(key) => {
                server.serve_with_incoming(accept::sealed(self.services, key, refusals)).boxed()
            }
            None => server.serve_with_incoming(accept::open(self.services, refusals)).boxed(),
        };
        tokio::select! {
            result = with_health_checks(self.metrics.as_ref(), work) => Ok(result),
            stopped = serve => Err(Error::Internal(format!("the server has stopped: {stopped:?}"))),
        }
    }

    /// Returns the address that the node advertises.
    pub(super) fn address(&self, config: &Config) -> Result<String, Error> {
        let address = self.services.local_addr().map_err(|error| failed(config.listen, error))?;
        Ok(config.advertise.clone().unwrap_or_else(|| address.to_string()))
    }
}

async fn with_health_checks<T>(listener: Option<&TcpListener>, work: impl Future<Output = T>) -> T {
    let serve = async {
        if let Some(listener) = listener {
            http::serve_joining(listener).await;
        }
        std::future::pending().await
    };
    tokio::select! {
        result = work => result,
        never = serve => never,
    }
}

/// Binds a listener for users, if there is to be one.
pub(super) async fn bind_public(
    at: Option<SocketAddr>,
    access: &ClientAccess,
) -> Result<Option<TcpListener>, Error> {
    let Some(at) = at else { return Ok(None) };
    if !at.ip().is_loopback() && access.tls.is_none() {
        return Err(Error::Invalid(format!(
            "refusing to serve users on {at} without TLS: add --tls-cert-file and --tls-key-file, \
             or use a loopback address such as 127.0.0.1:{}",
            at.port()
        )));
    }
    TcpListener::bind(at).await.map(Some).map_err(|error| failed(at, error))
}

/// Returns the URL at which a browser on this machine reaches a listener.
pub(super) fn console_url(listener: &TcpListener, access: &ClientAccess) -> Option<String> {
    let scheme = if access.tls.is_some() { "https" } else { "http" };
    Some(match listener.local_addr().ok()? {
        at if at.ip().is_unspecified() => format!("{scheme}://localhost:{}", at.port()),
        at => format!("{scheme}://{at}"),
    })
}

/// Sends a browser that opens the node's own port to the console.
fn with_redirect(routes: Routes, console_url: Option<String>) -> Routes {
    let Some(url) = console_url else { return routes };
    routes.into_axum_router().route("/", get(Redirect::temporary(&url))).into()
}

fn failed(listen: SocketAddr, error: std::io::Error) -> Error {
    Error::io(format!("listen on {listen}"), error)
}

/// Binds the TCP listener and the gossip socket to the same port. For port 0, finds a port that is
/// free for both.
async fn bind(listen: SocketAddr) -> Result<(TcpListener, UdpSocket), Error> {
    let mut tries = PORT_TRIES;
    loop {
        let listener = TcpListener::bind(listen).await.map_err(|error| failed(listen, error))?;
        let address = listener.local_addr().map_err(|error| failed(listen, error))?;
        match UdpSocket::bind(address).await {
            Ok(socket) => return Ok((listener, socket)),
            Err(_) if listen.port() == 0 && tries > 0 => tries -= 1,
            Err(error) => return Err(failed(address, error)),
        }
    }
}

/// Starts serving the node's gRPC services and HTTP routes.
pub(super) fn serve(
    parts: Monitor,
    worker_role: Option<&WorkerRole>,
    log: &Logging,
    Listeners { services: listener, metrics, local }: Listeners,
    console_url: Option<String>,
    stop: &CancellationToken,
) -> Result<JoinHandle<()>, Error> {
    let (context, gossip) = (&parts.node, &parts.gossip);
    let masters = parts.files.clone().map(|files| {
        masters_server::MastersServer::new(MastersServer(files))
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    });
    let files = parts.files.clone().map(|files| {
        files_server::FilesServer::new(FilesServer::new(files))
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    });
    let (caller, refusals) = (context.caller.clone(), gossip.refusals().clone());
    let key = caller.key().map(ClusterKey::tls_acceptor).transpose();
    let key = key.map_err(|error| Error::Internal(error.to_string()))?;
    let (guard, worker) = (refusals.clone(), parts.worker.clone());
    let serve = move |link| worker.as_ref().map_or((), |worker| worker.serve_link(link));
    let links = Links { own: caller.clone(), refusals: refusals.clone(), serve };
    let server = rainstorm_net::listen::tuned(Server::builder())
        .accept_http1(true)
        .max_frame_size(FRAME_BYTES_MAX)
        .layer(InterceptorLayer::new(move |request| guard.guard(&caller, request)))
        .add_routes(with_redirect(http::routes(parts.clone()), console_url))
        .add_service(parts.service())
        .add_service(gossip.current_service())
        .add_service(chunk_service(ChunksServer(parts.chunks.clone())))
        .add_service(log.service(context))
        .add_optional_service(files)
        .add_optional_service(masters)
        .add_optional_service(parts.current.clone().map(client_service))
        .add_optional_service(parts.current.clone().map(session_service))
        .add_optional_service(parts.current.clone().map(statement_service))
        .add_optional_service(parts.current.clone().map(rainstorm_project::project_service))
        .add_optional_service(parts.current.clone().map(user_service))
        .add_optional_service(parts.current.clone().map(ingest_service))
        .add_optional_service(parts.current.clone().map(current_worker_service))
        .add_optional_service(parts.current.clone().map(alignment_service))
        .add_optional_service(parts.current.clone().map(timeline_service))
        .add_optional_service(parts.current.clone().map(replica_service))
        .add_optional_service(parts.worker.as_ref().map(Worker::current_service))
        .add_optional_service(parts.worker.as_ref().map(Worker::notices_service))
        .add_optional_service(parts.worker.as_ref().map(Worker::outbox_service))
        .add_optional_service(worker_role.map(WorkerRole::query_service));
    let stopped = stop.clone().cancelled_owned();
    Ok(rainstorm_base::spawn(async move {
        let open_routes = http::routes(parts.clone());
        let metrics = metrics.map(|listener| rainstorm_base::spawn(http::serve(parts, listener)));
        let _metrics = metrics.map(AbortOnDropHandle::new);
        let served = if let Some(key) = key {
            let connections = links.among_sealed(accept::sealed(listener, key, refusals));
            Box::pin(server.serve_with_incoming_shutdown(connections, stopped)).await
        } else {
            let connections = accept::open(listener, refusals.clone());
            let connections = links.among_open(admitted(connections, local, open_routes, refusals));
            Box::pin(server.serve_with_incoming_shutdown(connections, stopped)).await
        };
        if let Err(error) = served {
            tracing::error!(error = %error, "the node's server has stopped");
        }
    }))
}

fn chunk_service(chunks: ChunksServer) -> chunks_server::ChunksServer<ChunksServer> {
    chunks_server::ChunksServer::new(chunks)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}
