//! A connection to a server, with the TLS set-up that all connectors share.

use std::sync::Arc;

use futures::FutureExt as _;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::option::Options;
use rainstorm_core::{Error, Result};
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, FromRedisValue, RedisError};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_util::either::Either;
use tokio_util::task::AbortOnDropHandle;

use super::options::{Address, TIMEOUT, URL};
use crate::store::{PASSWORD, USERNAME, failure, resolved};
use crate::tls;

/// The codes of the errors after which a later attempt may succeed.
const TRANSIENT: [&str; 8] =
    ["BUSY", "LOADING", "MASTERDOWN", "MISCONF", "NOREPLICAS", "OOM", "READONLY", "TRYAGAIN"];

pub(super) struct Client {
    /// The host and the port.
    server: String,
    pub(super) database: i64,
    connection: MultiplexedConnection,
    _driver: AbortOnDropHandle<()>,
}

impl Client {
    pub(super) async fn connect(options: &Options, context: &ConnectorContext) -> Result<Self> {
        let mut address =
            Address::parse(&resolved(options, &URL, context).await?.unwrap_or_default())?;
        if let Some(username) = resolved(options, &USERNAME, context).await? {
            address.login = address.login.set_username(username);
        }
        if let Some(password) = resolved(options, &PASSWORD, context).await? {
            address.login = address.login.set_password(password);
        }
        let server = format!("{}:{}", address.host, address.port);
        let timeout = options.duration(&TIMEOUT)?.unwrap_or_default();
        tokio::select! {
            client = Self::open(&server, address, options, context).boxed() => client,
            () = context.clock.sleep(timeout) => Err(failure(format!("cannot reach {server}: timed out"), true)),
        }
    }

    async fn open(
        server: &str,
        address: Address,
        options: &Options,
        context: &ConnectorContext,
    ) -> Result<Self> {
        let unreachable = |error: std::io::Error| {
            failure(format_args!("cannot reach {server}: {error}"), !tls::is_refusal(&error))
        };
        let socket =
            TcpStream::connect((&*address.host, address.port)).await.map_err(unreachable)?;
        socket.set_nodelay(true).map_err(unreachable)?;
        let socket = if address.has_tls {
            let name = ServerName::try_from(address.host).map_err(|error| failure(error, false))?;
            let connector =
                TlsConnector::from(Arc::new(tls::client_config(options, context).await?));
            Either::Left(connector.connect(name, socket).await.map_err(unreachable)?)
        } else {
            Either::Right(socket)
        };
        let config = AsyncConnectionConfig::new().set_response_timeout(options.duration(&TIMEOUT)?);
        let opened = MultiplexedConnection::new_with_config(&address.login, socket, config).await;
        let (connection, driver) = opened.map_err(|error| of_server(server, &error))?;
        Ok(Self {
            server: server.to_owned(),
            database: address.login.db(),
            connection,
            _driver: AbortOnDropHandle::new(rainstorm_base::spawn(driver)),
        })
    }

    pub(super) async fn query<T: FromRedisValue>(&mut self, command: &Cmd) -> Result<T> {
        command
            .query_async(&mut self.connection)
            .await
            .map_err(|error| of_server(&self.server, &error))
    }
}

fn of_server(server: &str, error: &RedisError) -> Error {
    let code = error.code().unwrap_or_default();
    let hint = match code {
        "CROSSSLOT" | "MOVED" => "; Redis Cluster is not supported",
        "NOAUTH" => "; set 'password'",
        _ => "",
    };
    failure(
        format_args!("Redis at {server}: {error}{hint}"),
        error.is_io_error() || TRANSIENT.contains(&code),
    )
}
