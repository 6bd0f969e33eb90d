//! Writes records in transactions.
//!
//! Rows without a key are copied into the table. Changes by key are copied into a temporary table,
//! from which two statements apply the last change of each key. Row security forbids COPY, so under
//! it the rows without a key also pass through a temporary table.

use std::sync::Arc;

use super::foreign_keys::Deletions;
use bytes::Bytes;
use futures::SinkExt;
use rainstorm_core::{Error, Result};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::record::{self, Layout};
use super::statements::Statements;
use crate::catalog::{RemoteColumn, RemoteTable};
use crate::connection::Connection;
use crate::error::of_client;
use crate::jdbc::database::Database;
use crate::jdbc::options::JdbcTable;

/// Whether row security applies to table `$1`, whether this session has the temporary table `$2`, and
/// the table's [`signature`].
const SESSION: &str = "SELECT row_security_active(to_regclass($1)), to_regclass($2) IS NOT NULL, \
    (SELECT string_agg(concat_ws(' ', attrelid, attname, atttypid, atttypmod), ',' ORDER BY attnum) \
    FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped)";
/// The server refuses this if the session has already used temporary tables with another size.
const MORE_BUFFERS: &str = "SAVEPOINT buffers; SET LOCAL temp_buffers = '32MB'; RELEASE buffers";

/// A connection that writes one table. It is not used after an error.
pub(super) struct Transactions {
    pub(super) connection: Connection,
    database: Database,
    /// The parts of the table's name, as declared.
    name: Vec<String>,
    table: RemoteTable,
    /// The statements for the layout of the latest record.
    statements: Option<Arc<Statements>>,
    is_open: bool,
    /// Where the open transaction has sent rows of that layout, if it has sent any.
    destination: Option<Destination>,
    /// Whether the temporary table may have a deletion.
    has_deletions: bool,
    /// Whether it has a key with a NULL.
    has_null_keys: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Destination {
    Table,
    TemporaryTable,
}

/// The answer to [`SESSION`].
struct SessionState {
    has_row_security: bool,
    has_changes_table: bool,
    /// `None` if there is no such table.
    signature: Option<String>,
}

/// Returns a text that changes with the identity of a table, and with the names and types of its columns.
fn signature(table: &RemoteTable) -> String {
    let of_column = |column: &RemoteColumn| {
        format!("{} {} {} {}", table.oid, column.name, column.type_id.0, column.type_id.1)
    };
    table.columns.iter().map(of_column).collect::<Vec<_>>().join(",")
}

impl Transactions {
    pub(super) async fn open(connection: Connection, jdbc: &JdbcTable) -> Result<Self> {
        jdbc.database.begin_writing(&connection).await?;
        let table = RemoteTable::find(&connection, &jdbc.name).await?;
        connection.run("COMMIT").await?;
        Ok(Self {
            connection,
            database: jdbc.database.clone(),
            name: jdbc.name.clone(),
            table,
            statements: None,
            is_open: false,
            destination: None,
            has_deletions: false,
            has_null_keys: false,
        })
    }

    /// Runs the statements for a layout without any rows.
    pub(super) async fn check(mut self, layout: &Layout) -> Result<()> {
        self.copy(layout, &[]).await?;
        self.apply().await?;
        self.connection.run("ROLLBACK").await
    }

    /// Adds records to the transaction, which begins if none is open.
    pub(super) async fn send(&mut self, mut records: &[u8]) -> Result<()> {
        let mut decoded = Vec::new();
        while !records.is_empty() {
            decoded.push(record::decode(&mut records)?);
        }
        for run in decoded.chunk_by(|one, other| one.0 == other.0) {
            self.copy(&run[0].0, &run.iter().map(|(_, lines)| *lines).collect::<Vec<_>>()).await?;
        }
        Ok(())
    }

    async fn copy(&mut self, layout: &Layout, lines: &[&[u8]]) -> Result<()> {
        self.begin().await?;
        let mut statements = self.statements_for(layout).await?;
        while self.destination.is_none() {
            self.destination = self.prepare_destination(&statements).await?;
            if self.destination.is_none() {
                self.table = RemoteTable::find(&self.connection, &self.name).await?;
                self.statements = None;
                statements = self.statements_for(layout).await?;
            }
        }
        let statement = match self.destination {
            Some(Destination::Table) => &statements.copy_directly,
            _ => &statements.copy_changes,
        };
        let mut input =
            std::pin::pin!(self.connection.copy_in(statement).await.map_err(of_client)?);
        for lines in lines {
            self.has_deletions =
                self.has_deletions || (!layout.key.is_empty() && record::has_deletion(lines));
            self.has_null_keys = self.has_null_keys || record::has_null_key(layout, lines);
            input.send(Bytes::copy_from_slice(lines)).await.map_err(of_client)?;
        }
        input.finish().await.map(drop).map_err(of_client)
    }

