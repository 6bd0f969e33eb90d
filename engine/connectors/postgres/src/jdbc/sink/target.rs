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
use tokio_postgres::types::{ToSql, Type};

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

/// Returns the parameters of a statement that takes only text.
fn texts<const N: usize>(values: [&(dyn ToSql + Sync); N]) -> [(&(dyn ToSql + Sync), Type); N] {
    values.map(|value| (value, Type::TEXT))
}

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
        let values = texts([&self.writer, &key, &value]);
        connection.execute_typed(&upsert, &values).await.map(drop).map_err(of_client)
    }

    async fn create(&self, connection: &Connection) -> Result<()> {
        // Even IF NOT EXISTS needs the privilege to create.
        let name = texts([&self.table]);
        let found = connection.query_typed_one("SELECT to_regclass($1) IS NOT NULL", &name).await;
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

    /// Begins a transaction on the connection for the ledger.
    async fn begin(&self) -> Result<Connection> {
        let database = &self.table.jdbc.database;
        let idle = self.idle.lock().await.take();
        let connection = match idle.filter(|connection| !connection.is_closed()) {
            Some(connection) => connection,
            None => database.connect().await?,
        };
        database.begin_writing(&connection).await?;
        Ok(connection)
    }

    /// Commits that transaction, and keeps its connection for the next call.
    async fn commit(&self, connection: Connection) -> Result<()> {
        connection.run("COMMIT").await?;
        *self.idle.lock().await = Some(connection);
        Ok(())
    }
}

/// Limits the time of a call, and names the table in its error.
async fn call<T>(table: &SinkTable, work: impl Future<Output = Result<T>>) -> Result<T> {
    table.jdbc.database.server.within(TIMEOUT, work).await.during(table.action())
}

#[async_trait]
impl Target for PostgresTarget {
    fn ledger_name(&self) -> String {
        format!("table {} for '{}' = '{}'", self.ledger.table, WRITER_NAME.key, self.ledger.writer)
    }

    async fn prepare(&self) -> Result<()> {
        call(&self.table, async {
            self.table.check().await?;
            let connection = self.begin().await?;
            self.ledger.create(&connection).await?;
            connection.run("COMMIT").await
        })
        .await
    }

    async fn read(&self, visibility: Visibility) -> Result<Entries> {
        let lock = if visibility == Visibility::Committed { "FOR SHARE" } else { "" };
        let table = &self.ledger.table;
        call(&self.table, async {
            let (connection, writer) = (self.begin().await?, &self.ledger.writer);
            let values = texts([writer, &FENCE]);
            // An open transaction has locked its fence before it writes an entry.
            let fences =
                format!("SELECT FROM {table} WHERE writer = $1 AND starts_with(key, $2) {lock}");
            connection.execute_typed(&fences, &values).await.map_err(of_client)?;
            let entries = format!(
                "SELECT key, value FROM {table} WHERE writer = $1 AND NOT starts_with(key, $2)"
            );
            let rows = connection.query_typed(&entries, &values).await.map_err(of_client)?;
            self.commit(connection).await?;
            Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
        })
        .await
    }

    async fn write(&self, key: &str, value: &str) -> Result<()> {
        call(&self.table, async {
            let connection = self.begin().await?;
            self.ledger.put(&connection, key, value).await?;
            self.commit(connection).await
        })
        .await
    }

    async fn fence(&self, lane: Lane) -> Result<Box<dyn Session>> {
        let (jdbc, token) = (&self.table.jdbc, rainstorm_base::ids::unique_id().to_string());
        let fence = format!("{FENCE}{}/{}", lane.sink, lane.writer);
        call(&self.table, async {
            let mut transactions = Transactions::open(jdbc.database.connect().await?, jdbc).await?;
            transactions.begin().await?;
            self.ledger.put(&transactions.connection, &fence, &token).await?;
            transactions.commit().await?;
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
            let values = texts([&ledger.writer, &*fence, &*token]);
            let locked = transactions.connection.execute_typed(&lock, &values).await;
            if locked.map_err(of_client)? == 0 {
                return Err(transient("another session has taken over"));
            }
            if !table.is_sink {
                transactions.apply().await?;
            } else if let Some(reason) = transactions.apply_in_turn(Some(&ledger.table)).await? {
                return transactions.commit().await.and(Err(reason));
            }
            ledger.put(&transactions.connection, key, value).await?;
            transactions.commit().await
        })
        .await
    }
}
