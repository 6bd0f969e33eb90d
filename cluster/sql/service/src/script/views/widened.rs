//! Lets a statement that widens a column wait briefly for the views that are rebuilt for it.
//!
//! The switch to a new build changes the catalog, and would conflict with the next step of a migration.

use std::time::Duration;

use rainstorm_catalog::{Catalog, TableDefinition};

use crate::script::pipelines::Pipelines;
use crate::session::uncommitted::changed_tables;

/// A longer build continues in the background.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Returns the ids of the views that a change of the catalog rebuilds, if it widens a column.
pub(in crate::script) fn rebuilt_views(before: &Catalog, after: &Catalog) -> Vec<String> {
    let changed = changed_tables(after, before);
    let is_wider = |new: &TableDefinition| {
        before.exact_table(&new.name).is_some_and(|old| old.is_narrower_than(new))
    };
    if !changed.iter().any(|table| is_wider(table)) {
        return Vec::new();
    }
    let views = changed.into_iter().filter(|table| table.is_materialized_view());
    views.filter_map(|view| Some(view.view_id()?.to_owned())).collect()
}

impl Pipelines {
    /// Waits until these views serve their newest builds, or cannot.
    pub(in crate::script) async fn await_builds_of(&self, views: &[String]) {
        let served = async {
            let mut changes = self.planner.catalog.changes();
            while let Ok(snapshot) = self.planner.catalog.snapshot().await {
                let is_building = |id: &String| {
                    let view = snapshot.catalog.view_with_id(id).filter(|view| view.awaits_build());
                    view.and_then(|view| view.view())
                        .is_some_and(|view| self.fault_of(&view.record).is_none())
                };
                if !views.iter().any(is_building) || changes.changed().await.is_err() {
                    return;
                }
            }
        };
        tokio::select! {
            () = Box::pin(served) => {}
            () = self.node.clock.sleep(WAIT_MAX) => {}
        }
    }
}
