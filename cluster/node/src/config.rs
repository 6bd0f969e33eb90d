//! The configuration of a node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::pool::Pool;
use rainstorm_base::time::{ClockRef, SystemClock};
use rainstorm_core::semantics::Dialect;
use rainstorm_http::AllowedOrigin;
use rainstorm_logs::LogFiles;
use rainstorm_net::key::ClusterKey;
use rainstorm_net::local::LocalAccess;
use rainstorm_net::tls::ServerTls;
use rainstorm_sql_service::QueryLimits;
use rainstorm_sql_service::dialects::Dialects;

/// The configuration of a node.
#[derive(Debug, Clone)]
pub struct Config {
    /// The data directory. Only one process can use it at a time.
    pub data: PathBuf,
    /// The node's name, unique in the cluster. The default is derived from its address.
    pub name: Option<String>,
    /// The address to listen on. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// An additional address for metrics and health checks, which does not require the cluster key.
    pub metrics_listen: Option<SocketAddr>,
    /// The `HOST:PORT` at which other nodes reach this one, if it differs from `listen`.
    pub advertise: Option<String>,
    /// The node's failure domain, such as a rack.
    pub zone: Option<String>,
    /// The node's share of the chunks relative to other nodes. The default is 1; with 0 it owns
    /// none.
    pub weight: u8,
    /// The cluster key. Without one, the node admits only local accounts: see [`ClientAccess`].
    pub key: Option<ClusterKey>,
    /// Whether the node is a master. The masters store the file metadata and elect a leader.
    pub master: bool,
    /// Whether the node, when it becomes the leader, resumes the submitted scripts that had not
    /// ended.
    pub takes_up: bool,
    /// The `HOST:PORT` of seed nodes, one of which must answer. A master without seeds rejoins the
    /// cluster of its data directory, or founds a new one.
    pub join: Vec<String>,
    /// The number of tasks of one stage that the node runs at a time, at least 1. With `None` it is
    /// not a worker.
    pub slots: Option<usize>,
    /// Whether a query may read the standard input of this process.
    pub standard_input: bool,
    /// The log files to follow, and log retention.
    pub logs: LogConfig,
    /// The clock, which is the system clock except in tests.
    pub clock: ClockRef,
}

impl Config {
    /// Returns the configuration of a master that founds its own cluster, has no key and runs no
    /// tasks.
    #[must_use]
    pub fn new(data: PathBuf, listen: SocketAddr) -> Self {
        Self {
            data,
            name: None,
            listen,
            metrics_listen: None,
            advertise: None,
            zone: None,
            weight: 1,
            key: None,
            master: true,
            takes_up: false,
            join: Vec::new(),
            slots: None,
            standard_input: false,
            logs: LogConfig::default(),
            clock: Arc::new(SystemClock),
        }
    }
}

/// How clients reach a node without the cluster key.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ClientAccess {
    /// The local accounts that need no credentials.
    pub local: LocalAccess,
    /// The dialect in which all sessions and scripts start.
    #[doc(hidden)]
    pub dialect: Option<Dialect>,
    /// The address at which a master serves the PostgreSQL protocol.
    pub postgres: Option<SocketAddr>,
    /// The dialect in which the sessions at that address start.
    #[doc(hidden)]
    pub postgres_dialect: Option<Dialect>,
    /// The address at which a master serves the HTTP API, the console, and gRPC to users.
    pub http: Option<SocketAddr>,
    /// The names by which clients may call that address, beside `localhost` and the node's own.
    pub allowed_hosts: Vec<String>,
    /// The origins whose pages may use the HTTP API with a token.
    pub allowed_origins: Vec<AllowedOrigin>,
    /// The certificate for both addresses. Only loopback addresses may lack one.
    pub tls: Option<ServerTls>,
    /// How many statements of all clients may run while this master leads.
    #[doc(hidden)]
    pub limits: QueryLimits,
    /// The pool whose jobs and queries this worker runs.
    #[doc(hidden)]
    pub pool: Pool,
}

impl ClientAccess {
    /// Returns the access for these local accounts.
    #[must_use]
    pub fn new(local: LocalAccess) -> Self {
        Self { local, ..Self::default() }
    }

    pub(crate) fn dialects(&self) -> Dialects {
        Dialects { all: self.dialect, postgres_port: self.postgres_dialect }
    }

    /// Sets the address for the PostgreSQL protocol.
    #[must_use]
    pub fn with_postgres(self, postgres: Option<SocketAddr>) -> Self {
        Self { postgres, ..self }
    }

    /// Sets the address for HTTP.
    #[must_use]
    pub fn with_http(self, http: Option<SocketAddr>) -> Self {
        Self { http, ..self }
    }

    /// Sets the further names of that address.
    #[must_use]
    pub fn with_allowed_hosts(self, allowed_hosts: Vec<String>) -> Self {
        Self { allowed_hosts, ..self }
    }

    /// Sets the certificate.
    #[must_use]
    pub fn with_tls(self, tls: Option<ServerTls>) -> Self {
        Self { tls, ..self }
    }
}

/// The log files that a node follows, and its log retention.
#[derive(Debug, Clone)]
pub struct LogConfig {
    /// The log files of other services to follow.
    pub files: Vec<LogFiles>,
    /// How long lines are retained; 7 days by default. In the SDFS archive, the shortest time of
    /// all nodes applies.
    pub kept_time: Duration,
    /// The limit for compressed logs on the node's disk, and separately in the archive; 1 GiB by
    /// default. The oldest lines are deleted first.
    pub kept_bytes: u64,
}

impl Default for LogConfig {
    fn default() -> Self {
        let rainstorm_logs::Config { kept_bytes, kept_time, .. } =
            rainstorm_logs::Config::default();
        Self { files: Vec::new(), kept_time, kept_bytes }
    }
}
