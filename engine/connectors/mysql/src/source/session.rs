//! Reads a database from a position, and connects again when that loses no row.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use rainstorm_core::connector::upstream::{KeyRange, Revision};
use rainstorm_core::connector::{LOOKUPS_READY, RejectedRow};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use tokio::sync::{mpsc, watch};

use super::declared::{Database, stopped};
use super::position::SplitPosition;
use crate::catalog;
use crate::connection::Connection;
use crate::copy::Snapshot;
use crate::error::{Context, is_transient};
use crate::gtid::GtidSet;
use crate::log::{ChangedRows, End, Event, Follower, LogPosition, Obstacle};
use crate::settings::Settings;
use crate::table::Table;

/// The time between attempts to reach a server.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// How many probes are remembered while the log is behind them.
const PROBES_MAX: usize = 64;
/// How far progress stays behind the server's clock. A transaction reads its commit time before it
/// counts as executed.
const COMMIT_DISORDER_MS: TimestampMs = 1000;
const TRUNCATED: &str = "TRUNCATE has removed rows that the job does not keep, and so cannot \
    retract (DELETE works, and CREATE SOURCE follows both)";

/// Rows of one table, or only news.
#[derive(Default)]
pub(super) struct Piece {
    pub(super) rows: Option<RecordBatch>,
    pub(super) rejected: Vec<RejectedRow>,
    /// The position after this piece, unless it ends within the snapshot or a transaction.
    pub(super) end: Option<SplitPosition>,
    pub(super) progress: Option<TimestampMs>,
    pub(super) is_caught_up: bool,
}

/// The transactions that the server had executed at a time.
#[derive(Clone)]
struct Probe {
    executed: GtidSet,
    time: TimestampMs,
}

pub(super) struct Session {
    database: Arc<Database>,
    obstacle: Obstacle,
    /// The end of the last piece that had one.
    position: SplitPosition,
    /// Whether rows after that position have been sent.
    is_past_position: bool,
    pieces: mpsc::Sender<Result<Piece>>,
}

impl Session {
    pub(super) fn new(
        database: Arc<Database>,
        position: SplitPosition,
        obstacle: Obstacle,
        pieces: mpsc::Sender<Result<Piece>>,
    ) -> Self {
        Self { database, obstacle, position, is_past_position: false, pieces }
    }

    /// Reads until an error, which becomes the last piece. It waits for the end of any outage.
    pub(super) async fn run(mut self) {
        let error = loop {
            let Err(error) = Box::pin(self.read()).await;
            if !is_transient(&error) || self.is_past_position {
                break error;
            }
            tracing::warn!(%error, "cannot read MySQL's log; retrying");
            self.obstacle.send_replace(Some(error.to_string()));
            // Checkpoints continue during an outage.
            let end = self.position.log.is_some().then(|| self.position.clone());
            if let Err(error) = self.send(Piece { end, ..Piece::default() }).await {
                break error;
            }
            self.database.server.context.clock.sleep(RETRY_INTERVAL).await;
        };
        drop(self.pieces.send(Err(error).during(&self.database.action)).await);
    }

    async fn read(&mut self) -> Result<Infallible> {
        let (database, mut position) = (Arc::clone(&self.database), self.position.clone());
        let (mut connection, settings) = Settings::connect(&database.server).await?;
        let names = database.names(&mut connection, &position).await?;
        let (tables, start, first_end) = if let Some(start) = position.log.clone() {
            let present = catalog::describe(&mut connection, &settings, &names).await?;
            let dropped = |name| stopped(name, "it was dropped or renamed");
            let remote =
                names.iter().map(|name| present.get(name).cloned().ok_or_else(|| dropped(name)));
            let tables = database.resolve(&remote.collect::<Result<Vec<_>>>()?, &mut position)?;
            (tables, start, GtidSet::default())
        } else {
            let mut snapshot = Snapshot::take(&database.server, &names, true).await?;
            let tables = database.resolve(&snapshot.tables, &mut position)?;
            self.copy(&mut snapshot, &tables).await?;
            // A proxy may have closed the connection that was idle meanwhile.
            connection = database.server.connect().await?;
            (tables, LogPosition::after(snapshot.included), snapshot.end)
        };
        let (probes, latest) = watch::channel(probe(&mut connection).await?);
        let obstacle = Arc::clone(&self.obstacle);
        let has_history = Arc::new(|_| false);
        let follower =
            Follower::start(&database.server, start, tables, has_history, obstacle).await?;
        self.obstacle.send_replace(None);
        self.send(Piece { progress: Some(LOOKUPS_READY), ..Piece::default() }).await?;
        let keep_probing = async {
            loop {
                connection.clock.sleep(PROBE_INTERVAL).await;
                probes.send_replace(probe(&mut connection).await?);
            }
        };
        tokio::select! {
            failed = self.follow(follower, position, &first_end, latest) => failed,
            failed = keep_probing => failed,
        }
    }

