//! Keeps a statement away from the rows that open transactions have changed, and under REPEATABLE
//! READ from those that others have changed since its snapshot.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::TryStreamExt as _;
use rainstorm_engine::Result;
use rainstorm_engine::batch::columns::normalise;
use rainstorm_engine::connector::filesystem::managed::{Part, Snapshot};
use rainstorm_engine::hash::{hash_bytes, hash_columns};

use super::keys::{chunks, keys_of};
use super::writer::Writer;
use crate::events::{Stop, with_state};
use crate::script::transaction::locks::{Deadlock, Row};
use crate::script::transaction::state::check_size;
use crate::sql_state;

impl Writer {
    /// Returns a row with one of these changes that a transaction has locked. If all are free, the
    /// statement's own transaction locks them all. The statement must have the lock of its table.
    pub(super) async fn claim(
        &self,
        removed: &[Part],
        added: &[Part],
    ) -> Result<Option<Row>, Stop> {
        let (table, keeps) = (&self.plan.table, self.transaction.is_some());
        let id = hash_bytes(table.url().as_bytes());
        if !keeps && !self.locks.sees_locks(id) {
            return Ok(None);
        }
        if keeps {
            let bytes: u64 = removed.iter().chain(added).map(Part::bytes).sum();
            check_size(bytes as usize, self.limits.bytes_max)?;
        }
        // Without a key, a new row conflicts with none. The first column stands for an existing row,
        // because it stays the same when columns are added.
        let (columns, added) =
            if table.key.is_empty() { (&[0][..], &[][..]) } else { (&table.key[..], added) };
        let mut batches = chunks(table, &[removed, added].concat(), &self.queries.context);
        while let Some(rows) = batches.try_next().await? {
            if let Some(row) = self.locks.claim(id, &hashes(&rows, columns.iter().copied())?, keeps)
            {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }

    /// Waits for a row that [`claim`](Self::claim) has returned. The statement must have no table lock.
    pub(super) async fn wait_for(&self, row: Row) -> Result<(), Stop> {
        let (name, timeout) = (&self.plan.table.name, self.limits.lock_timeout);
        tokio::select! {
            biased;
            locked = self.locks.wait_for(row) => locked.map_err(|Deadlock| {
                let message = format!(
                    "deadlock detected: a row of table '{name}' is locked by a transaction that waits \
                     for this one"
                );
                with_state(sql_state::DEADLOCK, message)
            }),
            () = self.queries.context.clock.sleep(timeout.unwrap_or_default()), if timeout.is_some() => {
                Err(self.locked("'transaction.lock-timeout' has passed"))
            }
        }
    }

    /// Returns the error of a statement that does not wait for a locked row.
    pub(super) fn locked(&self, reason: &str) -> Stop {
        let name = &self.plan.table.name;
        let message = format!("a transaction has locked a row of table '{name}', and {reason}");
        with_state(sql_state::LOCK_NOT_AVAILABLE, message)
    }

    /// Under REPEATABLE READ, fails unless the rows that a statement removes are both in the snapshot of
    /// its transaction and in the table as it is now.
    pub(super) async fn check_unchanged(&self, removed: &[Part]) -> Result<(), Stop> {
        let table = &self.plan.table;
        let pinned = self.transaction.as_ref().and_then(|it| it.pinned(table.url()));
        let Some(pinned) = pinned.filter(|_| !removed.is_empty()) else { return Ok(()) };
        let latest = self.latest()?;
        if pinned.changed == latest.changed
            || self.has(&pinned, removed).await? && self.has(&latest, removed).await?
        {
            return Ok(());
        }
        let message = format!(
            "could not serialize access due to a concurrent update of table '{}'",
            table.name
        );
        Err(with_state(sql_state::SERIALIZATION_FAILURE, message))
    }

    /// Returns whether a snapshot has each of these rows, as many times.
    async fn has(&self, snapshot: &Snapshot, wanted: &[Part]) -> Result<bool> {
        let (table, context) = (&self.plan.table, &self.queries.context);
        let (mut missing, mut keys) = (HashMap::<u64, i64>::new(), Vec::new());
        let mut count = |rows: &RecordBatch, step: i64| {
            for hash in hashes(rows, 0..table.schema.fields().len())? {
                if step > 0 || missing.contains_key(&hash) {
                    *missing.entry(hash).or_default() += step;
                }
            }
            Result::<()>::Ok(())
        };
        let mut wanted = chunks(table, wanted, context);
        while let Some(rows) = wanted.try_next().await? {
            count(&rows, 1)?;
            keys.push(keys_of(table, &rows)?);
        }
        // The snapshot may be from before a column was added.
        let snapshot = &Snapshot { relation: Arc::clone(table), ..snapshot.clone() };
        if table.key.is_empty() {
            let mut present = snapshot.read(&table.schema, context);
            while let Some(rows) = present.try_next().await? {
                count(&rows, -1)?;
            }
        } else {
            let present = self.timeline.rows_with_keys(snapshot, &keys).await?;
            present.iter().try_for_each(|rows| count(rows, -1))?;
        }
        Ok(missing.values().all(|count| *count <= 0))
    }
}

fn hashes(rows: &RecordBatch, columns: impl Iterator<Item = usize>) -> Result<Vec<u64>> {
    let columns: Vec<_> = columns.map(|column| normalise(rows.column(column))).collect();
    let mut hashes = Vec::new();
    hash_columns(&columns, &mut hashes).map(|()| hashes)
}
