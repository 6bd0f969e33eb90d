//! Makes TRUNCATE and DROP wait for the transactions that have locked rows of their table.

use std::sync::Arc;

use rainstorm_engine::connector::maintenance::Maintenance;
use rainstorm_engine::graph::SinkTarget;
use rainstorm_engine::hash::hash_bytes;
use rainstorm_planner::catalog::Catalog;
use rainstorm_planner::script::Step;

use super::Current;
use super::locks::{Deadlock, Owner};
use crate::events::{Stop, with_state};
use crate::planning::Planned;
use crate::script::Scripts;
use crate::sql_state;

impl Scripts {
    /// Returns the wait for those transactions, unless a script needs none. Afterwards the script must be
    /// planned again.
    pub(in crate::script) fn removal_wait(
        &self,
        planned: &Planned,
        current: &Current,
    ) -> Option<impl Future<Output = Result<(), Stop>> + use<>> {
        let tables = Some(emptied_tables(planned)).filter(|tables| !tables.is_empty())?;
        let own = || Arc::new(Owner::new(&self.transactions.rows));
        let owner = current.get().map_or_else(own, |transaction| Arc::clone(&transaction.locks));
        let locked = |(name, url): (String, String)| {
            Some((name, owner.held_by_other(hash_bytes(url.as_bytes()))?))
        };
        let (name, row) = tables.into_iter().find_map(locked)?;
        let (clock, timeout) =
            (Arc::clone(&self.node.clock), planned.transaction_limits().lock_timeout);
        Some(async move {
            tokio::select! {
                biased;
                locked = owner.wait_for(row) => locked.map_err(|Deadlock| {
                    let message = format!(
                        "deadlock detected: a row of table '{name}' is locked by a transaction that \
                         waits for this one"
                    );
                    with_state(sql_state::DEADLOCK, message)
                }),
                () = clock.sleep(timeout.unwrap_or_default()), if timeout.is_some() => {
                    let message = format!(
                        "a transaction has locked a row of table '{name}', and \
                         'transaction.lock-timeout' has passed"
                    );
                    Err(with_state(sql_state::LOCK_NOT_AVAILABLE, message))
                }
            }
        })
    }
}

/// Returns the names and the directories of the tables that a script drops, replaces or truncates.
fn emptied_tables(planned: &Planned) -> Vec<(String, String)> {
    let changes = planned.catalog_changes();
    let directories = |catalog: &Catalog| -> Vec<_> {
        let tables = changes.iter().filter_map(|(_, name, _)| catalog.exact_table(name));
        tables.filter_map(|it| Some((it.name.clone(), it.options.get("path")?.clone()))).collect()
    };
    let mut tables =
        planned.shared_catalog().map(|it| directories(&it.catalog)).unwrap_or_default();
    let kept = directories(planned.catalog());
    tables.retain(|(_, url)| kept.iter().all(|(_, other)| other != url));
    for step in &planned.steps {
        if let Step::Maintain(sink, Maintenance::Truncate | Maintenance::DropPartitions { .. }) =
            step
            && let SinkTarget::Connector { options, .. } = &sink.target
        {
            tables.extend(options.get("path").map(|url| (sink.table.clone(), url.clone())));
        }
    }
    tables
}
