//! Commits the transactions of an at-least-once writer in order, and retries them.
//!
//! While one transaction applies its changes by key, a second connection copies those of the next
//! into its own temporary table. It changes the target only after the first has committed.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use tokio_util::task::AbortOnDropHandle;

use super::SinkTable;
use super::transaction::Transactions;
use crate::error::is_transient;

/// How long the second connection waits for its turn before it is closed. The first transaction may
/// be waiting for its locks, or for its place among the server's connections.
const TURN_TIMEOUT: Duration = Duration::from_secs(3);
/// Another writer may need the place of the second connection for its first, and asks for it once a
/// second. So after each such period, the second connection is closed for a short pause.
const OVERLAP_PERIOD: Duration = Duration::from_secs(10);
const SHORT_PAUSE: Duration = Duration::from_secs(2);
/// The pause after a second connection has failed, or has waited in vain.
const LONG_PAUSE: Duration = Duration::from_mins(1);
/// How long a sink gives other sinks to release the rows that it deletes, before it tries again.
const DELETION_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Pipeline {
    table: Arc<SinkTable>,
    retries: u32,
    /// The task that commits the latest transaction, and then returns its connection.
    running: Option<AbortOnDropHandle<Result<Transactions>>>,
    idle: Vec<Transactions>,
    /// When the current period of overlap ends.
    period_end: Option<Instant>,
    paused_until: Instant,
}

impl Pipeline {
    pub(super) fn new(table: Arc<SinkTable>, retries: u32) -> Self {
        let (period_end, paused_until) = (None, Instant::MIN);
        Self { table, retries, running: None, idle: Vec::new(), period_end, paused_until }
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Waits for the previous transaction, and starts one for `records`.
    pub(super) async fn start(&mut self, records: Vec<u8>) -> Result<()> {
        let overlaps = self.may_overlap();
        let mut sent = if overlaps { self.send_early(&records).await.ok() } else { None };
        let clock = self.table.jdbc.database.server.context.clock.clone();
        if sent.is_some() {
            tokio::select! {
                biased;
                finished = self.join() => finished?,
                () = clock.sleep(TURN_TIMEOUT) => sent = None,
            }
        }
        let mut idle = None;
        if sent.is_none() {
            self.finish().await?;
            idle = self.idle.pop();
            if overlaps || self.period_end.is_some_and(|end| end <= clock.instant()) {
                self.period_end = None;
                self.paused_until =
                    clock.instant() + if overlaps { LONG_PAUSE } else { SHORT_PAUSE };
            }
        }
        let (table, retries) = (Arc::clone(&self.table), self.retries);
        let task = rainstorm_base::spawn(async move {
            if let Some(sent) = sent {
                match commit(&table, sent).await {
                    // This early attempt does not count as a retry.
                    Err(error) if is_transient(&error) => {}
                    committed => return committed,
                }
            }
            write_with_retries(&table, idle, &records, retries).await
        });
        self.running = Some(AbortOnDropHandle::new(task));
        Ok(())
    }

    /// Waits until all transactions are committed, and closes the second connection, since other
    /// writers may need it. It is safe to cancel.
    pub(super) async fn finish(&mut self) -> Result<()> {
        self.join().await?;
        self.idle.truncate(1);
        Ok(())
    }

    async fn join(&mut self) -> Result<()> {
        let Some(running) = &mut self.running else { return Ok(()) };
        let finished = running.await;
        self.running = None;
        let ended = |_| Error::Internal("a transaction in PostgreSQL has no result".to_owned());
        self.idle.push(finished.map_err(ended)??);
        Ok(())
    }

    /// Returns whether the next transaction may be sent ahead.
    fn may_overlap(&mut self) -> bool {
        let now = self.table.jdbc.database.server.context.clock.instant();
        !self.table.layout.key.is_empty()
            && self.is_running()
            && now >= self.paused_until
            && now < *self.period_end.get_or_insert(now + OVERLAP_PERIOD)
    }

    /// Sends records over the second connection. After an error they are sent again in their turn,
    /// which reports the error if it recurs.
    async fn send_early(&mut self, records: &[u8]) -> Result<Transactions> {
        let jdbc = &self.table.jdbc;
        let mut transactions = if let Some(idle) = self.idle.pop() {
            idle
        } else {
            // A pooler that has no free session accepts the connection, and lets it wait.
            let open = Transactions::open(jdbc.database.connect().await?, jdbc);
            jdbc.database.server.within(TURN_TIMEOUT, open).await?
        };
        transactions.send(records).await?;
        Ok(transactions)
    }
}

async fn write_with_retries(
    table: &SinkTable,
    mut idle: Option<Transactions>,
    records: &[u8],
    retries: u32,
) -> Result<Transactions> {
    let mut retries = 0..retries;
    loop {
        match write(table, idle.take(), records).await {
            Err(error) if is_transient(&error) && retries.next().is_some() => {
                tracing::warn!(%error, table = table.jdbc.declared, "a transaction has failed; retrying");
            }
            written => return written,
        }
    }
}

/// Writes records in one transaction. The connection is returned only if that succeeds.
async fn write(
    table: &SinkTable,
    idle: Option<Transactions>,
    records: &[u8],
) -> Result<Transactions> {
    let jdbc = &table.jdbc;
    let mut transactions = match idle {
        Some(idle) => idle,
        None => {
            Transactions::open(jdbc.database.connect_within(jdbc.patience).await?, jdbc).await?
        }
    };
    transactions.send(records).await?;
    commit(table, transactions).await
}

async fn commit(table: &SinkTable, mut transactions: Transactions) -> Result<Transactions> {
    let waits = if table.is_sink {
        transactions.apply_in_turn(None).await?
    } else {
        transactions.apply().await.map(|()| None)?
    };
    transactions.commit().await?;
    if let Some(reason) = waits {
        table.jdbc.database.server.context.clock.sleep(DELETION_PAUSE).await;
        return Err(reason);
    }
    Ok(transactions)
}
