//! Reads a database from a position, and connects again when that loses no row.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use rainstorm_core::connector::{LOOKUPS_READY, RejectedRow};
use rainstorm_core::time::{Instant, TimestampMs};
use rainstorm_core::{Error, Result};
use tokio::sync::{mpsc, watch};

use super::changes::{Changes, replaced};
use super::fingerprint::Guard;
use super::obstacle::Obstacle;
use super::options::Database;
use super::position::{Evidence, Position, Witness};
use super::publication::{Subscriber, begin_start, drop_if_harmful};
use super::published::PublishedTable;
use super::slot::{check_position, check_server, enable_failover};
use crate::catalog::quoted;
use crate::connection::replication::{Lsn, Replication};
use crate::connection::{Connection, RETRY_INTERVAL};
use crate::error::{Context, is_transient, permanent};

/// How long a server that can be reached may keep refusing, as while another reader has the slot.
/// It is longer than the time in which the server notices that a reader has vanished.
const PATIENCE: Duration = Duration::from_secs(90);
/// How long a failed session may take to drop the publications that block writes.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Rows of one table, or only news.
#[derive(Default)]
pub(super) struct Piece {
    pub(super) rows: Option<RecordBatch>,
    pub(super) rejected: Vec<RejectedRow>,
    /// The position after this piece, unless it ends within the snapshot or a transaction.
    pub(super) end: Option<(Lsn, Evidence)>,
    pub(super) progress: Option<TimestampMs>,
    pub(super) is_caught_up: bool,
}

/// What a session and its reader share beside the pieces.
#[derive(Default)]
pub(super) struct Feedback {
    /// The position of the last committed checkpoint, or zero.
    pub(super) committed: watch::Sender<Lsn>,
    pub(super) retained_bytes: watch::Sender<Option<u64>>,
    pub(super) obstacle: Obstacle,
    /// For a shared source, the server's time up to which the last end has all commits.
    pub(super) complete_until: watch::Sender<Option<TimestampMs>>,
}

