//! Checks the unique indexes of a materialized view before each of its commits.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use rainstorm_catalog::{Catalog, Index, TableDefinition};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};
use rainstorm_relation::{Part, Snapshot};
use rainstorm_timeline::{Timeline, ViewCheck, are_tiny};

use crate::own_thread::on_own_thread;
use crate::script::write::Duplicates;

/// Returns the unique indexes that bind a view. A draft will inherit those of its original.
pub(super) fn indexes_of(view: &TableDefinition, catalog: &Catalog) -> Vec<Index> {
    let original = catalog.original_of(view).map(AsRef::as_ref);
    original.into_iter().chain([view]).flat_map(TableDefinition::unique_indexes).cloned().collect()
}

/// The unique indexes of one build.
pub(super) struct UniqueRows {
    indexes: Vec<Index>,
    timeline: Weak<Timeline>,
    context: ConnectorContext,
    /// Whether all rows have been checked. A tick may have added a duplicate while an index was being created.
    has_checked_all: AtomicBool,
}

impl UniqueRows {
    /// Returns `None` if there are no indexes.
    pub(super) fn of(
        indexes: &[Index],
        timeline: &Arc<Timeline>,
        context: &ConnectorContext,
    ) -> Option<Arc<dyn ViewCheck>> {
        let check = Self {
            indexes: indexes.to_vec(),
            timeline: Arc::downgrade(timeline),
            context: context.clone(),
            has_checked_all: AtomicBool::new(false),
        };
        (!indexes.is_empty()).then(|| Arc::new(check) as Arc<dyn ViewCheck>)
    }

    async fn check_each(&self, stored: &Snapshot, changes: &[Part]) -> Result<()> {
        let timeline = self.timeline.upgrade().ok_or(Error::Cancelled)?;
        let relation = &*stored.relation;
        let context = &self.context;
        for Index { name, columns, .. } in &self.indexes {
            let columns = columns.iter().map(|column| relation.schema.index_of(column).ok());
            // A draft that lacks a column of an index cannot be applied.
            let Some(columns) = columns.collect::<Option<Vec<_>>>() else { continue };
            let search = Duplicates { relation, stored, changes, columns: &columns, context };
            let found = if self.has_checked_all.load(Ordering::Relaxed) {
                search.in_changes(&timeline).await?
            } else {
                search.in_all_rows().await?
            };
            if let Some(value) = found {
                return Err(Error::Invalid(format!(
                    "duplicate key {value} violates the unique index '{name}'; correct the rows or drop the index"
                )));
            }
        }
        self.has_checked_all.store(true, Ordering::Relaxed);
        Ok(())
    }
}

impl ViewCheck for UniqueRows {
    fn check(
        self: Arc<Self>,
        rows: Snapshot,
        changes: Vec<Part>,
    ) -> BoxFuture<'static, Result<()>> {
        let is_small = self.has_checked_all.load(Ordering::Relaxed) && are_tiny(changes.iter());
        let check = Box::pin(async move { self.check_each(&rows, &changes).await });
        if is_small { check } else { Box::pin(on_own_thread(check)) }
    }
}
