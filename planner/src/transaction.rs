//! Transactions, as far as planning knows them.
//!
//! The open transaction of a session is one of its settings. A client's copy of the session therefore
//! tells a new leader that the session is in a transaction, whose changes that leader lacks.

use std::fmt;
use std::time::Duration;

/// The key of the setting that holds the open [`Transaction`]. SET cannot change it.
pub const SETTING: &str = "transaction in progress";
/// The prefix of that key, and of the keys of all settings about transactions.
pub const SETTING_PREFIX: &str = "transaction";

/// An isolation level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Isolation {
    /// Each statement takes a new timestamp.
    ReadCommitted,
    /// All statements have the timestamp of the first.
    RepeatableRead,
}

impl Isolation {
    /// Returns the name in lower case.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read committed",
            Self::RepeatableRead => "repeatable read",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        let levels = [Self::ReadCommitted, Self::RepeatableRead];
        levels.into_iter().find(|level| level.name().eq_ignore_ascii_case(name))
    }
}

/// An open transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// A random id.
    pub id: String,
    /// Its isolation level.
    pub isolation: Isolation,
    /// READ ONLY.
    pub is_read_only: bool,
}

impl Transaction {
    /// Parses the value of the [`SETTING`].
    pub fn parse(value: &str) -> Option<Self> {
        let [id, isolation, is_read_only] = value.split(',').collect::<Vec<_>>()[..] else {
            return None;
        };
        let (isolation, is_read_only) = (Isolation::named(isolation)?, is_read_only.parse().ok()?);
        Some(Self { id: id.to_owned(), isolation, is_read_only })
    }

    pub(crate) fn with_modes(self, modes: Modes) -> Self {
        Self {
            id: self.id,
            isolation: modes.isolation.unwrap_or(self.isolation),
            is_read_only: modes.is_read_only.unwrap_or(self.is_read_only),
        }
    }
}

impl fmt::Display for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{},{}", self.id, self.isolation.name(), self.is_read_only)
    }
}

/// The limits that a session sets for transactions. `None` is no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TransactionLimits {
    /// `transaction.idle-timeout`.
    pub idle_timeout: Option<Duration>,
    /// `transaction.lock-timeout`.
    pub lock_timeout: Option<Duration>,
    /// `transaction.size-limit`.
    pub bytes_max: usize,
}

/// The modes that a statement names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Modes {
    pub(crate) isolation: Option<Isolation>,
    pub(crate) is_read_only: Option<bool>,
}

/// A statement that controls transactions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionCommand {
    /// BEGIN or START TRANSACTION.
    Begin(Modes),
    /// SET TRANSACTION.
    SetModes(Modes),
    /// SET SESSION CHARACTERISTICS AS TRANSACTION.
    SetDefaults(Modes),
    /// A statement that the leader runs as it is written.
    Step(TransactionStep),
}

/// What the leader does with the transaction of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionStep {
    /// Opens it.
    Begin(Transaction),
    /// Changes its isolation level.
    SetIsolation(Isolation),
    /// Notes that a statement has changed a definition, which no rollback undoes.
    NoteDefinition,
    /// SAVEPOINT.
    Savepoint(String),
    /// RELEASE SAVEPOINT.
    Release(String),
    /// ROLLBACK TO SAVEPOINT.
    RollbackTo(String),
    /// COMMIT.
    Commit,
    /// ROLLBACK.
    Rollback,
}
