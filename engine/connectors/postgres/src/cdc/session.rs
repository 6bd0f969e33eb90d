//! Reads a database from a position, and connects again when that loses no row.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use rainstorm_core::connector::LOOKUPS_READY;
use rainstorm_core::time::{Instant, TimestampMs};
use rainstorm_core::{Error, Result};
use tokio::sync::{mpsc, watch};

use super::changes::Changes;
use super::options::Database;
use super::position::Position;
use super::published::PublishedTable;
use super::slot::{check_position, check_server};
use crate::catalog::quoted;
use crate::connection::RETRY_INTERVAL;
use crate::connection::replication::{Lsn, Replication};
use crate::error::{Context, is_transient, permanent};

/// How long a server that can be reached may keep refusing, as while another reader has the slot.
/// It is longer than the time in which the server notices that a reader has vanished.
const PATIENCE: Duration = Duration::from_secs(90);

/// Rows of one table, or only news.
#[derive(Default)]
pub(super) struct Piece {
    pub(super) rows: Option<RecordBatch>,
    /// The position after this piece, unless it ends within the snapshot or a transaction.
    pub(super) end: Option<Lsn>,
    pub(super) progress: Option<TimestampMs>,
    pub(super) is_caught_up: bool,
}

/// What a session and its reader share beside the pieces.
pub(super) struct Feedback {
    /// The position of the last committed checkpoint, or zero.
    pub(super) committed: watch::Sender<Lsn>,
    pub(super) retained_bytes: watch::Sender<Option<u64>>,
}

pub(super) struct Session {
    pub(super) database: Arc<Database>,
    pub(super) feedback: Arc<Feedback>,
    /// The end of the last piece that had one.
    pub(super) position: Position,
    /// Whether rows after that position have been sent.
    pub(super) is_past_position: bool,
    /// Since when the server has answered only with errors.
    pub(super) trouble_since: Option<Instant>,
    pieces: mpsc::Sender<Result<Piece>>,
}

impl Session {
    pub(super) fn new(
        database: Arc<Database>,
        position: Position,
        feedback: Arc<Feedback>,
        pieces: mpsc::Sender<Result<Piece>>,
    ) -> Self {
        Self { database, feedback, position, is_past_position: false, trouble_since: None, pieces }
    }

    /// Reads until an error, which becomes the last piece.
    pub(super) async fn run(mut self) {
        let clock = Arc::clone(&self.database.server.context.clock);
        let error = loop {
            let Err(error) = self.read().await;
            let has_lost_slot = self.database.is_temporary && self.position.lsn.is_some();
            let since = *self.trouble_since.get_or_insert(clock.instant());
            if has_lost_slot && is_transient(&error) {
                break permanent(format!(
                    "{error}; the slot of a SELECT ends with its connection, so run it again"
                ));
            }
            if !is_transient(&error)
                || self.is_past_position
                || clock.instant().since(since) > PATIENCE
            {
                break error;
            }
            tracing::warn!(%error, slot = self.position.slot, "cannot read PostgreSQL's log; retrying");
            clock.sleep(RETRY_INTERVAL).await;
        };
        drop(self.pieces.send(Err(error).during(&self.database.action)).await);
    }

    async fn read(&mut self) -> Result<std::convert::Infallible> {
        let database = Arc::clone(&self.database);
        // A job waits for the end of an outage, however long it is.
        let connection =
            database.server.connect().await.inspect_err(|_| self.trouble_since = None)?;
        check_server(&connection).await?;
        let mut replication = Replication::connect(&database.server).await?;
        check_position(&connection, &mut replication, &self.position).await?;
        let mut tables = Vec::new();
        for declared in &database.tables {
            let table = PublishedTable::find(&connection, declared).await?;
            let shape = self.position.tables.get(&quoted(&declared.name));
            let shape = shape
                .filter(|it| it.oid == table.remote.oid)
                .ok_or_else(|| replaced(&table.remote.name))?;
            table.publish(&connection, false).await?;
            tables.push(Changes::new(&database, tables.len(), table, shape.clone()));
        }
        tables.sort_by_key(|table| !table.is_lookup);
        let start = match self.position.lsn {
            Some(lsn) => lsn,
            None => self.begin(&connection, &mut replication, &mut tables).await?,
        };
        self.send(Piece { end: Some(start), progress: Some(LOOKUPS_READY), ..Piece::default() })
            .await?;
        self.follow(&connection, replication, tables, start).await
    }

    /// Passes a piece to the reader. It is cancel safe.
    pub(super) async fn send(&mut self, piece: Piece) -> Result<()> {
        let (end, has_rows) = (piece.end, piece.rows.is_some());
        self.pieces.send(Ok(piece)).await.map_err(|_| Error::Cancelled)?;
        self.position.lsn = end.or(self.position.lsn);
        self.is_past_position = end.is_none() && (has_rows || self.is_past_position);
        if let Some(end) = end.filter(|_| self.database.is_temporary) {
            // A SELECT has no checkpoints, and never reads a change again.
            self.feedback.committed.send_replace(end);
        }
        Ok(())
    }

    /// Passes on the rows that a table has collected, if there are any.
    pub(super) async fn send_rows(&mut self, table: &mut Changes) -> Result<()> {
        match table.take()? {
            None => Ok(()),
            rows => self.send(Piece { rows, ..Piece::default() }).await,
        }
    }
}

/// Returns the error for a table that is not the one with which the job began.
pub(super) fn replaced(table: &str) -> Error {
    permanent(format!("{table} has been dropped or replaced; start the job without a checkpoint"))
}
