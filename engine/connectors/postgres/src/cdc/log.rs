//! Follows the log, and tells the server what has been committed.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rainstorm_core::Result;
use rainstorm_core::time::TimestampMs;
use tokio::sync::watch;

use super::changes::Changes;
use super::cursor::{Change, Cursor, Tables};
use super::fingerprint::Guard;
use super::history::{Replay, Replayed};
use super::pgoutput::{self, Begin, Relation};
use super::position::{Evidence, Witness};
use super::session::{Feedback, Link, Piece, Session};
use super::slot::{confirmed, start_command};
use crate::connection::fields::malformed;
use crate::connection::replication::{Incoming, Lsn, Outgoing, Replication};
use crate::connection::{Connection, Server};
use crate::copy::BATCH_ROWS;
use crate::error::of_client;

pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_mins(1);
/// How far progress stays behind the server's clock. A transaction reads its commit time before it
/// enters the log, and an asynchronous commit is flushed even later.
const COMMIT_DISORDER_MS: TimestampMs = 1000;
/// After this many heartbeats at one position, a sender that waits for a standby is an obstacle.
const HELD_HEARTBEATS: usize = 6;
const HELD: &str = "PostgreSQL holds the log back until a standby in synchronized_standby_slots has \
    received it; start that standby, or remove its slot from the setting";
/// The end of the log, the time, the bytes that the slot retains, and the position of its sender if
/// that waits for a standby.
const HEARTBEAT: &str = "SELECT pg_current_wal_flush_lsn()::text, \
    (extract(epoch FROM statement_timestamp()) * 1000)::int8, \
    (SELECT (pg_current_wal_lsn() - restart_lsn)::int8 FROM pg_replication_slots WHERE slot_name::text = $1), \
    (SELECT r.sent_lsn::text FROM pg_replication_slots s JOIN pg_stat_replication r ON r.pid = s.active_pid \
        JOIN pg_stat_activity a USING (pid) \
        WHERE s.slot_name::text = $1 AND a.wait_event = 'WaitForStandbyConfirmation')";

/// The end of the log at a time.
pub(super) type Heartbeat = (Lsn, TimestampMs);

