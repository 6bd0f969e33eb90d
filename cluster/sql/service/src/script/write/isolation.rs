//! Keeps a statement away from the rows that open transactions have changed, and under REPEATABLE
//! READ from those that others have changed since its snapshot.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::filter_record_batch;
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::Result;
use rainstorm_core::batch::columns::normalise;
use rainstorm_core::hash::{hash_bytes, hash_columns};
use rainstorm_planner::transaction::LockMode;
use rainstorm_planner::write::Purpose;
use rainstorm_planner::write::{ChangeQuery, OnLocked, WriteKind, WritePlan};
use rainstorm_relation::{Part, Snapshot};
use rainstorm_timeline::WrittenRows;

use super::changes::Collected;
use super::errors::failed;
use super::keys::{chunks, keys_of};
use super::queries::Rows;
use super::unique::values_of;
use super::writer::Writer;
use crate::events::{Stop, with_state};
use crate::script::transaction::state::{Transaction, check_size};
use crate::session::locks::{Lock, TableId};
use crate::sql_state;

impl Writer {
    /// Waits for the transactions that have locked the whole table, and keeps others from doing that.
    pub(super) async fn lock_table(&self) -> Result<(), Stop> {
        let mode = match self.plan.kind {
            WriteKind::Lock => LockMode::RowShare,
            WriteKind::Overwrite => LockMode::AccessExclusive,
            _ => LockMode::RowExclusive,
        };
        self.wait_for(Lock::Table(TableId::of(self.plan.table.url()), mode)).await
    }

    /// Returns whether its transaction has the table to itself. It then locks no rows, and keeps large changes in files.
    pub(super) fn is_alone(&self) -> bool {
        let exclusive = Lock::Table(TableId::of(self.plan.table.url()), LockMode::AccessExclusive);
        // Nobody else knows the directory of a rewrite.
        self.transaction.is_some()
            && (self.plan.purpose == Purpose::Alteration || self.locks.holds(exclusive))
    }

    /// Returns the statement's transaction if that is implicit, and has no room for these rows.
    pub(super) fn overflows(&self, rows: &Collected) -> Option<&Arc<Transaction>> {
        let count: u64 = rows.removed.iter().chain(&rows.added).map(Part::rows).sum();
        self.transaction.as_ref().filter(|transaction| {
            transaction.is_implicit
                && !self.is_alone()
                && self.plan.purpose == Purpose::Statement
                && !transaction.has_room(count as usize, rows.bytes, self.limits.bytes_max)
        })
    }

    /// Returns the size at which the statement's transaction fails. An implicit one commits instead.
    pub(super) fn bytes_max(&self) -> usize {
        let is_implicit = self.transaction.as_ref().is_some_and(|open| open.is_implicit);
        if is_implicit && self.plan.purpose == Purpose::Statement {
            usize::MAX
        } else {
            self.limits.bytes_max
        }
    }

    /// Returns a row with one of these changes that a transaction has locked. If all are free, the
    /// statement's own transaction locks them all. The statement must have the timeline's lock.
    pub(super) async fn claim(
        &self,
        removed: &[Part],
        added: &[Part],
    ) -> Result<Option<Lock>, Stop> {
        let (table, keeps) = (&self.plan.table, self.transaction.is_some());
        let id = TableId::of(table.url());
        if (!keeps || self.is_alone()) && !self.locks.sees_row_locks(id) {
            return Ok(None);
        }
        if keeps {
            let bytes: u64 = removed.iter().chain(added).map(Part::bytes).sum();
            check_size(bytes as usize, self.bytes_max())?;
        }
        // Without a key, a new row conflicts only through its unique values.
        let is_free = table.key.is_empty() && self.plan.unique.is_empty();
        for (parts, is_new) in [(removed, false), (if is_free { &[] } else { added }, true)] {
            let mut batches = chunks(table, parts, &self.queries.context);
            while let Some(rows) = batches.try_next().await? {
                // Keys come first, so that all sessions that want one row wait for the same lock.
                let has_identity = !is_new || !table.key.is_empty();
                let mut claimed = if has_identity { self.row_hashes(&rows)? } else { Vec::new() };
                claimed.extend(self.unique_hashes(&rows)?);
                if let Some(row) = self.locks.claim(id, &claimed, keeps) {
                    return Ok(Some(row));
                }
            }
        }
        Ok(None)
    }

    /// Returns the locks of existing rows. Without any primary key, the first column stands for a row, because it stays
    /// the same when columns are added.
    fn row_hashes(&self, rows: &RecordBatch) -> Result<Vec<u64>> {
        let added = self.plan.unique.iter().find(|index| index.is_primary);
        let key = added.map_or(&self.plan.table.key, |index| &index.columns);
        hashes(rows, if key.is_empty() { &[0] } else { &key[..] }.iter().copied())
    }

