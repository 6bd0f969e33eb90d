//! Writes records in transactions.
//!
//! Rows without a key are copied into the table. Changes by key are copied into a temporary table,
//! from which two statements apply the last change of each key. Row security forbids COPY, so under
//! it the rows without a key also pass through a temporary table.

use std::sync::Arc;

use bytes::Bytes;
use futures::SinkExt;
use rainstorm_core::Result;
use tokio_postgres::types::Type;

use super::record::{self, Layout};
use super::statements::Statements;
use crate::catalog::RemoteTable;
use crate::connection::Connection;
use crate::error::of_client;
use crate::jdbc::database::Database;
use crate::jdbc::options::JdbcTable;

/// Whether row security applies to table `$1`, and whether this session has the temporary table `$2`.
const SESSION: &str = "SELECT row_security_active($1), to_regclass($2) IS NOT NULL";
/// The server refuses this if the session has already used temporary tables with another size.
const MORE_BUFFERS: &str = "SAVEPOINT buffers; SET LOCAL temp_buffers = '32MB'; RELEASE buffers";

/// A connection that writes one table. It is not used after an error.
pub(super) struct Transactions {
    pub(super) connection: Connection,
    database: Database,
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

impl Transactions {
    pub(super) async fn open(connection: Connection, jdbc: &JdbcTable) -> Result<Self> {
        jdbc.database.begin_writing(&connection).await?;
        let table = RemoteTable::find(&connection, &jdbc.name).await?;
        connection.run("COMMIT").await?;
        Ok(Self {
            connection,
            database: jdbc.database.clone(),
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
        let statements = self.statements_for(layout).await?;
        if self.destination.is_none() {
            self.destination = Some(self.prepare_destination(&statements).await?);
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

    /// Chooses where rows are copied to. Each transaction asks, because a pooler may have given it
    /// another session, and row security may have been turned on.
    async fn prepare_destination(&self, statements: &Statements) -> Result<Destination> {
        let values = [(&self.table.oid as _, Type::OID), (&statements.changes as _, Type::TEXT)];
        let row = self.connection.query_typed_one(SESSION, &values).await.map_err(of_client)?;
        let (has_row_security, exists): (bool, bool) = (row.get(0), row.get(1));
        if statements.layout.key.is_empty() && !has_row_security {
            return Ok(Destination::Table);
        }
        if !exists {
            if self.connection.run(MORE_BUFFERS).await.is_err() {
                self.connection.run("ROLLBACK TO buffers; RELEASE buffers").await?;
            }
            self.connection.run(&statements.create_changes).await?;
        }
        Ok(Destination::TemporaryTable)
    }

    pub(super) async fn begin(&mut self) -> Result<()> {
        if std::mem::replace(&mut self.is_open, true) {
            return Ok(());
        }
        self.database.begin_writing(&self.connection).await
    }

    /// Applies the changes that have been sent. The transaction stays open.
    pub(super) async fn apply(&mut self) -> Result<()> {
        self.begin().await?;
        let (Some(Destination::TemporaryTable), Some(statements)) =
            (self.destination.take(), &self.statements)
        else {
            return Ok(());
        };
        if std::mem::take(&mut self.has_null_keys) {
            self.connection.run(&statements.delete_null_keys).await?;
        }
        if std::mem::take(&mut self.has_deletions) {
            self.connection.run(&statements.delete).await?;
        }
        self.connection.run(&statements.insert).await
    }

    /// Commits what has been [applied](Self::apply).
    pub(super) async fn commit(&mut self) -> Result<()> {
        self.is_open = false;
        self.connection.run("COMMIT").await
    }
}
