//! Takes the table locks of LOCK TABLE, TRUNCATE and jobs, and makes DROP wait for transactions.

use std::sync::Arc;

use futures::FutureExt as _;
use rainstorm_catalog::Catalog;
use rainstorm_core::graph::SinkSpec;
use rainstorm_planner::transaction::{LockMode, LockTables};
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_timeline::Definition;

use super::Current;
use super::definitions::{altered_tables, defines_in_transaction};
use super::state::Transaction;
use crate::events::Stop;
use crate::planning::Planned;
use crate::script::ScriptRun;
use crate::script::sessions::Sessions;
use crate::session::locks::{Lock, Owner, TableId};

impl ScriptRun {
    /// Runs LOCK TABLE.
    pub(super) async fn lock_tables(
        &self,
        transaction: &Transaction,
        lock: &LockTables<Arc<Definition>>,
    ) -> Result<(), Stop> {
        let (clock, timeout) = (&self.scripts.node.clock, self.session.limits.lock_timeout);
        for table in &lock.tables {
            let wanted = Lock::Table(TableId::of(table.url()), lock.mode);
            if lock.waits {
                transaction.locks.acquire(wanted, &table.name, clock, timeout).await?;
            } else if !transaction.locks.try_acquire(wanted) {
                return Err(wanted.not_available(&table.name, "NOWAIT was given"));
            }
        }
        // Views too must now show what the earlier holders have committed.
        self.session.reader().floor.raise(transaction.timeline.now());
        Ok(())
    }

    /// Locks a table whose rows the next step deletes. As in PostgreSQL, these are the newest rows, also
    /// under REPEATABLE READ.
    pub(super) async fn lock_for_truncate(
        &self,
        transaction: &Transaction,
        table: Arc<Definition>,
    ) -> Result<(), Stop> {
        let lock = LockTables { tables: vec![table], mode: LockMode::AccessExclusive, waits: true };
        self.lock_tables(transaction, &lock).await?;
        if transaction.is_repeatable() {
            self.pin_transaction().boxed().await?;
            let (timeline, mark) = (&transaction.timeline, transaction.watch.mark());
            let read = self
                .scripts
                .relations
                .read(timeline, &lock.tables, &self.session.reader(), false)
                .await?;
            transaction.replace_pins(read.snapshots, mark);
        }
        Ok(())
    }

    /// Locks the tables without a connector that a job or a maintenance statement changes. Outside a
    /// transaction, they stay locked until the result is dropped.
    pub(in crate::script) async fn lock_sinks(
        &self,
        sinks: Vec<&SinkSpec>,
        mode: LockMode,
    ) -> Result<Arc<Owner>, Stop> {
        let owner = self.session.lock_owner();
        let (clock, timeout) = (&self.scripts.node.clock, self.session.limits.lock_timeout);
        for table in sinks.into_iter().filter_map(Definition::of_sink) {
            let wanted = Lock::Table(TableId::of(table.url()), mode);
            owner.acquire(wanted, &table.name, clock, timeout).await?;
        }
        Ok(owner)
    }
}

impl Sessions {
    /// Returns the wait for a transaction that has locked a table which a script drops, or one of its rows.
    /// In a transaction, it locks each table that the script alters or drops. After a wait, the script must
    /// be planned again.
    pub(in crate::script) fn removal_wait(
        &self,
        request: &ExecuteRequest,
        planned: &Planned,
        current: &Current,
    ) -> Option<impl Future<Output = Result<(), Stop>> + use<>> {
        let owner = || self.transactions.owner(current.get().as_ref(), self.clients.of(request));
        let (name, wanted, owner) = if current.get().is_some() && defines_in_transaction(planned) {
            let (tables, owner) =
                (altered_tables(&planned.shared_catalog()?.catalog, planned.catalog()), owner());
            let exclusive = |table: &Definition| {
                Lock::Table(TableId::of(table.url()), LockMode::AccessExclusive)
            };
            let table = tables.iter().find(|table| !owner.try_acquire(exclusive(table)))?;
            (table.name.clone(), exclusive(table), owner)
        } else {
            let (tables, owner) =
                (Some(dropped_tables(planned)).filter(|tables| !tables.is_empty())?, owner());
            let locked =
                |(name, url): (String, String)| Some((name, owner.obstacle(TableId::of(&url))?));
            let (name, wanted) = tables.into_iter().find_map(locked)?;
            (name, wanted, owner)
        };
        let (clock, timeout) = (Arc::clone(&self.clock), planned.transaction_limits().lock_timeout);
        Some(async move { owner.acquire(wanted, &name, &clock, timeout).await })
    }
}

/// Returns the names and the directories of the tables that a script drops or replaces.
fn dropped_tables(planned: &Planned) -> Vec<(String, String)> {
    let changes = planned.catalog_changes();
    let directories = |catalog: &Catalog| -> Vec<_> {
        let tables = changes.iter().filter_map(|(_, name, _)| catalog.exact_table(name));
        tables
            .filter_map(|table| Some((table.name.clone(), table.options.get("path")?.clone())))
            .collect()
    };
    let mut tables = planned.shared_catalog().map_or_default(|shared| directories(&shared.catalog));
    let kept = directories(planned.catalog());
    tables.retain(|(_, url)| kept.iter().all(|(_, other)| other != url));
    tables
}
