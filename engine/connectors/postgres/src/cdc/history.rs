//! Verifies that the server's log is the one that the job has read.
//!
//! A server that was restored from a copy has the same identifier, timeline and slot, and its log
//! soon has the same length. Only the content differs. So a position records its [`Witness`], and a
//! session that resumes reads the log from there. Up to the position, it must find that transaction
//! and no other one that changes the job's tables.

use rainstorm_core::Result;

use super::pgoutput::{self, Begin, Message, Relation};
use super::position::Witness;
use super::slot::Bookmark;
use crate::connection::replication::{Incoming, Lsn};

/// The tables whose changes are verified.
pub(super) trait Replayed {
    /// Returns whether a table was read when the log had the commit at this position.
    fn has_read(&self, oid: u32, commit: Lsn) -> bool;

    /// Takes a description that may be outdated.
    fn describe_later(&mut self, relation: &Relation);
}

/// The part of the log that is read again.
#[derive(Clone, Copy)]
pub(super) struct Replay {
    pub(super) witness: Witness,
    /// The slot sends no transaction before this. Only a job that had read it has confirmed it.
    pub(super) confirmed: Lsn,
    pub(super) end: Lsn,
}

impl Replay {
    /// Reads and verifies this part. Returns the first transaction after it, if that has begun.
    pub(super) async fn run(
        self,
        incoming: &mut Incoming,
        tables: &mut impl Replayed,
        position: &impl Bookmark,
    ) -> Result<Option<Begin>> {
        let Self { witness, confirmed, end } = self;
        if Lsn(witness.lsn).max(confirmed) >= end {
            return Ok(None);
        }
        let mut is_missing = witness.commit.is_some() && Lsn(witness.lsn) >= confirmed;
        let mut transaction: Option<Begin> = None;
        let next = loop {
            let Some(message) = pgoutput::next(incoming).await? else { continue };
            let is_read = |oid: &u32| tables.has_read(*oid, transaction.map_or(end, |it| it.lsn));
            let changes_tables = match message {
                Message::Begin(begin) if begin.lsn >= end => break Some(begin),
                Message::Sent(lsn) | Message::Commit(lsn) if lsn >= end => break None,
                Message::Begin(begin) => {
                    transaction = Some(begin);
                    false
                }
                Message::Relation(relation) => {
                    tables.describe_later(&relation);
                    false
                }
                Message::Change { table, .. } => is_read(&table),
                Message::Truncate(oids) => oids.iter().any(is_read),
                Message::Sent(_) | Message::Commit(_) | Message::Other => false,
            };
            if changes_tables && !transaction.is_some_and(|it| witness.is(it)) {
                return Err(position.another_log());
            }
            is_missing &= !changes_tables;
        };
        if is_missing { Err(position.another_log()) } else { Ok(next) }
    }
}
