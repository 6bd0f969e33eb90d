//! Connections to a server.

mod tls;

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use mysql_async::prelude::{FromRow, Queryable};
use mysql_async::{Conn, DriverError, OptsBuilder, Row};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Result, secret};

use self::tls::Tls;
use crate::Values;
use crate::error::{Context, of_client, permanent, transient};
use crate::gtid::GtidSet;
use crate::options::{DATABASE, HOST, OWNER, PASSWORD, PORT, USERNAME};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a statement that reads no table may take.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a commit in progress is checked, at first and at last.
const COMMIT_POLLS: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(200)];
/// The size of the largest event that a server sends.
const PACKET_BYTES_MAX: usize = 1 << 30;

/// Overrides every default of the server that changes or limits the rows of a query, or that a slow
/// reader would meet. Text comes in the character set of its column, as it does in the log.
const SESSION: &str = "SET NAMES utf8mb4, character_set_results = NULL, time_zone = '+00:00', \
    sql_mode = 'ALLOW_INVALID_DATES', autocommit = 1, transaction_isolation = 'REPEATABLE-READ', \
    sql_select_limit = 18446744073709551615, sql_big_selects = 1, max_execution_time = 0, \
    net_write_timeout = 86400, wait_timeout = 86400, lock_wait_timeout = 5, \
    information_schema_stats_expiry = 0";

/// A server, and how to log in to it. The host, the user and the password may refer to secrets.
#[derive(Clone)]
pub(crate) struct Server {
    host: String,
    port: u16,
    pub(crate) database: String,
    user: String,
    password: String,
    tls: Tls,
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

impl Server {
    pub(crate) fn parse(options: &Values, context: &ConnectorContext) -> OptionResult<Self> {
        let options = Options::new(options);
        Ok(Self {
            host: options.required(&HOST, OWNER)?.to_owned(),
            port: options.integer(&PORT)?.unwrap_or_default(),
            database: options.required(&DATABASE, OWNER)?.to_owned(),
            user: options.required(&USERNAME, OWNER)?.to_owned(),
            password: options.string(&PASSWORD).unwrap_or_default().to_owned(),
            tls: Tls::parse(&options)?,
            context: context.clone(),
        })
    }

    /// Makes one attempt to open a session.
    pub(crate) async fn connect(&self) -> Result<Connection> {
        let opened = within(&self.context.clock, CONNECT_TIMEOUT, Box::pin(self.open())).await;
        opened.during(format_args!("connect to MySQL at {self}"))
    }

    async fn resolved(&self, key: &str, value: &str) -> Result<String> {
        Ok(secret::resolve(key, value, &self.context.storage).await?.expose().to_owned())
    }

    async fn open(&self) -> Result<Connection> {
        let options = OptsBuilder::default()
            .ip_or_hostname(self.resolved(HOST.key, &self.host).await?.trim_matches(['[', ']']))
            .tcp_port(self.port)
            .user(Some(self.resolved(USERNAME.key, &self.user).await?))
            .pass(Some(self.resolved(PASSWORD.key, &self.password).await?))
            .prefer_socket(false)
            .max_allowed_packet(Some(PACKET_BYTES_MAX))
            .tcp_keepalive(Some(Duration::from_secs(20)));
        let tls = self.tls.client_options(&self.context.storage).await?;
        let client = match Conn::new(options.clone().ssl_opts(tls)).await {
            Err(mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer))
                if self.tls.is_optional() =>
            {
                Conn::new(options).await
            }
            opened => opened,
        };
        let clock = ClockRef::clone(&self.context.clock);
        let mut connection = Connection { client: client.map_err(of_client)?, clock };
        let version: String = connection.row("SELECT VERSION()").await?;
        if version.contains("MariaDB") || connection.client.server_version() < (8, 0, 1) {
            return Err(permanent(format!(
                "the server has version {version}, but {OWNER} needs MySQL 8 or later, and does \
                 not read MariaDB"
            )));
        }
        connection.run(SESSION).await?;
        Ok(connection)
    }
}

/// Abandons work that takes too long.
pub(crate) async fn within<T>(
    clock: &ClockRef,
    limit: Duration,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    tokio::select! {
        biased;
        result = work => result,
        () = clock.sleep(limit) => {
            Err(transient(format!("the server did not answer within {} s", limit.as_secs())))
        }
    }
}

/// A session. It is not used after a statement has been abandoned.
pub(crate) struct Connection {
    pub(crate) client: Conn,
    pub(crate) clock: ClockRef,
}

impl Connection {
    pub(crate) async fn run(&mut self, statement: &str) -> Result<()> {
        self.attempt(statement, &[]).await.map(drop)
    }

    /// Runs a statement. If it fails with one of the `expected` codes, returns that code.
    pub(crate) async fn attempt(
        &mut self,
        statement: &str,
        expected: &[u16],
    ) -> Result<Option<u16>> {
        let run = async {
            match self.client.query_drop(statement).await {
                Err(mysql_async::Error::Server(error)) if expected.contains(&error.code) => {
                    Ok(Some(error.code))
                }
                result => result.map(|()| None).map_err(of_client),
            }
        };
        within(&self.clock, STATEMENT_TIMEOUT, run).await
    }

    pub(crate) async fn rows<T: FromRow>(&mut self, query: &str) -> Result<Vec<T>> {
        let run = async { self.client.query::<Row, _>(query).await.map_err(of_client) };
        let rows = within(&self.clock, STATEMENT_TIMEOUT, run).await?;
        rows.into_iter().map(|row| T::from_row_opt(row).map_err(permanent)).collect()
    }

    pub(crate) async fn row<T: FromRow>(&mut self, query: &str) -> Result<T> {
        let row = self.rows(query).await?.pop();
        row.ok_or_else(|| transient(format!("the server returned no row for {query}")))
    }

    /// Returns transactions that every later snapshot has.
    pub(crate) async fn executed(&mut self) -> Result<GtidSet> {
        GtidSet::parse(&self.row::<String>("SELECT @@GLOBAL.gtid_executed").await?)
    }

    /// Like [`executed`](Self::executed), but also has every transaction that an earlier snapshot or
    /// the log has shown.
    ///
    /// A transaction owns its GTID, enters the log, becomes visible, and only then counts as executed.
    /// So this waits for the present owners.
    pub(crate) async fn settled(&mut self) -> Result<GtidSet> {
        let (mut awaited, [mut pause, pause_max]) = (self.owned().await?, COMMIT_POLLS);
        let start = self.clock.instant();
        while !awaited.is_empty() {
            if self.clock.instant().since(start) > STATEMENT_TIMEOUT {
                return Err(transient("a transaction in gtid_owned has not finished its commit"));
            }
            self.clock.sleep(pause).await;
            pause = pause_max.min(pause * 2);
            awaited = &awaited & &self.owned().await?;
        }
        self.executed().await
    }

    /// Returns `number#thread` for each transaction that owns a GTID.
    async fn owned(&mut self) -> Result<BTreeSet<String>> {
        let owned: String = self.row("SELECT @@GLOBAL.gtid_owned").await?;
        Ok(owned.split([',', ':']).filter(|part| part.contains('#')).map(str::to_owned).collect())
    }
}
