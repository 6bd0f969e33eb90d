//! What the outbox needs from the system that it writes to.

use std::collections::BTreeMap;
use std::fmt::Debug;

use async_trait::async_trait;

use crate::{OperatorId, Result};

/// The contents of a ledger: the latest value of each key.
pub type Entries = BTreeMap<String, String>;

/// The unit of fencing: one writer of one sink. Lanes publish in parallel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lane {
    /// The sink.
    pub sink: OperatorId,
    /// The index of the subtask that staged the records.
    pub writer: usize,
}

/// Which entries a read of the ledger returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Visibility {
    /// All entries, possibly with those of open and aborted transactions. The read does not wait.
    Latest,
    /// The entries that were committed. The read waits for the transactions that are open.
    Committed,
}

/// A system with transactions and a *ledger*: a small map that a transaction can write.
///
/// No call waits for the system indefinitely. An error of the kind `Retry` means that the system is
/// unavailable or the session was fenced, and the caller tries again for as long as it takes.
#[async_trait]
pub trait Target: Debug + Send + Sync {
    /// Names the ledger for messages, in the terms of the table's options. Tables whose ledgers
    /// have different names do not see each other's entries.
    fn ledger_name(&self) -> String;

    /// Returns whether another job could use the same ledger. If not, no job has to own it.
    #[doc(hidden)]
    fn is_shared(&self) -> bool {
        true
    }

    /// Creates the ledger if it is missing, and checks that the table can be written.
    ///
    /// # Errors
    /// `External`.
    async fn prepare(&self) -> Result<()>;

    /// Reads the ledger, with every write that had completed before the call.
    ///
    /// # Errors
    /// `External`.
    async fn read(&self, visibility: Visibility) -> Result<Entries>;

    /// Writes an entry outside any transaction.
    ///
    /// # Errors
    /// `External`.
    async fn write(&self, key: &str, value: &str) -> Result<()>;

    /// Opens the session of a lane. When this returns, the transactions of the lane's earlier
    /// sessions are committed or aborted, and those sessions can commit no more.
    ///
    /// # Errors
    /// `External`.
    async fn fence(&self, lane: Lane) -> Result<Box<dyn Session>>;
}

/// Runs the transactions of one lane. It is dropped after its first error.
#[async_trait]
pub trait Session: Send {
    /// Adds the records of a chunk to the transaction, in order. It begins one if none is open.
    ///
    /// # Errors
    /// `External`.
    async fn send(&mut self, records: &[u8]) -> Result<()>;

    /// Commits the records sent so far together with an entry of the ledger.
    ///
    /// # Errors
    /// `External`. The transaction may have been committed all the same.
    async fn commit(&mut self, key: &str, value: &str) -> Result<()>;
}
