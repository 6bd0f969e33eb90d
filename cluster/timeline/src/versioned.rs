//! Keeps a compaction from merging the versions of a table that a temporal join has yet to read.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::connector::timeline::{Definition, Following};
use rainstorm_core::{Error, Result};
use tokio::sync::OwnedRwLockWriteGuard;

use crate::state::relation::Handle;
use crate::timeline::Timeline;

/// How long a compaction waits for those views, at first and then while it excludes the table's writers.
const TIMEOUTS: [Duration; 2] = [Duration::from_secs(5), Duration::from_millis(500)];

/// Whether a table may be compacted.
pub(crate) enum Compaction {
    /// It may, while this is kept. The lock is held if any view reads its versions.
    Allowed { writers: Option<OwnedRwLockWriteGuard<()>> },
    /// The view with this name has not read all versions.
    HeldBack(String),
}

impl Compaction {
    /// Fails if it is held back.
    pub(crate) fn check(self, table: &str) -> Result<Self> {
        let Self::HeldBack(view) = &self else { return Ok(self) };
        Err(Error::Invalid(format!(
            "cannot compact '{table}': materialized view '{view}' has not read all versions of its \
             rows; try again when the view is running and current"
        )))
    }
}

impl Timeline {
    /// Has the views that read the versions of a table catch up.
    pub(crate) async fn begin_compaction(self: &Arc<Self>, table: &Handle) -> Result<Compaction> {
        let (views, mut writers) = (self.readers_of_versions(&table.url), None);
        for (round, timeout) in TIMEOUTS.into_iter().enumerate().filter(|_| !views.is_empty()) {
            if round > 0 {
                writers = Some(Arc::clone(&table.writers).write_owned().await);
            }
            let changed = self.with(&table.url, |it| it.stored.changed)?;
            for view in &views {
                let moment = self.read(std::slice::from_ref(view), changed, timeout).await?;
                if !moment.behind.is_empty() {
                    return Ok(Compaction::HeldBack(view.name.clone()));
                }
            }
        }
        Ok(Compaction::Allowed { writers })
    }

    fn readers_of_versions(&self, url: &str) -> Vec<Arc<Definition>> {
        let state = &self.shared().state;
        let dependents = state.relations.get(url).map(|table| state.schedule.dependents(table.id));
        let views = dependents.into_iter().flatten().filter_map(|id| state.by_id(id));
        let readers = views.filter(|view| {
            let mut inputs = view.stored.view.iter().flat_map(|spec| &spec.inputs);
            view.handle.broken.borrow().is_none()
                && inputs.any(|it| it.following == Following::Versions && it.relation.url() == url)
        });
        readers.map(|view| Arc::clone(&view.stored.definition)).collect()
    }
}
