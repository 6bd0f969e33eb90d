//! Commits the transactions of an at-least-once writer in order, and retries them.
//!
//! While one transaction applies its changes by key, a second connection copies those of the next
//! into its own temporary table. It touches the target only after the first has committed.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_engine::{Error, Result};
use tokio_util::task::AbortOnDropHandle;

use super::SinkTable;
use super::transaction::Transactions;
use crate::error::is_transient;

/// How long the second connection waits for its turn before it is closed. The first transaction may
/// be waiting for its locks, or for its place among the server's connections.
const TURN_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Pipeline {
    table: Arc<SinkTable>,
    retries: u32,
    /// The task that commits the latest transaction, and then returns its connection.
    running: Option<AbortOnDropHandle<Result<Transactions>>>,
    idle: Vec<Transactions>,
    /// It is false for a table without a key, and once the server has refused a second connection.
    may_overlap: bool,
}

impl Pipeline {
    pub(super) fn new(table: Arc<SinkTable>, retries: u32) -> Self {
        let may_overlap = !table.layout.key.is_empty();
        Self { table, retries, running: None, idle: Vec::new(), may_overlap }
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Waits for the previous transaction, and starts one for `records`.
    pub(super) async fn start(&mut self, records: Vec<u8>) -> Result<()> {
        let overlaps = self.may_overlap && self.is_running();
        let mut sent = if overlaps { self.send_early(&records).await } else { None };
        let clock = self.table.jdbc.server.context.clock.clone();
        tokio::select! {
            biased;
            finished = self.join() => finished?,
            () = clock.sleep(TURN_TIMEOUT), if sent.is_some() => {
                sent = None;
                self.join().await?;
            }
        }
        let (table, retries) = (Arc::clone(&self.table), self.retries);
        let idle = if sent.is_none() { self.idle.pop() } else { None };
        let task = tokio::spawn(async move {
            if let Some(sent) = sent {
                match commit(sent).await {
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

    /// Sends records over another connection. After an error they are sent again in their turn,
    /// which reports the error if it recurs.
    async fn send_early(&mut self, records: &[u8]) -> Option<Transactions> {
        let jdbc = &self.table.jdbc;
        let mut transactions = if let Some(idle) = self.idle.pop() {
            idle
        } else {
            let connection = jdbc.server.connect().await;
            self.may_overlap = connection.is_ok();
            Transactions::open(connection.ok()?, jdbc).await.ok()?
        };
        transactions.send(records).await.ok()?;
        Some(transactions)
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
        None => Transactions::open(jdbc.server.connect_within(jdbc.patience).await?, jdbc).await?,
    };
    transactions.send(records).await?;
    commit(transactions).await
}

async fn commit(mut transactions: Transactions) -> Result<Transactions> {
    transactions.apply().await?;
    transactions.commit().await?;
    Ok(transactions)
}
