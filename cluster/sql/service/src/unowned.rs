//! Finds the directories of tables that nothing owns, and that Rainstorm will therefore never delete.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_base::time::{ClockRef, SystemClock};
use rainstorm_catalog::{DroppedTable, Materialization};
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_planner::Planner;

use crate::directory_records::{self, MARKS, Record as _, RestorableJobs, TemporaryOwner, url_of};
use crate::session::catalog::SharedCatalog;

/// Has the files of the sequences that belong to no table.
const SEQUENCES: &str = "_sequences";

/// Returns the directories in `/tables` that no definition, job or record names, each with its size.
///
/// # Errors
/// If the files, the catalog or a job's record cannot be read.
#[boxed]
pub async fn unowned_directories(store: Arc<dyn ObjectStore>) -> Result<Vec<(Path, u64)>> {
    let failed = |error| Error::storage("list the files of tables", error);
    let root = Path::from(Materialization::DIRECTORY);
    let listed = store.list_with_delimiter(Some(&root)).await.map_err(failed)?;
    let names = listed.common_prefixes.iter().filter_map(Path::filename);
    let mut names: BTreeSet<_> =
        names.filter(|name| *name != SEQUENCES).map(str::to_owned).collect();
    // On a running cluster, a directory may pass from one owner to another between two reads.
    for _ in 0..2 {
        if !names.is_empty() {
            remove_owned(&store, &mut names).await?;
        }
    }
    let mut unowned = Vec::new();
    for name in names {
        let directory = root.clone().join(name);
        let files: Vec<_> = store.list(Some(&directory)).try_collect().await.map_err(failed)?;
        if !files.is_empty() {
            unowned.push((directory, files.iter().map(|file| file.size).sum()));
        }
    }
    Ok(unowned)
}

async fn remove_owned(store: &Arc<dyn ObjectStore>, names: &mut BTreeSet<String>) -> Result<()> {
    let clock: ClockRef = Arc::new(SystemClock);
    let snapshot = SharedCatalog::new(Arc::clone(store), Planner::new(&clock)).snapshot().await?;
    let is_known = |id: String| !snapshot.lacks(&id) || snapshot.has_dropped(&id);
    for folder in [DroppedTable::FOLDER, TemporaryOwner::FOLDER, MARKS] {
        for (name, _) in directory_records::list(&**store, folder).await? {
            names.remove(&name);
        }
    }
    let jobs = RestorableJobs::read(store, |_| true).await?;
    names.retain(|name| {
        let url = url_of(name);
        snapshot.catalog.user_of(&url).is_none()
            && jobs.user_of(&url).is_none()
            && !pipeline_of(name).is_some_and(is_known)
    });
    Ok(())
}

/// Returns the id of the view or the source whose rows a directory has.
fn pipeline_of(directory: &str) -> Option<String> {
    match directory.split('-').collect::<Vec<_>>()[..] {
        ["view" | "errors", name, id, _] => Some(format!("view-{name}-{id}")),
        ["_source", id, ..] => Some(id.to_owned()),
        _ => None,
    }
}
