//! A database that a shared source mirrors.
//!
//! The leader keeps the mirror, and the connector speaks to the database. The leader
//! [begins](Upstream::begin) once, [subscribes](Upstream::subscribe) to each table, and
//! [copies](Upstream::copy) it while it [follows](Upstream::follow) the log of all tables.
//!
//! A transient error is repeated without limit. Any other error of a call about one table stops that
//! table, and any other error of the log stops all. Every call may be cancelled and repeated.

mod collation;
mod columns;
mod shape;

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use futures::stream::BoxStream;
use serde::{Deserialize, Serialize};

pub use self::collation::{Characters, Collation};
pub use self::shape::{
    Action, ColumnDetails, ColumnTypes, Comparison, ForeignKey, MirroredEnum, Mismatch, RemoteName,
    Selection, Shape, TYPES,
};
use super::Lease;
use crate::Result;
use crate::time::TimestampMs;

/// A table that the database has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// Its name, as the database spells it.
    pub name: RemoteName,
    /// Its shape, or else why it cannot be mirrored, with the remedy.
    pub shape: Result<Shape, String>,
    /// The names of all its columns.
    pub columns: Vec<String>,
}

/// A table whose changes are read from the log. The leader stores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The table.
    pub name: RemoteName,
    /// The shape of its rows in copies and in the log.
    pub shape: Shape,
    /// The selection from which the shape was made. It also applies to later columns.
    #[serde(default)]
    pub selection: Selection,
    /// The database's estimate of its rows.
    pub estimated_rows: Option<u64>,
    /// Whether columns that the shape lacks are ignored, because another subscription to the table
    /// is being copied. The leader sets it.
    pub ignores_new_columns: bool,
    /// What else the connector needs, such as the point from which on the log applies. It is a stored
    /// format of the connector, with a version.
    pub state: String,
}

/// Identifies a transaction among the recent ones.
pub type TransactionId = Arc<str>;

/// The rows that a copy reads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyRange {
    /// All rows. [`Copy::includes`] must then be exact.
    All,
    /// The first rows in the order of the key, after a [`CopiedRows::last_key`] if there is one.
    After(Option<String>, usize),
    /// The row with this [key](Incomplete::moved_to), if it exists.
    Key(String),
}

/// The type of [`Copy::includes`].
#[doc(hidden)]
pub type Includes = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// Rows from one snapshot of the database, which is taken when the copy is requested.
pub struct Copy {
    /// The rows.
    pub rows: BoxStream<'static, Result<CopiedRows>>,
    /// Returns whether the snapshot has the changes of a transaction. Unless all rows are read, it may
    /// deny that for one that committed while the snapshot was taken.
    pub includes: Box<dyn Fn(&str) -> bool + Send + Sync>,
    /// A mark that the log [passes](Upstream::has_passed) no earlier than every included transaction,
    /// and without any further write to the database.
    pub end: String,
}

impl Debug for Copy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Copy").field("end", &self.end).finish_non_exhaustive()
    }
}

/// A batch of a [`Copy`], which is not empty.
#[derive(Debug, Clone)]
pub struct CopiedRows {
    /// The rows, with the columns of the subscription.
    pub rows: RecordBatch,
    /// The key of the last of them, in an encoding of the connector. Only [`KeyRange::After`] needs it.
    pub last_key: Option<String>,
    /// The values that do not fit.
    pub misfits: Vec<Misfit>,
    /// The values that the mapping of their type changes without an error, such as a time that loses digits.
    pub altered: Vec<Misfit>,
}

/// A value that does not fit the type of its column. Unless it is [altered](CopiedRows::altered), it is outside
/// the key, and NULL or rounded in its batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Misfit {
    /// The index of the row.
    pub row: usize,
    /// The index of the column.
    pub column: usize,
    /// The beginning of the database's text of the value.
    pub value: String,
    /// Whether its batch has it rounded, instead of NULL.
    pub is_rounded: bool,
}