    /// Returns the statements for a layout. The rows of another layout are applied first.
    async fn statements_for(&mut self, layout: &Layout) -> Result<Arc<Statements>> {
        if let Some(known) = self.statements.clone() {
            if known.layout == *layout {
                return Ok(known);
            }
            let has_changes = self.destination == Some(Destination::TemporaryTable);
            self.apply().await?;
            if has_changes {
                self.connection.run(&format!("DELETE FROM {}", known.changes)).await?;
            }
        }
        let statements = Statements::new(&self.connection, &self.table, layout.clone()).await?;
        Ok(Arc::clone(self.statements.insert(Arc::new(statements))))
    }

    /// Chooses where rows are copied to, unless the table or its columns have changed. Each transaction
    /// asks, because a pooler may have given it another session, and row security may have been turned on.
    async fn prepare_destination(&self, statements: &Statements) -> Result<Option<Destination>> {
        let session = self.session(statements).await?;
        if session.signature != Some(signature(&self.table)) {
            return Ok(None);
        }
        if statements.layout.key.is_empty() && !session.has_row_security {
            return Ok(Some(Destination::Table));
        }
        if !session.has_changes_table {
            if self.connection.run(MORE_BUFFERS).await.is_err() {
                self.connection.run("ROLLBACK TO buffers; RELEASE buffers").await?;
            }
            self.connection.run(&statements.create_changes).await?;
        }
        Ok(Some(Destination::TemporaryTable))
    }

    /// Asks for the state of the session. The table then keeps its types until the transaction ends, so
    /// that the temporary table rounds no value to a former type.
    async fn session(&self, statements: &Statements) -> Result<SessionState> {
        let name = &self.table.name;
        // Unlike LOCK TABLE, an unused query locks its table without any privilege.
        let query = format!("WITH locked AS (SELECT FROM {name}) {SESSION}");
        let values = [(name as _, Type::TEXT), (&statements.changes as _, Type::TEXT)];
        let row = self.connection.query_typed_one(&query, &values).await.map_err(of_client)?;
        Ok(SessionState {
            has_row_security: row.get::<_, Option<bool>>(0) == Some(true),
            has_changes_table: row.get(1),
            signature: row.get(2),
        })
    }

    pub(super) async fn begin(&mut self) -> Result<()> {
        if std::mem::replace(&mut self.is_open, true) {
            return Ok(());
        }
        self.database.begin_writing(&self.connection).await
    }

    /// Applies the changes that have been sent. The transaction stays open.
    pub(super) async fn apply(&mut self) -> Result<()> {
        let Some(statements) = self.begin_applying().await? else { return Ok(()) };
        if std::mem::take(&mut self.has_deletions) {
            self.connection.run(&statements.delete).await?;
        }
        self.upsert(&statements).await
    }

    /// Like [`apply`](Self::apply), but it leaves out the deletions if they must wait for another sink.
    /// It then returns the reason.
    pub(super) async fn apply_in_turn(&mut self, ledger: Option<&str>) -> Result<Option<Error>> {
        let Some(statements) = self.begin_applying().await? else { return Ok(None) };
        let has_deletions = std::mem::take(&mut self.has_deletions);
        let deletions = Deletions {
            connection: &self.connection,
            statements: &statements,
            table: self.table.oid,
            ledger,
        };
        let must_wait = has_deletions && deletions.try_apply(false).await?.is_some();
        self.upsert(&statements).await?;
        if must_wait { deletions.try_apply(true).await } else { Ok(None) }
    }

    /// Returns the statements, if the temporary table has changes.
    async fn begin_applying(&mut self) -> Result<Option<Arc<Statements>>> {
        self.begin().await?;
        let (Some(Destination::TemporaryTable), Some(statements)) =
            (self.destination.take(), &self.statements)
        else {
            return Ok(None);
        };
        if std::mem::take(&mut self.has_null_keys) {
            self.connection.run(&statements.delete_null_keys).await?;
        }
        Ok(Some(Arc::clone(statements)))
    }

    async fn upsert(&self, statements: &Statements) -> Result<()> {
        let Some(in_order) = &statements.insert_in_order else {
            return self.connection.run(&statements.insert).await;
        };
        let at_once = format!("SAVEPOINT upserts; {}; RELEASE upserts", statements.insert);
        match self.connection.batch_execute(&at_once).await {
            Err(error) if error.code() == Some(&SqlState::UNIQUE_VIOLATION) => {
                self.connection
                    .run(&format!("ROLLBACK TO upserts; {in_order}; RELEASE upserts"))
                    .await
            }
            applied => applied.map_err(of_client),
        }
    }

    /// Commits what has been [applied](Self::apply).
    pub(super) async fn commit(&mut self) -> Result<()> {
        self.is_open = false;
        self.connection.run("COMMIT").await
    }
}
