//! Follows the log, and tells the server what has been committed.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use postgres_protocol::escape::escape_identifier;
use rainstorm_core::Result;
use rainstorm_core::time::TimestampMs;
use tokio::sync::watch;

use super::changes::Changes;
use super::pgoutput::{self, Message};
use super::session::{Feedback, Piece, Session, replaced};
use crate::connection::fields::malformed;
use crate::connection::replication::{Incoming, Lsn, Outgoing, Replication};
use crate::connection::{Connection, Server};
use crate::copy::BATCH_ROWS;
use crate::error::{of_client, transient};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_mins(1);
/// How far progress stays behind the server's clock. A transaction reads its commit time before it
/// enters the log, and an asynchronous commit is flushed even later.
const COMMIT_DISORDER_MS: TimestampMs = 1000;
/// The end of the log, the time, the bytes that the slot retains, and a table that is missing.
const HEARTBEAT: &str = "SELECT pg_current_wal_flush_lsn()::text, \
    (extract(epoch FROM statement_timestamp()) * 1000)::int8, \
    (SELECT (pg_current_wal_lsn() - restart_lsn)::int8 FROM pg_replication_slots WHERE slot_name::text = $1), \
    (SELECT min(n)::int4 FROM unnest($2::oid[]) WITH ORDINALITY t (id, n) \
        WHERE NOT EXISTS (SELECT FROM pg_class WHERE oid = id))";

/// The end of the log at a time.
type Heartbeat = (Lsn, TimestampMs);

/// How far the log has been read.
#[derive(Default)]
struct Cursor {
    /// The position after the last whole transaction.
    end: Lsn,
    /// The commit time of the transaction that is being read.
    transaction: Option<TimestampMs>,
    /// No later transaction was committed long before this.
    time: Option<TimestampMs>,
    /// The number of messages since the last position was sent.
    unsent: usize,
}

impl Session {
    pub(super) async fn follow(
        &mut self,
        connection: &Connection,
        mut replication: Replication,
        tables: Vec<Changes>,
        start: Lsn,
    ) -> Result<Infallible> {
        let names: Vec<_> =
            tables.iter().map(|it| escape_identifier(&it.table.publication)).collect();
        let (slot, names) = (self.position.slot.clone(), names.join(",").replace('\'', "''"));
        let command = format!(
            "START_REPLICATION SLOT \"{slot}\" LOGICAL {start} (proto_version '1', publication_names '{names}')"
        );
        replication.command(&command).await?;
        self.trouble_since = None;
        let (database, feedback) = (Arc::clone(&self.database), Arc::clone(&self.feedback));
        let (heartbeats, latest) = watch::channel(None);
        let monitor = Monitor {
            server: &database.server,
            connection,
            slot,
            tables: tables
                .iter()
                .map(|it| (it.table.remote.oid, it.table.remote.name.clone()))
                .unzip(),
            feedback: &feedback,
            heartbeats,
        };
        tokio::select! {
            failed = self.receive(replication.incoming, tables, start, latest) => failed,
            failed = monitor.run(replication.outgoing) => failed,
        }
    }

    async fn receive(
        &mut self,
        mut incoming: Incoming,
        mut tables: Vec<Changes>,
        start: Lsn,
        mut heartbeats: watch::Receiver<Option<Heartbeat>>,
    ) -> Result<Infallible> {
        let (mut cursor, mut awaited) =
            (Cursor { end: start, ..Cursor::default() }, VecDeque::new());
        loop {
            match incoming.next().await? {
                (b'd', body) => cursor.apply(pgoutput::parse(body)?, &mut tables)?,
                (b'c' | b'C', _) => return Err(transient("the server is shutting down")),
                _ => continue,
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
            awaited.extend(latest.filter(|latest| awaited.back() != Some(latest)));
            while let Some((_, time)) = awaited.pop_front_if(|(end, _)| *end <= cursor.end) {
                cursor.time = cursor.time.max(Some(time));
            }
            for table in &mut tables {
                self.send_rows(table).await?;
            }
            let progress = cursor.time.map(|time| time - COMMIT_DISORDER_MS);
            let is_caught_up = latest.is_some() && awaited.is_empty();
            self.send(Piece { rows: None, end: Some(cursor.end), progress, is_caught_up }).await?;
            cursor.unsent = 0;
        }
    }
}

impl Cursor {
    fn apply(&mut self, message: Message<'_>, tables: &mut [Changes]) -> Result<()> {
        fn with_oid(tables: &mut [Changes], oid: u32) -> impl Iterator<Item = &mut Changes> {
            tables.iter_mut().filter(move |it| it.table.remote.oid == oid)
        }
        self.unsent += 1;
        match (message, self.transaction) {
            (Message::Sent(end), None) => self.end = self.end.max(end),
            (Message::Sent(_) | Message::Other, _) => {}
            (Message::Begin(time), None) => self.transaction = Some(time),
            (Message::Commit(end), Some(_)) => {
                (self.end, self.time) = (self.end.max(end), self.time.max(self.transaction.take()));
            }
            (Message::Relation(relation), _) => {
                with_oid(tables, relation.oid).try_for_each(|table| table.describe(&relation))?;
            }
            (Message::Change { table, values, old_count }, Some(time)) => {
                let (old, new) = values.split_at(old_count);
                with_oid(tables, table).try_for_each(|table| table.change(old, new, time))?;
            }
            (Message::Truncate(oids), Some(time)) => {
                for oid in oids {
                    with_oid(tables, oid).try_for_each(|table| table.truncate(time))?;
                }
            }
            _ => return Err(malformed()),
        }
        Ok(())
    }
}

/// Watches the server and advances the slot, also while the job takes no rows.
///
/// A server that shuts down waits for its slots to catch up. It ends the SQL session first, so the
/// monitor fails and thereby closes the replication.
struct Monitor<'a> {
    server: &'a Server,
    connection: &'a Connection,
    slot: String,
    /// The oids and the names of the tables.
    tables: (Vec<u32>, Vec<String>),
    feedback: &'a Feedback,
    heartbeats: watch::Sender<Option<Heartbeat>>,
}

impl Monitor<'_> {
    async fn run(self, mut outgoing: Outgoing) -> Result<Infallible> {
        let statement = self.connection.prepare(HEARTBEAT).await.map_err(of_client)?;
        loop {
            let query = async {
                self.connection
                    .query_one(&statement, &[&self.slot, &self.tables.0])
                    .await
                    .map_err(of_client)
            };
            let row = self.server.within(HEARTBEAT_TIMEOUT, query).await?;
            if let Some(number) = row.get::<_, Option<i32>>(3) {
                return Err(replaced(&self.tables.1[number as usize - 1]));
            }
            let end = Lsn::parse(row.get(0)).ok_or_else(malformed)?;
            self.heartbeats.send_replace(Some((end, row.get(1))));
            let retained = row.get::<_, Option<i64>>(2).and_then(|bytes| bytes.try_into().ok());
            self.feedback.retained_bytes.send_replace(retained);
            let committed = *self.feedback.committed.borrow();
            outgoing.confirm(committed).await?;
            self.server.context.clock.sleep(HEARTBEAT_INTERVAL).await;
        }
    }
}
