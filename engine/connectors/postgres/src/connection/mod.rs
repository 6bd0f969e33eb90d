//! Connections to a server: for SQL through `tokio-postgres`, and for [`replication`].

pub(crate) mod fields;
pub(crate) mod replication;
mod tls;

use std::fmt;
use std::time::Duration;

use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::option::{OptionSpec, OptionType};
use rainstorm_core::{Result, secret};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_postgres::config::SslMode;
use tokio_postgres::{Client, Config, NoTls};
use tokio_util::task::AbortOnDropHandle;

pub(crate) use self::tls::{SSL_MODE, SSL_ROOT_CERTIFICATE, Tls};
use crate::error::{Context, of_client, transient};

pub(crate) const USERNAME: OptionSpec =
    OptionSpec::new("username", OptionType::String, "Required. The user.");
pub(crate) const PASSWORD: OptionSpec =
    OptionSpec::new("password", OptionType::String, "The user's password.").secret();

/// The settings that fix the text of values.
pub(crate) const VALUE_FORMATS: [(&str, &str); 7] = [
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO"),
    ("IntervalStyle", "postgres"),
    ("TimeZone", "UTC"),
    ("extra_float_digits", "3"),
    ("bytea_output", "hex"),
    ("array_nulls", "on"),
];
/// The settings that turn off the timeouts that a slow job would meet.
pub(crate) const NO_TIMEOUTS: [(&str, &str); 2] =
    [("statement_timeout", "0"), ("idle_in_transaction_session_timeout", "0")];
pub(crate) const APPLICATION: &str = "rainstorm";
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The time between attempts to reach a server.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(1);

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// A database, and how to log in to it. The user and the password may refer to secrets.
#[derive(Clone)]
pub(crate) struct Server {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) database: String,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) tls: Tls,
    pub(crate) context: ConnectorContext,
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}/{}", self.host, self.port, self.database)
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A session for SQL. Dropping it closes the socket, even during a statement.
pub(crate) struct Connection {
    client: Client,
    _driver: AbortOnDropHandle<()>,
}

impl std::ops::Deref for Connection {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl Connection {
    /// Runs statements that have no parameters.
    pub(crate) async fn run(&self, statements: &str) -> Result<()> {
        self.batch_execute(statements).await.map_err(of_client)
    }
}

impl Server {
    async fn resolved(&self, key: &str, value: &str) -> Result<String> {
        Ok(secret::resolve(key, value, &self.context.storage).await?.expose().to_owned())
    }

    async fn login(&self) -> Result<(String, String)> {
        let user = self.resolved(USERNAME.key, &self.user).await?;
        Ok((user, self.resolved(PASSWORD.key, &self.password).await?))
    }

    async fn socket(&self) -> Result<Box<dyn Socket>> {
        let host = self.resolved("hostname", &self.host).await?;
        let host = host.trim_matches(['[', ']']);
        let socket = TcpStream::connect((host, self.port)).await.map_err(transient)?;
        socket.set_nodelay(true).map_err(transient)?;
        keep_alive(&socket).map_err(transient)?;
        self.tls.negotiate(socket, host, &self.context.storage).await
    }

    /// Makes one attempt to open a session for SQL, which keeps our settings until it ends.
    pub(crate) async fn connect(&self) -> Result<Connection> {
        let connection = self.connect_as(APPLICATION, CONNECT_TIMEOUT).await?;
        let settings = VALUE_FORMATS.iter().chain(&NO_TIMEOUTS);
        let statements: Vec<_> =
            settings.map(|(name, value)| format!("SET {name} = '{value}'")).collect();
        let configured = self.within(CONNECT_TIMEOUT, connection.run(&statements.join("; "))).await;
        configured.during(format_args!("connect to PostgreSQL at {self}"))?;
        Ok(connection)
    }

    /// Makes one attempt to open a connection that has the server's own settings.
    pub(crate) async fn connect_as(
        &self,
        application: &str,
        limit: Duration,
    ) -> Result<Connection> {
        let open = async {
            let ((user, password), mut config) = (self.login().await?, Config::new());
            config.user(user).password(password).dbname(&self.database);
            // The socket is encrypted already, if it is to be.
            config.application_name(application).ssl_mode(SslMode::Disable);
            config.connect_raw(self.socket().await?, NoTls).await.map_err(of_client)
        };
        let opened = self.within(limit, Box::pin(open)).await;
        let (client, driver) = opened.during(format_args!("connect to PostgreSQL at {self}"))?;
        // The client reports that the connection has ended.
        let driver = rainstorm_base::spawn(async move { drop(driver.await) });
        Ok(Connection { client, _driver: AbortOnDropHandle::new(driver) })
    }

    /// Abandons work that takes too long.
    pub(crate) async fn within<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        tokio::select! {
            biased;
            result = work => result,
            () = self.context.clock.sleep(limit) => {
                Err(transient(format!("the server did not answer within {} s", limit.as_secs())))
            }
        }
    }
}

/// Makes a read fail within about a minute if the server's machine has vanished.
fn keep_alive(socket: &TcpStream) -> rustix::io::Result<()> {
    use rustix::net::sockopt;
    sockopt::set_socket_keepalive(socket, true)?;
    sockopt::set_tcp_keepidle(socket, Duration::from_secs(20))?;
    sockopt::set_tcp_keepintvl(socket, Duration::from_secs(5))
}