/// The tables of a job, and their guard.
struct JobTables<'a, 'g>(&'a mut [Changes], &'a mut Guard<'g>);

impl Session {
    /// Reads the log from the `witness` on, and passes on the changes from `start` on.
    pub(super) async fn follow(
        &mut self,
        link: Link<'_>,
        mut tables: Vec<Changes>,
        start: Lsn,
        witness: Witness,
    ) -> Result<Infallible> {
        let Link { connection, mut replication, guard, .. } = link;
        let (database, feedback) = (Arc::clone(&self.database), Arc::clone(&self.feedback));
        let (server, obstacle) = (&database.server, &feedback.obstacle);
        let names: Vec<_> = tables.iter().map(|it| it.table.publication.as_str()).collect();
        let slot = self.position.slot.clone();
        let command = start_command(&slot, Lsn(witness.lsn), &names);
        obstacle.watch(server, replication.command(&command)).await?;
        // Nobody else can advance the slot now.
        let confirmed = obstacle.watch(server, confirmed(connection, &self.position)).await?;
        self.trouble_since = None;
        obstacle.set(None);
        let Replication { mut incoming, outgoing } = replication;
        let ((heartbeats, latest), is_verified) = (watch::channel(None), &AtomicBool::new(false));
        let monitor =
            Monitor { server, connection, slot, feedback: &feedback, heartbeats, is_verified };
        let read = async {
            let replay = Replay { witness, confirmed, end: start };
            let transaction = replay.run(&mut incoming, &mut tables, &self.position).await?;
            is_verified.store(true, Ordering::Relaxed);
            let cursor = Cursor::new(start, witness, transaction);
            self.receive(incoming, tables, cursor, guard, latest).await
        };
        tokio::select! {
            failed = read => failed,
            failed = monitor.run(outgoing) => failed,
        }
    }

    async fn receive(
        &mut self,
        mut incoming: Incoming,
        mut tables: Vec<Changes>,
        mut cursor: Cursor,
        mut guard: Guard<'_>,
        mut heartbeats: watch::Receiver<Option<Heartbeat>>,
    ) -> Result<Infallible> {
        let (database, feedback) = (Arc::clone(&self.database), Arc::clone(&self.feedback));
        let (server, obstacle) = (&database.server, &feedback.obstacle);
        let (mut awaited, mut checked) = (VecDeque::new(), None);
        loop {
            let transaction = cursor.transaction;
            // The server answers each heartbeat, so it is never silent for long.
            let Some(message) = obstacle.watch(server, pgoutput::next(&mut incoming)).await? else {
                continue;
            };
            cursor.apply(message, &mut JobTables(&mut tables, &mut guard))?;
            if let (Some(committed), None) = (transaction, cursor.transaction) {
                for table in &mut tables {
                    while table.insert_postponed(committed.time)? {
                        self.send_rows(table).await?;
                    }
                }
            }
            for table in tables.iter_mut().filter(|table| table.is_full()) {
                self.send_rows(table).await?;
            }
            // Barriers wait for a position, so one follows soon after any rows.
            let is_due = self.is_past_position || cursor.unsent >= BATCH_ROWS;
            if cursor.transaction.is_some() || (!is_due && incoming.has_message()?) {
                continue;
            }
            let latest = *heartbeats.borrow_and_update();
            if std::mem::replace(&mut checked, latest) != latest || guard.is_due() {
                obstacle.watch(server, guard.check(cursor.end)).await?;
            }
            if guard.has_doubt() {
                continue;
            }
            awaited.extend(latest.filter(|latest| awaited.back() != Some(latest)));
            while let Some((_, time)) = awaited.pop_front_if(|(end, _)| *end <= cursor.end) {
                cursor.time = cursor.time.max(Some(time));
            }
            for table in &mut tables {
                self.send_rows(table).await?;
            }
            let progress = cursor.time.map(|time| time - COMMIT_DISORDER_MS);
            let is_caught_up = latest.is_some() && awaited.is_empty();
            let evidence =
                Evidence { witness: Some(cursor.witness), fingerprints: guard.accepted() };
            let end = Some((cursor.end, evidence));
            self.send(Piece { end, progress, is_caught_up, ..Piece::default() }).await?;
            cursor.unsent = 0;
        }
    }
}

impl JobTables<'_, '_> {
    /// Applies `action` to each declaration of a table, and returns whether there is one.
    fn each(&mut self, oid: u32, action: impl Fn(&mut Changes) -> Result<()>) -> Result<bool> {
        let mut declared = self.0.iter_mut().filter(|it| it.table.remote.oid == oid);
        declared.try_fold(false, |_, table| action(table).map(|()| true))
    }
}

impl Tables for JobTables<'_, '_> {
    fn describe(&mut self, relation: &Relation, transaction: Begin) -> Result<()> {
        self.each(relation.oid, |table| table.describe(relation))?;
        self.1.describe(relation, transaction.id)
    }

    fn describe_partition(&mut self, root: u32, part: Relation, _: Begin) -> Result<()> {
        self.1.describe_partition(root, part)
    }

    fn change(&mut self, oid: u32, change: Change<'_>, transaction: Begin) -> Result<bool> {
        let Change { old, new, is_insertion } = change;
        self.each(oid, |table| table.change(old, new, is_insertion, transaction.time))
    }

    fn truncate(&mut self, oid: u32, transaction: Begin) -> Result<bool> {
        self.1.truncate(oid, transaction.id);
        self.each(oid, |table| table.truncate(transaction.time))
    }
}

impl Replayed for Vec<Changes> {
    fn has_read(&self, oid: u32, _: Lsn) -> bool {
        self.iter().any(|it| it.table.remote.oid == oid)
    }

    fn describe_later(&mut self, relation: &Relation) {
        let same = self.iter_mut().filter(|it| it.table.remote.oid == relation.oid);
        same.for_each(|table| table.describe_later(relation.clone()));
    }
}

/// Watches the server and advances the slot, also while the job takes no rows.
///
/// A server that shuts down waits for its slots to catch up. It ends the SQL session first, so the
/// monitor fails and thereby closes the replication.
pub(super) struct Monitor<'a> {
    pub(super) server: &'a Server,
    pub(super) connection: &'a Connection,
    pub(super) slot: String,
    /// Whether the log has been verified. Advancing the slot earlier would discard the witness.
    pub(super) is_verified: &'a AtomicBool,
    pub(super) feedback: &'a Feedback,
    pub(super) heartbeats: watch::Sender<Option<Heartbeat>>,
}

impl Monitor<'_> {
    pub(super) async fn run(self, mut outgoing: Outgoing) -> Result<Infallible> {
        let statement = self.connection.prepare(HEARTBEAT).await.map_err(of_client)?;
        let (mut held_at, mut held_heartbeats) = (None, 0);
        loop {
            let query = async {
                self.connection.query_one(&statement, &[&self.slot]).await.map_err(of_client)
            };
            let query = self.server.within(HEARTBEAT_TIMEOUT, query);
            let row = self.feedback.obstacle.watch(self.server, query).await?;
            let end = Lsn::parse(row.get(0)).ok_or_else(malformed)?;
            self.heartbeats.send_replace(Some((end, row.get(1))));
            let retained = row.get::<_, Option<i64>>(2).and_then(|bytes| bytes.try_into().ok());
            self.feedback.retained_bytes.send_replace(retained);
            let held: Option<String> = row.get(3);
            held_heartbeats =
                if held.is_some() && held == held_at { held_heartbeats + 1 } else { 0 };
            held_at = held;
            self.feedback
                .obstacle
                .set((held_heartbeats >= HELD_HEARTBEATS).then(|| HELD.to_owned()));
            let committed = *self.feedback.committed.borrow();
            let is_verified = self.is_verified.load(Ordering::Relaxed);
            outgoing.confirm(if is_verified { committed } else { Lsn::default() }).await?;
            self.server.context.clock.sleep(HEARTBEAT_INTERVAL).await;
        }
    }
}
