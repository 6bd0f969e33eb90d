//! PostgreSQL as the target of an outbox.
//!
//! The ledger is a table of (writer, key, value). It also has a *fence* for each lane: the token of
//! the only session that may commit. A transaction locks that row and checks it before its commit.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::connector::outbox::{Entries, Lane, Session, Target, Visibility};
use rainstorm_core::option::{OptionResult, Options};
use tokio::sync::Mutex;
use tokio_postgres::error::SqlState;

use super::SinkTable;
use super::transaction::Transactions;
use crate::catalog::quoted;
use crate::connection::Connection;
use crate::error::{Context, of_client, transient};
use crate::jdbc::options::{LEDGER, WRITER_NAME};

/// Precedes the keys of the fences.
const FENCE: &str = "fence/";
/// The longest that a call waits. It exceeds the time after which the server ends a transaction
/// whose writer hangs.
const TIMEOUT: Duration = Duration::from_mins(3);

/// The rows of one writer in the ledger's table.
#[derive(Debug, Clone)]
struct Ledger {
    /// The quoted name of the table.
    table: String,
    writer: String,
}

impl Ledger {
    async fn put(&self, connection: &Connection, key: &str, value: &str) -> Result<()> {
        let upsert = format!(
            "INSERT INTO {} (writer, key, value) VALUES ($1, $2, $3) \
             ON CONFLICT (writer, key) DO UPDATE SET value = excluded.value",
            self.table
        );
        connection
            .execute(&upsert, &[&self.writer, &key, &value])
            .await
            .map(drop)
            .map_err(of_client)
    }

    async fn create(&self, connection: &Connection) -> Result<()> {
        // Even IF NOT EXISTS needs the privilege to create.
        let found =
            connection.query_one("SELECT to_regclass($1) IS NOT NULL", &[&self.table]).await;
        if found.map_err(of_client)?.get(0) {
            return Ok(());
        }
        let create = format!(
            "CREATE TABLE {} (writer text, key text, value text NOT NULL, PRIMARY KEY (writer, key))",
            self.table
        );
        let raced =
            [SqlState::DUPLICATE_TABLE, SqlState::DUPLICATE_OBJECT, SqlState::UNIQUE_VIOLATION];
        match connection.batch_execute(&create).await {
            Err(error) if error.code().is_some_and(|code| raced.contains(code)) => Ok(()),
            created => created.map_err(of_client).during(format_args!("run {create}")),
        }
    }
}

pub(super) struct PostgresTarget {
    table: Arc<SinkTable>,
    ledger: Ledger,
    /// The connection for the ledger, while no call uses it.
    idle: Mutex<Option<Connection>>,
}

impl std::fmt::Debug for PostgresTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.ledger.fmt(f)
    }
}

impl PostgresTarget {
    pub(super) fn new(table: &Arc<SinkTable>, options: &Options) -> OptionResult<Self> {
        let writer =
            options.string(&WRITER_NAME).map_or_else(|| table.jdbc.name.join("."), str::to_owned);
        let ledger = Ledger { table: quoted(&table.jdbc.name_in(options, &LEDGER)?), writer };
        Ok(Self { table: Arc::clone(table), ledger, idle: Mutex::default() })
    }

    async fn connection(&self) -> Result<Connection> {
        let idle = self.idle.lock().await.take();
        match idle.filter(|connection| !connection.is_closed()) {
            Some(connection) => Ok(connection),
            None => self.table.jdbc.server.connect().await,
        }
    }
}

/// Limits the time of a call, and names the table in its error.
async fn call<T>(table: &SinkTable, work: impl Future<Output = Result<T>>) -> Result<T> {
    table.jdbc.server.within(TIMEOUT, work).await.during(table.action())
}

#[async_trait]
impl Target for PostgresTarget {
    fn ledger_name(&self) -> String {
        format!("table {} for '{}' = '{}'", self.ledger.table, WRITER_NAME.key, self.ledger.writer)
    }

    async fn prepare(&self) -> Result<()> {
        call(&self.table, async {
            self.table.check().await?;
            self.ledger.create(&self.connection().await?).await
        })
        .await
    }

    async fn read(&self, visibility: Visibility) -> Result<Entries> {
        let lock = if visibility == Visibility::Committed { "FOR SHARE" } else { "" };
        let table = &self.ledger.table;
        call(&self.table, async {
            let (connection, writer) = (self.connection().await?, &self.ledger.writer);
            // An open transaction has locked its fence before it writes an entry.
            let fences =
                format!("SELECT FROM {table} WHERE writer = $1 AND starts_with(key, $2) {lock}");
            connection.execute(&fences, &[writer, &FENCE]).await.map_err(of_client)?;
            let entries = format!(
                "SELECT key, value FROM {table} WHERE writer = $1 AND NOT starts_with(key, $2)"
            );
            let rows = connection.query(&entries, &[writer, &FENCE]).await.map_err(of_client)?;
            *self.idle.lock().await = Some(connection);
            Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
        })
        .await
    }

    async fn write(&self, key: &str, value: &str) -> Result<()> {
        call(&self.table, async {
            let connection = self.connection().await?;
            self.ledger.put(&connection, key, value).await?;
            *self.idle.lock().await = Some(connection);
            Ok(())
        })
        .await
    }

    async fn fence(&self, lane: Lane) -> Result<Box<dyn Session>> {
        let (jdbc, token) = (&self.table.jdbc, rainstorm_base::ids::unique_id().to_string());
        let fence = format!("{FENCE}{}/{}", lane.sink, lane.writer);
        call(&self.table, async {
            let transactions = Transactions::open(jdbc.server.connect().await?, jdbc).await?;
            self.ledger.put(&transactions.connection, &fence, &token).await?;
            let (table, ledger) = (Arc::clone(&self.table), self.ledger.clone());
            Ok(Box::new(LaneSession { table, ledger, transactions, fence, token })
                as Box<dyn Session>)
        })
        .await
    }
}

struct LaneSession {
    table: Arc<SinkTable>,
    ledger: Ledger,
    transactions: Transactions,
    fence: String,
    token: String,
}

#[async_trait]
impl Session for LaneSession {
    async fn send(&mut self, records: &[u8]) -> Result<()> {
        call(&self.table, self.transactions.send(records)).await
    }

    async fn commit(&mut self, key: &str, value: &str) -> Result<()> {
        let Self { table, ledger, transactions, fence, token } = self;
        let lock = format!(
            "SELECT FROM {} WHERE writer = $1 AND key = $2 AND value = $3 FOR UPDATE",
            ledger.table
        );
        call(table, async {
            transactions.begin().await?;
            if transactions
                .connection
                .execute(&lock, &[&ledger.writer, fence, token])
                .await
                .map_err(of_client)?
                == 0
            {
                return Err(transient("another session has taken over"));
            }
            transactions.apply().await?;
            ledger.put(&transactions.connection, key, value).await?;
            transactions.commit().await
        })
        .await
    }
}