/// The connections of one attempt to read.
pub(super) struct Link<'a> {
    pub(super) connection: &'a Connection,
    pub(super) replication: Replication,
    /// The server's major version.
    pub(super) version: i32,
    pub(super) guard: Guard<'a>,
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
            let Err(error) = Box::pin(self.read()).await;
            let has_lost_slot = self.database.is_temporary && self.position.lsn.is_some();
            let since = *self.trouble_since.get_or_insert(clock.instant());
            if has_lost_slot && is_transient(&error) {
                break permanent(format!(
                    "{error}; the slot of a SELECT ends with its connection, so run it again"
                ));
            }
            if !is_transient(&error) || self.is_past_position {
                break error;
            }
            if clock.instant().since(since) > PATIENCE {
                // A restart would not help a job that has never had its slot.
                break if self.position.lsn.is_some() { error } else { permanent(error) };
            }
            tracing::warn!(%error, slot = self.position.slot, "cannot read PostgreSQL's log; retrying");
            self.feedback.obstacle.set(Some(error.to_string()));
            // Checkpoints continue during an outage.
            let end = self.position.lsn.map(|lsn| (lsn, self.position.evidence.clone()));
            if let Err(error) = self.send(Piece { end, ..Piece::default() }).await {
                break error;
            }
            clock.sleep(RETRY_INTERVAL).await;
        };
        drop(self.pieces.send(Err(error).during(&self.database.action)).await);
    }

    async fn read(&mut self) -> Result<Infallible> {
        let (database, feedback) = (Arc::clone(&self.database), Arc::clone(&self.feedback));
        let (server, obstacle) = (&database.server, &feedback.obstacle);
        // A job waits for the end of an outage, however long it is.
        let connection = obstacle.watch(server, Box::pin(server.connect())).await;
        let connection = connection.inspect_err(|_| self.trouble_since = None)?;
        let opened = Box::pin(open(&database, &connection, &self.position));
        let (link, tables) = obstacle.watch(server, opened).await?;
        let published: Vec<_> = tables.iter().map(|it| it.table.clone()).collect();
        let Err(error) = Box::pin(self.read_tables(link, tables)).await;
        if matches!(error, Error::External { is_transient: false, .. }) {
            // The first connection may be within a statement or a transaction.
            let withdraw = async {
                let connection = server.connect().await?;
                for table in &published {
                    drop_if_harmful(&connection, table).await?;
                }
                Ok(())
            };
            if let Err(error) = server.within(WITHDRAWAL_TIMEOUT, Box::pin(withdraw)).await {
                tracing::warn!(%error, "cannot check whether a publication blocks writes");
            }
        }
        Err(error)
    }

    async fn read_tables(
        &mut self,
        mut link: Link<'_>,
        mut tables: Vec<Changes>,
    ) -> Result<Infallible> {
        let start = match self.position.lsn {
            Some(lsn) => lsn,
            None => Box::pin(self.begin(&mut link, &mut tables)).await?,
        };
        self.feedback.obstacle.watch(&self.database.server, link.guard.check(start)).await?;
        // A restored job may no longer read the table that its witness has changed.
        let is_read = |(_, oid): (_, u32)| tables.iter().any(|it| it.table.remote.oid == oid);
        let witness = self.position.evidence.witness.filter(|it| it.commit.is_none_or(is_read));
        let witness = witness.unwrap_or(Witness::none_before(start));
        // A job that resumes gets its first position after the log has been verified.
        let evidence = Evidence { witness: Some(witness), fingerprints: link.guard.accepted() };
        let end = self.position.lsn.is_none().then_some((start, evidence));
        self.send(Piece { end, progress: Some(LOOKUPS_READY), ..Piece::default() }).await?;
        Box::pin(self.follow(link, tables, start, witness)).await
    }

    /// Passes a piece to the reader. It is cancel safe.
    pub(super) async fn send(&mut self, piece: Piece) -> Result<()> {
        let (end, has_rows) =
            (piece.end.clone(), piece.rows.is_some() || !piece.rejected.is_empty());
        self.pieces.send(Ok(piece)).await.map_err(|_| Error::Cancelled)?;
        self.is_past_position = end.is_none() && (has_rows || self.is_past_position);
        let Some((lsn, evidence)) = end else { return Ok(()) };
        (self.position.lsn, self.position.evidence) = (Some(lsn), evidence);
        if self.database.is_temporary {
            // A SELECT has no checkpoints, and never reads a change again.
            self.feedback.committed.send_replace(lsn);
        }
        Ok(())
    }

    /// Passes on the rows that a table has collected, if there are any.
    pub(super) async fn send_rows(&mut self, table: &mut Changes) -> Result<()> {
        let (rows, rejected) = (table.take()?, table.take_rejected());
        if rows.is_none() && rejected.is_empty() {
            return Ok(());
        }
        self.send(Piece { rows, rejected, ..Piece::default() }).await
    }
}

/// Checks the server, the slot and the publications. Returns the tables, those for lookups first.
async fn open<'a>(
    database: &'a Database,
    connection: &'a Connection,
    position: &Position,
) -> Result<(Link<'a>, Vec<Changes>)> {
    let (server, slot, is_new) = (&database.server, position.slot.as_str(), position.lsn.is_none());
    let version = check_server(connection).await?;
    let mut replication = Replication::connect(server).await?;
    check_position(connection, &mut replication, position).await?;
    if is_new {
        begin_start(connection).await?;
    } else if position.is_own && !database.is_temporary {
        enable_failover(connection, &mut replication, slot).await?;
    }
    let (mut published, mut tables) = (Vec::new(), Vec::new());
    for declared in &database.tables {
        let table = PublishedTable::find(connection, declared).await?;
        let shape = position.tables.get(&quoted(&declared.name));
        let shape = shape
            .filter(|it| it.oid == table.remote.oid)
            .ok_or_else(|| replaced(&table.remote.name))?;
        published.push(table.clone());
        tables.push(Changes::new(database, tables.len(), table, shape.clone()));
    }
    Subscriber { connection, version, slot, is_new }.publish(&published).await?;
    tables.sort_by_key(|table| !table.is_lookup);
    let accepted = Arc::clone(&position.evidence.fingerprints);
    let guard = Guard::new(server, connection, version, &tables, accepted).await?;
    Ok((Link { connection, replication, version, guard }, tables))
}
