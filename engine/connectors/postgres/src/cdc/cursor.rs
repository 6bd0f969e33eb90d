//! Tracks the transactions of the log, and passes their changes to the tables that are read.

use rainstorm_core::Result;
use rainstorm_core::time::TimestampMs;

use super::pgoutput::{Begin, Message, Relation, Value};
use super::position::Witness;
use crate::connection::fields::malformed;
use crate::connection::replication::Lsn;

/// The change of one row. The `old` row of an update is empty if the server sends only keys and the
/// key is unchanged.
#[derive(Clone, Copy)]
pub(super) struct Change<'a> {
    pub(super) old: &'a [Value<'a>],
    pub(super) new: &'a [Value<'a>],
    pub(super) is_insertion: bool,
}

/// The tables that are read from the log. The log may have others too.
pub(super) trait Tables {
    /// Takes the description that precedes a table's changes.
    fn describe(&mut self, relation: &Relation, transaction: Begin) -> Result<()>;

    /// Takes the description of the partition in which a table is about to change.
    fn describe_partition(&mut self, root: u32, part: Relation, transaction: Begin) -> Result<()>;

    /// Takes a change, and returns whether its table is read.
    fn change(&mut self, oid: u32, change: Change<'_>, transaction: Begin) -> Result<bool>;

    /// Takes a truncation, and returns whether its table is read.
    fn truncate(&mut self, oid: u32, transaction: Begin) -> Result<bool>;
}

/// How far the log has been read.
#[derive(Default)]
pub(super) struct Cursor {
    /// The position after the last whole transaction.
    pub(super) end: Lsn,
    pub(super) witness: Witness,
    /// The transaction that is being read.
    pub(super) transaction: Option<Begin>,
    /// No later transaction was committed long before this.
    pub(super) time: Option<TimestampMs>,
    /// The number of messages since the last position was sent.
    pub(super) unsent: usize,
    /// The last two descriptions since the last change. The server describes a partitioned table and
    /// then the partition, before the partition's first change.
    described: (Option<u32>, Option<Relation>),
}

impl Cursor {
    pub(super) fn new(end: Lsn, witness: Witness, transaction: Option<Begin>) -> Self {
        Self { end, witness, transaction, ..Self::default() }
    }

    pub(super) fn apply(&mut self, message: Message<'_>, tables: &mut impl Tables) -> Result<()> {
        self.unsent += 1;
        match (message, self.transaction) {
            (Message::Sent(end), None) => self.end = self.end.max(end),
            (Message::Sent(_) | Message::Other, _) => {}
            (Message::Begin(begin), None) => self.transaction = Some(begin),
            (Message::Commit(end), Some(begin)) => {
                (self.end, self.time) = (self.end.max(end), self.time.max(Some(begin.time)));
                self.transaction = None;
            }
            (Message::Relation(relation), Some(begin)) => {
                tables.describe(&relation, begin)?;
                self.described.0 = self.described.1.replace(relation).map(|it| it.oid);
            }
            (Message::Change { table: oid, values, old_count, is_insertion }, Some(begin)) => {
                if let (Some(root), Some(partition)) = std::mem::take(&mut self.described)
                    && root == oid
                {
                    tables.describe_partition(root, partition, begin)?;
                }
                let (old, new) = values.split_at(old_count);
                if tables.change(oid, Change { old, new, is_insertion }, begin)? {
                    self.witness = Witness::of(begin, oid);
                }
            }
            (Message::Truncate(oids), Some(begin)) => {
                self.described = (None, None);
                for oid in oids {
                    if tables.truncate(oid, begin)? {
                        self.witness = Witness::of(begin, oid);
                    }
                }
            }
            _ => return Err(malformed()),
        }
        Ok(())
    }
}
