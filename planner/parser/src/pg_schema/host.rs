//! What the functions of the catalog need from the leader.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_catalog::{Sequence, SequenceDefinition, SequenceOptions, TableDefinition};
use rainstorm_core::connector::timeline::Definition;
use serde::{Deserialize, Serialize};
use sqlparser::tokenizer::Span;

use crate::error::{SqlError, SqlErrorCode};

/// Says that a call has failed. The host keeps the error, and reports it for the statement.
#[derive(Debug, Clone, Copy)]
pub struct Interrupted;

impl From<Interrupted> for SqlError {
    fn from(_: Interrupted) -> Self {
        Self::at(SqlErrorCode::Cancelled, Span::empty(), "the leader has not completed a call")
    }
}

/// The result of a call of a [`Host`].
pub type HostResult<T> = Result<T, Interrupted>;

/// The leader, as one statement of one client sees it. Its methods may block their thread.
#[expect(clippy::missing_errors_doc, reason = "the host keeps the error")]
pub trait Host: Debug + Send + Sync {
    /// Returns the id of the client's session.
    fn session_id(&self) -> i32;
    /// Returns the sessions that the user may see.
    fn sessions(&self) -> Vec<Activity>;
    /// Returns the shapes of statements that the user may see. If it `resets`, all totals then start from zero.
    fn statements(&self, resets: bool) -> Vec<ListedStatement>;
    /// Returns the size of a relation's rows, or of its index on some columns, if that is known.
    fn stored_bytes(
        &self,
        relation: &Arc<Definition>,
        index: Option<&[usize]>,
    ) -> HostResult<Option<u64>>;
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

/// A row of `pg_stat_statements`.
#[derive(Debug, Clone)]
pub struct ListedStatement {
    /// The name of its user.
    pub user: Option<String>,
    /// The text without its constants.
    pub text: String,
    /// The sums over its calls.
    pub totals: StatementTotals,
}

/// The sums over the statements of one shape that have succeeded.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct StatementTotals {
    /// The number of statements.
    pub calls: u64,
    /// The rows that they have returned or written.
    pub rows: u64,
    /// The time that they have taken.
    pub time: Duration,
    /// The time of the quickest.
    pub time_min: Duration,
    /// The time of the slowest.
    pub time_max: Duration,
    /// The sum of the squares of their seconds.
    pub squares: f64,
}

impl StatementTotals {
    /// Returns the totals of one statement.
    #[must_use]
    pub fn of_one(time: Duration, rows: u64) -> Self {
        let squares = time.as_secs_f64().powi(2);
        Self { calls: 1, rows, time, time_min: time, time_max: time, squares }
    }

    /// Adds other statements.
    pub fn add(&mut self, other: Self) {
        self.time_min =
            if self.calls == 0 { other.time_min } else { self.time_min.min(other.time_min) };
        self.time_max = self.time_max.max(other.time_max);
        self.calls += other.calls;
        self.rows += other.rows;
        self.time += other.time;
        self.squares += other.squares;
    }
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
    /// Describes the sequence of CREATE SEQUENCE.
    pub fn of_named(own: &SequenceDefinition) -> Self {
        Self { name: own.name.clone(), url: own.url(), options: own.sequence.options }
    }

    /// Describes the sequence of one of a table's columns.
    pub fn of(table: &TableDefinition, sequence: &Sequence) -> Self {
        let name = if sequence.name.is_empty() { &table.name } else { &sequence.name };
        Self { name: name.clone(), url: table.url_of(sequence), options: sequence.options }
    }
}
