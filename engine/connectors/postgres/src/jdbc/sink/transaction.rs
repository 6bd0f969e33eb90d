//! Writes records in transactions.
//!
//! Rows without a key are copied into the table. Changes by key are copied into a temporary table,
//! from which two statements apply the last change of each key.

use bytes::Bytes;
use futures::SinkExt;
use rainstorm_core::Result;

use super::record::{self, Layout};
use crate::catalog::RemoteTable;
use crate::connection::Connection;
use crate::error::of_client;
use crate::jdbc::options::JdbcTable;

const CHANGES: &str = "pg_temp.rainstorm_changes";
const KEEPS: &str = "\"keeps the row\"";
const NUMBER: &str = "\"number of the change\"";

/// A connection that writes one table. It is not used after an error.
pub(super) struct Transactions {
    pub(super) connection: Connection,
    table: RemoteTable,
    /// The layout of the latest record, and the statements for it.
    prepared: Option<(Layout, Statements)>,
    is_open: bool,
    /// Whether the temporary table may have a deletion.
    has_deletions: bool,
}

#[derive(Default)]
struct Statements {
    /// Creates the temporary table.
    prepare: String,
    copy: String,
    /// These two apply the temporary table.
    delete: String,
    upsert: String,
}

impl Statements {
    fn new(table: &RemoteTable, layout: &Layout) -> Result<Self> {
        let names = layout.columns.iter().map(|name| Ok(table.column(name)?.quoted()));
        let (names, table) = (names.collect::<Result<Vec<_>>>()?, &table.name);
        let columns = names.join(", ");
        if layout.key.is_empty() {
            return Ok(Self {
                copy: format!("COPY {table} ({columns}) FROM STDIN"),
                ..Self::default()
            });
        }
        let key: Vec<_> = layout.key.iter().map(|index| names[*index].as_str()).collect();
        let same_key: Vec<_> = key.iter().map(|it| format!("t.{it} = c.{it}")).collect();
        let others = names.iter().filter(|name| !key.contains(&name.as_str()));
        let assignments: Vec<_> = others.map(|it| format!("{it} = excluded.{it}")).collect();
        let update = if assignments.is_empty() {
            "NOTHING".to_owned()
        } else {
            format!("UPDATE SET {}", assignments.join(", "))
        };
        let (key, same_key) = (key.join(", "), same_key.join(" AND "));
        let last = format!(
            "(SELECT DISTINCT ON ({key}) * FROM {CHANGES} ORDER BY {key}, {NUMBER} DESC) c"
        );
        Ok(Self {
            prepare: format!(
                "DROP TABLE IF EXISTS {CHANGES}; CREATE TEMPORARY TABLE {CHANGES} \
                 ON COMMIT DELETE ROWS AS \
                 SELECT {columns}, true AS {KEEPS} FROM {table} WITH NO DATA; \
                 ALTER TABLE {CHANGES} ADD {NUMBER} int8 GENERATED ALWAYS AS IDENTITY (CACHE 100000)"
            ),
            copy: format!("COPY {CHANGES} ({columns}, {KEEPS}) FROM STDIN"),
            delete: format!(
                "DELETE FROM {table} t USING {last} WHERE NOT c.{KEEPS} AND {same_key}"
            ),
            upsert: format!(
                "INSERT INTO {table} ({columns}) OVERRIDING SYSTEM VALUE SELECT {columns} \
                 FROM {last} WHERE {KEEPS} ON CONFLICT ({key}) DO {update}"
            ),
        })
    }
}

impl Transactions {
    pub(super) async fn open(connection: Connection, table: &JdbcTable) -> Result<Self> {
        // The locks of a writer that hangs must not block its successor for ever. A commit must be
        // durable, because a checkpoint relies on it. The planner has no statistics of the changes,
        // which should fit in memory.
        let settings = "SET idle_in_transaction_session_timeout = '60s'; SET jit = off; \
            SET work_mem = '32MB'; SET temp_buffers = '32MB'; \
            SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off'";
        connection.run(settings).await?;
        let table = RemoteTable::find(&connection, &table.name).await?;
        Ok(Self { connection, table, prepared: None, is_open: false, has_deletions: false })
    }

    /// Runs the statements for a layout without any rows.
    pub(super) async fn check(&mut self, layout: &Layout) -> Result<()> {
        self.copy(layout.clone(), &[]).await?;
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
            self.copy(run[0].0.clone(), &run.iter().map(|(_, lines)| *lines).collect::<Vec<_>>())
                .await?;
        }
        Ok(())
    }

    async fn copy(&mut self, layout: Layout, lines: &[&[u8]]) -> Result<()> {
        self.begin().await?;
        let statement = match &self.prepared {
            Some((known, statements)) if *known == layout => statements.copy.clone(),
            _ => {
                self.apply().await?;
                let statements = Statements::new(&self.table, &layout)?;
                self.connection.run(&statements.prepare).await?;
                self.prepared.insert((layout, statements)).1.copy.clone()
            }
        };
        let mut input =
            std::pin::pin!(self.connection.copy_in(&statement).await.map_err(of_client)?);
        for lines in lines {
            self.has_deletions = self.has_deletions || record::has_deletion(lines);
            input.send(Bytes::copy_from_slice(lines)).await.map_err(of_client)?;
        }
        input.finish().await.map(drop).map_err(of_client)
    }

    pub(super) async fn begin(&mut self) -> Result<()> {
        if std::mem::replace(&mut self.is_open, true) {
            return Ok(());
        }
        self.connection.run("BEGIN ISOLATION LEVEL READ COMMITTED").await
    }

    /// Applies the changes that have been sent. The transaction stays open.
    pub(super) async fn apply(&mut self) -> Result<()> {
        self.begin().await?;
        match &self.prepared {
            Some((layout, statements)) if !layout.key.is_empty() => {
                if std::mem::take(&mut self.has_deletions) {
                    self.connection.run(&statements.delete).await?;
                }
                self.connection.run(&statements.upsert).await
            }
            _ => Ok(()),
        }
    }

    /// Commits what has been [applied](Self::apply).
    pub(super) async fn commit(&mut self) -> Result<()> {
        self.is_open = false;
        self.connection.run("COMMIT").await
    }
}