    async fn copy(&mut self, snapshot: &mut Snapshot, tables: &[Table]) -> Result<()> {
        self.obstacle.send_replace(None);
        let database = Arc::clone(&self.database);
        for (index, declared) in
            database.tables.iter().enumerate().filter(|(_, it)| it.has_snapshot)
        {
            if !declared.is_lookup {
                self.send(Piece { progress: Some(LOOKUPS_READY), ..Piece::default() }).await?;
            }
            let mut scan = snapshot.scan(index, &tables[index], &KeyRange::All).await?;
            while let Some(batch) = scan.next().await? {
                let rows = ChangedRows {
                    misfits: Vec::new(),
                    columns: batch.columns,
                    is_deletion: vec![false; batch.count],
                    transactions: Vec::new(),
                    times: vec![0; batch.count],
                    rejected: batch.rejected,
                };
                self.send_rows(index, rows).await?;
            }
        }
        Ok(())
    }

    /// Passes the log on. No position precedes `first_end`, because a statement up to there may have
    /// replaced a table of the snapshot.
    async fn follow(
        &mut self,
        mut follower: Follower,
        mut position: SplitPosition,
        first_end: &GtidSet,
        mut probes: watch::Receiver<Probe>,
    ) -> Result<Infallible> {
        let (database, mut awaited) = (Arc::clone(&self.database), VecDeque::new());
        probes.mark_changed();
        loop {
            let name = |index: usize| &position.tables[&database.tables[index].id].name;
            let End { position: log, definitions, mut time } = match follower.next().await? {
                Event::Rows(index, rows) => {
                    self.send_rows(index, rows).await?;
                    continue;
                }
                Event::Cascade(index, _) => {
                    return Err(stopped(name(index), "a foreign key has changed it"));
                }
                Event::Truncation(index, _) => return Err(stopped(name(index), TRUNCATED)),
                Event::Revised(index, Revision::Incompatible(reason)) => {
                    return Err(stopped(name(index), &reason));
                }
                Event::Revised(index, _) => return Err(stopped(name(index), "it has new columns")),
                Event::End(end) => end,
            };
            for (index, definition) in definitions {
                let table =
                    Arc::make_mut(&mut position.tables).entry(database.tables[index].id.clone());
                table.and_modify(|table| table.definition = definition);
            }
            if !log.gtids.covers(first_end) {
                continue;
            }
            if probes.has_changed().unwrap_or_default() {
                awaited.truncate(PROBES_MAX - 1);
                awaited.push_back(probes.borrow_and_update().clone());
            }
            while let Some(probe) = awaited.pop_front_if(|it| log.gtids.covers(&it.executed)) {
                time = time.max(Some(probe.time));
            }
            position.log = Some(log);
            self.send(Piece {
                end: Some(position.clone()),
                progress: time.map(|time| time - COMMIT_DISORDER_MS),
                is_caught_up: awaited.is_empty(),
                ..Piece::default()
            })
            .await?;
        }
    }

    async fn send_rows(&mut self, index: usize, mut rows: ChangedRows) -> Result<()> {
        let mut rejected = std::mem::take(&mut rows.rejected);
        if self.database.repeats_rejections(index) {
            rejected.clear();
        }
        let rows = Some(self.database.batch(index, rows)?);
        self.send(Piece { rows, rejected, ..Piece::default() }).await
    }

    /// Passes a piece to the reader. It is cancel safe.
    async fn send(&mut self, piece: Piece) -> Result<()> {
        let (end, has_rows) = (piece.end.clone(), piece.rows.is_some());
        self.pieces.send(Ok(piece)).await.map_err(|_| Error::Cancelled)?;
        self.is_past_position = end.is_none() && (has_rows || self.is_past_position);
        if let Some(end) = end {
            self.position = end;
        }
        Ok(())
    }
}

async fn probe(connection: &mut Connection) -> Result<Probe> {
    let query = "SELECT CAST(UNIX_TIMESTAMP(NOW(3)) * 1000 AS SIGNED), @@GLOBAL.gtid_executed";
    let (time, executed): (TimestampMs, String) = connection.row(query).await?;
    Ok(Probe { executed: GtidSet::parse(&executed)?, time })
}