/// Changes of one table, in the order of the log.
#[derive(Debug, Clone)]
pub struct RowChanges {
    /// Rows with the columns of the subscription, all of which are nullable here.
    pub rows: RecordBatch,
    /// Whether each row is deleted. With a key, a deletion needs only that, and any other row replaces
    /// the row of its key. Without one, an update deletes the old row and then inserts the new one.
    pub is_deletion: Vec<bool>,
    /// The transaction of each row.
    pub transactions: Vec<TransactionId>,
    /// The rows that lack values, in their order. Only a table with a key has any.
    pub incomplete: Vec<Incomplete>,
    /// The values that do not fit, in the order of their rows.
    pub misfits: Vec<Misfit>,
}

/// Changes of the referenced rows of a [`ForeignKey`], whose actions the log omits.
#[derive(Debug, Clone)]
pub struct ParentChanges {
    /// The index of the foreign key in the shape of the referencing table.
    pub foreign_key: usize,
    /// The referenced values before each change, in the types of the referencing columns. It has no columns
    /// if one of those is left out.
    pub old: RecordBatch,
    /// The values after each change. They mean nothing for a deletion.
    pub new: RecordBatch,
    /// Whether each change deletes its row.
    pub is_deletion: Vec<bool>,
    /// The transaction of each change.
    pub transactions: Vec<TransactionId>,
}

/// An updated row of which the log omits values that have not changed. They are NULL in its batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incomplete {
    /// The index of the row.
    pub row: usize,
    /// The indices of the omitted columns.
    pub columns: Vec<usize>,
    /// The new key, encoded as a [`CopiedRows::last_key`], if the update has changed it. The preceding
    /// row of the batch then deletes the old key.
    pub moved_to: Option<String>,
}

/// What a change of a table's definition means for its subscription.
#[derive(Debug, Clone)]
pub enum Revision {
    /// The table has changed in a way that keeps its values. Columns were renamed, dropped or widened, or were
    /// added with known values in the earlier rows. Or an enum has new labels.
    Extended {
        /// The subscription with the present columns, of which the new ones come last. It also reads the rows
        /// that the log has from before the change.
        subscription: Box<Subscription>,
        /// One row, with a value for each new column.
        values: RecordBatch,
    },
    /// Columns were added, and the table must be copied again to get their values.
    NeedsCopy,
    /// The subscription cannot continue, for this reason.
    Incompatible(String),
}

/// A piece of the log. Tables are indices into the subscriptions that are followed.
#[derive(Debug, Clone)]
pub enum LogEvent {
    /// Rows have changed.
    Changes(usize, RowChanges),
    /// All rows of a table are deleted.
    Truncation(usize, TransactionId),
    /// A foreign key of this table acts. It follows the earlier changes of all tables with foreign
    /// keys, and precedes their later ones.
    Cascade(usize, ParentChanges),
    /// The events so far are whole transactions. It follows them at once, and also comes at least once
    /// a second while the database answers.
    End {
        /// The position from which the log continues. It is a stored format of the connector.
        position: String,
        /// Each [`Subscription::state`] that must be stored with that position.
        states: Vec<(usize, String)>,
    },
    /// The last event. Those since the last end are void, and are read again from its position. It
    /// comes before any end that the change makes wrong, and within seconds if no row is written.
    Revised(usize, Revision),
}

/// Returns whether the table with this index keeps a history at present. An [end](LogEvent::End) must
/// follow each transaction that changes such a table. Other transactions may share one.
pub type HasHistory = Arc<dyn Fn(usize) -> bool + Send + Sync>;

/// The log of a database, from a position on.
#[async_trait]
pub trait Log: Send {
    /// Waits for the next event. It is cancel safe. The connection stays alive between calls.
    async fn next(&mut self) -> Result<LogEvent>;

    /// Tells the database that the log before the position of an end will never be read again.
    fn confirm(&mut self, position: &str);

    /// Returns why the log does not advance, if it does not and the cause is known.
    fn obstacle(&self) -> Option<String> {
        None
    }