    /// Returns the locks of the values that rows have in the unique indexes.
    pub(super) fn unique_hashes(&self, rows: &RecordBatch) -> Result<Vec<u64>> {
        let mut all = Vec::new();
        for index in self.plan.unique.iter().filter(|_| self.plan.kind != WriteKind::Lock) {
            let values = values_of(rows, &index.columns)?;
            // Tables that share their rows name their indexes differently.
            let salt = hash_bytes(
                &index.columns.iter().flat_map(|column| column.to_le_bytes()).collect::<Vec<_>>(),
            );
            all.extend(
                hashes(&values, 0..values.num_columns())?.into_iter().map(|hash| hash ^ salt),
            );
        }
        Ok(all)
    }

    /// Returns whether no other transaction has locked a row with one of these keys.
    pub(super) fn are_free(&self, keys: &RecordBatch) -> Result<bool> {
        let (id, keys) = (TableId::of(self.plan.table.url()), hashes(keys, 0..keys.num_columns())?);
        Ok(self.locks.claim(id, &keys, false).is_none())
    }

    /// Runs the query that finds the affected rows. SKIP LOCKED passes over those that others have locked.
    pub(super) async fn find(&self, change: &ChangeQuery) -> Result<Rows> {
        if self.plan.on_locked != OnLocked::Skip {
            return self.queries.run(&change.query, &[]).await;
        }
        let (writer, id) = (self.clone(), TableId::of(self.plan.table.url()));
        let mut left = change.locked_rows_max.unwrap_or(usize::MAX);
        let found = self.queries.run(&change.query, &[]).await?.map(move |rows| {
            let rows = rows?;
            let are_free = writer.locks.are_free(id, &writer.row_hashes(&rows)?);
            let free = filter_record_batch(&rows, &are_free.into()).map_err(failed)?;
            let count = free.num_rows().min(left);
            left -= count;
            Ok(free.slice(0, count))
        });
        Ok(found.boxed())
    }

    /// Makes the queries with SKIP LOCKED return enough rows beside those that others have locked.
    pub(super) fn widen_limits(&self, plan: &mut WritePlan) {
        plan.widen_limits(&|table| match self.locks.rows_of_others(TableId::of(table.url())) {
            // One lock stands for any number of rows.
            1.. if table.key.is_empty() => None,
            count => Some(count),
        });
    }

    /// Takes a lock of its table or of a row. The statement must have no lock of the timeline.
    pub(super) async fn wait_for(&self, wanted: Lock) -> Result<(), Stop> {
        let (name, clock) = (&self.plan.table.name, &self.queries.context.clock);
        match (wanted, self.plan.on_locked) {
            (Lock::Row(..), OnLocked::Fail) => Err(wanted.not_available(name, "NOWAIT was given")),
            // The next attempt passes over the row.
            (Lock::Row(..), OnLocked::Skip) => Ok(()),
            _ => self.locks.acquire(wanted, name, clock, self.limits.lock_timeout).await,
        }
    }

    /// Under REPEATABLE READ, fails if others have written one of these rows since the snapshot.
    pub(super) fn check_unchanged(&self, written: &WrittenRows) -> Result<(), Stop> {
        let (url, Some(transaction)) = (self.plan.table.url(), &self.transaction) else {
            return Ok(());
        };
        // An overwrite also removes the rows that have been inserted since.
        let overwritten = (self.plan.kind == WriteKind::Overwrite).then(|| transaction.pinned(url));
        let has_new_rows = match overwritten.flatten() {
            Some(pinned) => pinned.changed != self.latest()?.changed,
            None => false,
        };
        if has_new_rows || transaction.conflicts(url, written) {
            return Err(self.concurrent_update());
        }
        Ok(())
    }

    /// Under REPEATABLE READ, fails if one of the rows that ON CONFLICT has met is newer than the snapshot.
    pub(super) async fn check_in_snapshot(&self, existing: &[RecordBatch]) -> Result<(), Stop> {
        let table = &self.plan.table;
        let pinned = self.transaction.as_ref().and_then(|open| open.pinned(table.url()));
        let Some(pinned) = pinned else { return Ok(()) };
        let mut written = WrittenRows::none(table);
        for rows in existing {
            written.add(table, rows);
        }
        self.check_unchanged(&written)?;
        if table.key.is_empty() || pinned.changed == self.latest()?.changed {
            return Ok(());
        }
        // New keys are not remembered. The snapshot may be from before a column was added.
        let pinned = Snapshot { relation: Arc::clone(table), ..pinned };
        let keys: Vec<_> =
            existing.iter().map(|rows| keys_of(table, rows)).collect::<Result<_>>()?;
        let known = self.timeline.rows_with_keys(&pinned, &keys).await?;
        let count =
            |batches: &[RecordBatch]| batches.iter().map(RecordBatch::num_rows).sum::<usize>();
        if count(&known) < count(existing) { Err(self.concurrent_update()) } else { Ok(()) }
    }

    fn concurrent_update(&self) -> Stop {
        let name = &self.plan.table.name;
        let message =
            format!("could not serialize access due to a concurrent update of table '{name}'");
        with_state(sql_state::SERIALIZATION_FAILURE, message)
    }
}

fn hashes(rows: &RecordBatch, columns: impl Iterator<Item = usize>) -> Result<Vec<u64>> {
    let columns: Vec<_> = columns.map(|column| normalise(rows.column(column))).collect();
    let mut hashes = Vec::new();
    hash_columns(&columns, &mut hashes).map(|()| hashes)
}
