//! Commits changes of the catalog, together with the rows and the replacements that belong to them.
//!
//! The timeline does not read the catalog. It keeps the text of the last change, and the catalog's own
//! file is a snapshot of that.

use std::any::Any;
use std::sync::Arc;

use object_store::ObjectStore;
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::time::ClockRef;
use rainstorm_macros::boxed;

use crate::log::Log;
use crate::state::record::{CatalogHead, Entry};
use crate::timeline::Timeline;
use crate::write::Write;

/// What commits at the timestamp of a change of the catalog.
#[derive(Default)]
pub struct WithCatalog {
    /// The tables with their new definitions, and their changes. They must be [locked](Timeline::lock).
    pub writes: Vec<(Arc<Definition>, Write)>,
    /// The URL of each view that is replaced, and that of its successor.
    pub successions: Vec<(String, String)>,
    /// Dropped after the commit, even if its future is dropped before.
    pub guard: Option<Arc<dyn Any + Send + Sync>>,
}

impl WithCatalog {
    /// Returns whether the change of the catalog is alone.
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.successions.is_empty()
    }
}

/// Returns the last change of the catalog, without opening the timeline.
///
/// # Errors
/// If the timeline cannot be read.
#[boxed]
pub async fn stored_catalog(
    store: &Arc<dyn ObjectStore>,
    clock: &ClockRef,
) -> Result<Option<CatalogHead>> {
    Ok(Log::new(store, clock).peek().await?.catalog)
}

impl Timeline {
    /// Returns the last change of the catalog.
    pub fn catalog(&self) -> Option<CatalogHead> {
        self.shared().state.catalog().cloned()
    }

    /// Commits a change of the catalog. If it `frees_space`, it may use the reserve of a full disk.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    #[boxed]
    pub async fn commit_catalog(
        &self,
        head: CatalogHead,
        frees_space: bool,
        WithCatalog { writes, successions, guard }: WithCatalog,
    ) -> Result<Timestamp> {
        let mut entries = vec![(String::new(), Entry::Catalog { head, frees_space })];
        for (table, write) in writes {
            let (definition, mut own) =
                (self.redefinition(&table)?, self.write_entries(table.url(), write)?);
            // The new definition follows any that records the table, and precedes its rows.
            let rows = own.pop();
            entries.extend(own.into_iter().chain(definition).chain(rows));
        }
        for (predecessor, successor) in successions {
            entries.extend(self.succession(&predecessor, &successor));
        }
        self.commit(entries, guard).await
    }
}