    /// Returns the time, by the database's clock, up to which the last end has all commits. `None`
    /// stands for the present.
    #[doc(hidden)]
    fn complete_until(&self) -> Option<TimestampMs> {
        None
    }
}

/// The log that a database keeps for a source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Retention {
    /// Its size, unless the database no longer keeps it.
    pub bytes: Option<u64>,
    /// The setting that bounds it, with its value.
    pub limit: String,
}

/// A database whose tables can be mirrored. [`Mirroring`](super::capability::Mirroring)
/// creates it.
#[async_trait]
pub trait Upstream: Debug + Send + Sync {
    /// Returns the schema of a table that is named without one, and of `FOR ALL TABLES`.
    fn default_schema(&self) -> String;

    /// Checks the server's settings and the user's rights, and describes these tables, or else all
    /// tables of the default schema. It changes nothing. A table that does not exist is an error.
    async fn list(&self, names: Option<&[(RemoteName, Selection)]>) -> Result<Vec<Listed>>;

    /// Returns what [`begin`](Self::begin) creates in the database, so that it is released in the end.
    async fn lease(&self) -> Result<Option<Lease>>;

    /// Makes the database keep its log, and returns the position from which it does.
    async fn begin(&self) -> Result<String>;

    /// Makes the log have a table's changes, and describes the table as it is now. Each change is then
    /// either in every later copy, or passed on by the log for this subscription, from whichever earlier
    /// position that is read.
    ///
    /// A column that `kept` has too gets the type that it has there, unless the selection has another,
    /// or a value could be changed without becoming a [`Misfit`].
    async fn subscribe(
        &self,
        name: &RemoteName,
        selection: &Selection,
        kept: &SchemaRef,
    ) -> Result<Subscription>;

    /// Returns the names that the columns of a subscription had in an earlier one, by their present names, as far
    /// as the two show that.
    fn former_names(
        &self,
        _earlier: &Subscription,
        _later: &Subscription,
    ) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// Undoes [`subscribe`](Self::subscribe), once a table has no subscription left.
    async fn unsubscribe(&self, name: &RemoteName) -> Result<()>;

    /// Waits until every later copy of a table includes the transactions that the log has passed on so
    /// far. It is called before a copy begins or continues.
    async fn await_visibility(&self, subscription: &Subscription) -> Result<()>;

    /// Reads rows of a table. It takes no lock that makes writers wait for long.
    async fn copy(&self, subscription: &Subscription, range: KeyRange) -> Result<Copy>;

    /// Like [`copy`](Self::copy), and also describes the snapshot for [`included_in`](Self::included_in). That lets
    /// another process read the rows. Returns `None` if the connector cannot do so.
    #[doc(hidden)]
    async fn copy_described(
        &self,
        _subscription: &Subscription,
        _range: KeyRange,
    ) -> Result<Option<(Copy, String)>> {
        Ok(None)
    }

    /// Returns [`Copy::includes`] of a described snapshot.
    #[doc(hidden)]
    fn included_in(&self, _snapshot: &str) -> Option<Includes> {
        None
    }

    /// Returns a mark that the log [passes](Self::has_passed) once it has every commit so far.
    async fn end_of_log(&self) -> Result<String>;

    /// Returns whether the log has checked these subscriptions against the present definitions of their
    /// tables. A database whose log has all changes of definitions needs no such check.
    async fn are_checked(&self, _subscriptions: &[Subscription]) -> Result<bool> {
        Ok(true)
    }

    /// Describes the log that the database keeps for the source, if it keeps any for a reader.
    async fn retention(&self) -> Result<Option<Retention>> {
        Ok(None)
    }

    /// Returns whether a position lies at or after the [end](Copy::end) of a copy.
    fn has_passed(&self, position: &str, end: &str) -> bool;

    /// Reads the log from a position on. Two of the subscriptions may be to one table. It fails if the
    /// database no longer has that part of the log, or is not the one that wrote it.
    async fn follow(
        &self,
        position: &str,
        tables: Vec<Subscription>,
        has_history: HasHistory,
    ) -> Result<Box<dyn Log>>;
}
