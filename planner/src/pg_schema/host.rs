//! What the functions of the catalog need from the leader.

use std::fmt::Debug;
use std::time::Duration;

use rainstorm_catalog::{Sequence, SequenceOptions, TableDefinition};

use crate::error::SqlError;

/// Says that a call has failed. The host keeps the error, and reports it for the statement.
#[derive(Debug, Clone, Copy)]
pub struct Interrupted;

/// The result of a call of a [`Host`].
pub type HostResult<T> = Result<T, Interrupted>;

/// The leader, as one statement of one client sees it. Its methods may block their thread.
#[expect(clippy::missing_errors_doc, reason = "the host keeps the error")]
pub trait Host: Debug + Send + Sync {
    /// Returns the id of the client's session.
    fn session_id(&self) -> i32;
    /// Returns the sessions that the user may see.
    fn sessions(&self) -> Vec<Activity>;
    /// Cancels the statements of a session, or terminates it. Returns whether it was found.
    fn signal(&self, session_id: i64, terminates: bool) -> HostResult<bool>;
    /// Has the client change a setting after the statement.
    fn set_config(&self, name: &str, value: &str, is_local: bool);
    /// Takes an advisory lock. Returns `false` if that needs a wait, and `waits` is not set.
    fn lock(&self, lock: AdvisoryLock, for_transaction: bool, waits: bool) -> HostResult<bool>;
    /// Releases an advisory lock of the session, or all. Returns whether it had any such lock.
    fn unlock(&self, lock: Option<AdvisoryLock>) -> bool;
    /// Returns the next value of a sequence.
    fn next_value(&self, sequence: &SequenceFile) -> HostResult<i64>;
    /// Sets the last value of a sequence. Unless `is_called`, that is also the next one.
    fn set_value(&self, sequence: &SequenceFile, value: i64, is_called: bool) -> HostResult<()>;
    /// Returns the last value of a sequence, and whether that has been used.
    fn state(&self, sequence: &SequenceFile) -> HostResult<(i64, bool)>;
    /// Returns the value that the session last got from a sequence, or from any.
    fn current_value(&self, sequence: Option<&SequenceFile>) -> HostResult<i64>;
    /// Waits.
    fn sleep(&self, duration: Duration) -> HostResult<()>;
    /// Sends the client a warning.
    fn warn(&self, message: String);
    /// Makes an error that of the statement.
    fn fail(&self, error: SqlError);
}

/// A session, as `pg_stat_activity` shows it.
#[derive(Debug, Clone)]
pub struct Activity {
    /// Its id.
    pub id: i32,
    /// The name of its user.
    pub user: Option<String>,
    /// Its `application_name`.
    pub application: String,
    /// `active`, `idle` or `idle in transaction`.
    pub state: &'static str,
    /// The kind of lock that it waits for.
    pub awaited: Option<&'static str>,
    /// The session that has that lock.
    pub blocked_by: Option<i32>,
    /// Its last statement.
    pub statement: String,
    /// When it started, in milliseconds.
    pub started_ms: i64,
    /// When its last statement began.
    pub statement_ms: i64,
    /// When a statement last began or ended.
    pub changed_ms: i64,
}

/// A lock whose meaning only the applications know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AdvisoryLock {
    /// Its key. A key of one number differs from all keys of two.
    pub key: (i64, Option<i64>),
    /// Whether others may hold it in this mode too.
    pub is_shared: bool,
}

/// A sequence, with the file of its state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SequenceFile {
    /// Its name.
    pub name: String,
    /// The URL of the file.
    pub url: String,
    /// The values that it gives.
    pub options: SequenceOptions,
}

impl SequenceFile {
    /// Describes the sequence that a table holds, or that of one of its columns.
    pub(crate) fn of(table: &TableDefinition, sequence: &Sequence) -> Self {
        let name = if sequence.name.is_empty() { &table.name } else { &sequence.name };
        Self { name: name.clone(), url: table.url_of(sequence), options: sequence.options }
    }
}
