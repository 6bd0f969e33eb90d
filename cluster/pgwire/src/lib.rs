//! The PostgreSQL protocol, as an adapter on the sessions of the SQL service.
//!
//! `pgwire` encodes and decodes the messages. The loop around them is ours, because it must bound
//! what a client can hold, and must notice a disconnect while a statement runs.
//!
//! - `startup`: admits a client; `handshake`: TLS; `login`: its password
//! - `connection`, `extended`: the simple and the extended query protocol
//! - `client`: runs a `command` in the client's session
//! - `errors`: PostgreSQL's codes and details, by which tools decide
//! - `settings`: the settings of PostgreSQL that drivers send
//! - `cursor`, `copy`: send the rows of a result
//! - `value`: types, and the text and binary forms of their values
//! - `wire`: the socket; `backends`: the open connections, for cancel requests

mod backends;
mod client;
mod command;
mod connection;
mod copy;
mod cursor;
mod errors;
mod extended;
mod handshake;
mod login;
mod settings;
mod startup;
mod value;
mod wire;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::StreamExt as _;
use object_store::ObjectStore;
use rainstorm_base::runtime::OwnRuntime;
use rainstorm_base::time::ClockRef;
use rainstorm_core::Error;
use rainstorm_core::semantics::Dialect;
use rainstorm_net::accept::connections;
use rainstorm_net::local::LocalAccess;
use rainstorm_net::route::Route;
use rainstorm_net::tls::ServerTls;
use rainstorm_sql_service::Current;
use rainstorm_sql_service::service::leader::Leaders;
use rainstorm_sql_service::users::throttle::Throttle;
use rustix::process::{Resource, getrlimit};
use tokio::net::TcpListener;
use tokio::runtime::Builder;

use self::backends::Backends;
use self::startup::Admission;

/// The most sessions of one master. They also get at most half of its file descriptors.
const SESSIONS_MAX: u64 = 4096;
/// How many further connections may be starting, for example to cancel a query.
const STARTING_MAX: usize = 128;

/// Serves PostgreSQL clients until it is dropped.
///
/// It has threads of its own, so that converting results delays neither Raft nor gossip.
pub struct PostgresServer {
    _runtime: OwnRuntime,
    address: SocketAddr,
}

impl PostgresServer {
    /// Starts serving users. At a loopback address, a cluster without users serves the accounts that
    /// `access` admits, as admins. At any other address, clients must use `tls`. `own` is the master
    /// of this process.
    ///
    /// # Errors
    /// `Io` if the threads cannot be started.
    pub fn start(
        listener: TcpListener,
        access: LocalAccess,
        tls: Option<ServerTls>,
        (leader, own): (Route, Option<Current>),
        files: Arc<dyn ObjectStore>,
        clock: ClockRef,
    ) -> Result<Self, Error> {
        let leaders = Leaders::new(leader, Arc::clone(&clock)).beside(own, files);
        Self::start_for(leaders, None, listener, access, tls, clock)
    }

    /// Like [`start`](Self::start), with the way in which sessions reach the masters, and their dialect.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    #[doc(hidden)]
    pub fn start_for(
        leaders: Leaders,
        dialect: Option<Dialect>,
        listener: TcpListener,
        access: LocalAccess,
        tls: Option<ServerTls>,
        clock: ClockRef,
    ) -> Result<Self, Error> {
        let failed = |error| Error::io("start the PostgreSQL server", error);
        let address = listener.local_addr().map_err(failed)?;
        let listener = listener.into_std().map_err(failed)?;
        let mut builder = Builder::new_multi_thread();
        builder
            .thread_name("postgres")
            .thread_stack_size(rainstorm_base::threads::STATEMENT_STACK_BYTES);
        let runtime = OwnRuntime::start(&mut builder);
        let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let admission = Admission {
            local: address.ip().is_loopback().then_some(access),
            tls,
            dialect,
            throttle: Throttle::new("postgres", clock),
            backends: Backends::new(SESSIONS_MAX.min(descriptors / 2) as usize),
            leaders: Arc::new(leaders),
        };
        let runtime = runtime.map_err(failed)?;
        rainstorm_base::spawn_on(&runtime, async move {
            if let Err(error) = serve(listener, Arc::new(admission)).await {
                tracing::error!(%error, "the PostgreSQL server has stopped");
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

async fn serve(listener: std::net::TcpListener, admission: Arc<Admission>) -> io::Result<()> {
    let limit = admission.backends.capacity() + STARTING_MAX;
    let served = connections(TcpListener::from_std(listener)?, limit, move |socket, _, permit| {
        let admission = Arc::clone(&admission);
        async move {
            let _permit = permit;
            let connection = Box::pin(admission.admit(socket)).await?;
            Box::pin(connection.serve()).await;
            Some(())
        }
    });
    served.count().await;
    Ok(())
}
