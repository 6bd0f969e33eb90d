//! Transactions, as far as planning knows them.
//!
//! The open transaction of a session is one of its settings. A client's copy of the session therefore
//! tells a new leader that the session is in a transaction, whose changes that leader lacks.
//!
//! An implicit transaction is a variable of each request instead. It leaves the session unchanged, so the
//! session's cached plans stay valid.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::connector::timeline::Definition;
use sqlparser::ast::Ident;

/// The key of the setting that holds the open [`Transaction`]. SET cannot change it.
pub const SETTING: &str = "transaction in progress";
/// The prefix of that key, and of the keys of all settings about transactions.
pub const SETTING_PREFIX: &str = "transaction";
/// The key of the setting that enables implicit transactions.
pub const IMPLICIT_SETTING: &str = "transaction.implicit";
/// The variable that holds the id of a script's implicit transaction. Planning fails for a statement that
/// must first commit this transaction, and the caller then plans it without the variable.
pub const IMPLICIT_VARIABLE: &str = "implicit transaction";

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

    pub fn with_modes(self, modes: Modes) -> Self {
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

/// The mode of a table lock. The modes and their conflicts are those of PostgreSQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockMode {
    /// The mode of readers. It is never taken, because readers do not wait.
    AccessShare,
    /// Taken by SELECT … FOR UPDATE.
    RowShare,
    /// Taken by INSERT, UPDATE and DELETE.
    RowExclusive,
    /// Admits writers, but conflicts with itself.
    ShareUpdateExclusive,
    /// Excludes writers.
    Share,
    /// Excludes writers, and conflicts with itself.
    ShareRowExclusive,
    /// Also excludes SELECT … FOR UPDATE.
    Exclusive,
    /// Taken by TRUNCATE.
    AccessExclusive,
}

impl LockMode {
    /// Returns its name in LOCK TABLE.
    #[doc(hidden)]
    pub fn name(self) -> &'static str {
        match self {
            Self::AccessShare => "ACCESS SHARE",
            Self::RowShare => "ROW SHARE",
            Self::RowExclusive => "ROW EXCLUSIVE",
            Self::ShareUpdateExclusive => "SHARE UPDATE EXCLUSIVE",
            Self::Share => "SHARE",
            Self::ShareRowExclusive => "SHARE ROW EXCLUSIVE",
            Self::Exclusive => "EXCLUSIVE",
            Self::AccessExclusive => "ACCESS EXCLUSIVE",
        }
    }

    /// Returns whether two transactions cannot hold these modes on one table.
    pub fn conflicts_with(self, other: Self) -> bool {
        let stronger = self.max(other);
        match self.min(other) {
            Self::AccessShare => false,
            Self::RowShare => stronger >= Self::Exclusive,
            Self::RowExclusive => stronger >= Self::Share,
            Self::Share => stronger > Self::Share,
            _ => true,
        }
    }
}

/// LOCK TABLE, with the names of its tables or with their definitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockTables<T> {
    /// The tables, in the order in which they are locked.
    pub tables: Vec<T>,
    /// The mode.
    pub mode: LockMode,
    /// False for NOWAIT.
    pub waits: bool,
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
    /// LOCK TABLE.
    Lock(LockTables<Ident>),
    /// A statement that the leader runs as it is written.
    Step(TransactionStep),
}

/// What the leader does with the transaction of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionStep {
    /// Opens it.
    Begin(Transaction),
    /// Says that the script changes a definition together with rows, but is in no transaction. The leader
    /// begins one, and plans it again.
    Required,
    /// Gives the second sequence the state of the first.
    CopySequence(Box<[crate::pg_schema::SequenceFile; 2]>),
    /// Changes its isolation level.
    SetIsolation(Isolation),
    /// Notes that a statement has changed a definition, which no rollback undoes.
    NoteDefinition,
    /// LOCK TABLE.
    Lock(LockTables<Arc<Definition>>),
    /// Locks a table for TRUNCATE. The next step deletes its rows.
    Truncate(Arc<Definition>),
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
