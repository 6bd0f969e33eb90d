//! Keeps `fs` commands without `--force` from changing the cluster's system data.

use futures::stream::{StreamExt as _, TryStreamExt as _};
use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_core::storage::{SYSTEM_DIRECTORIES, is_system_path};

use crate::cli::error::{CliError, Result};

const JOBS: &str = "jobs";
/// Directories from which no file is removed, even if it is not system data.
const RESERVED: [&str; 2] = [JOBS, "catalog"];

/// Refuses to remove or move a path that is or contains system data. `verb` names the command.
pub(super) async fn check_removal(store: &dyn ObjectStore, path: &Path, verb: &str) -> Result<()> {
    let is_protected = |path: &Path| {
        is_system_path(path) || RESERVED.iter().any(|name| path.prefix_matches(&Path::from(*name)))
    };
    if is_protected(path) {
        return Err(refusal(path, verb));
    }
    let directories = RESERVED.into_iter().chain(SYSTEM_DIRECTORIES).map(Path::from);
    for directory in directories.filter(|directory| directory.prefix_matches(path)) {
        let mut files = store.list(Some(&directory));
        while let Some(file) = files.try_next().await? {
            if is_protected(&file.location) {
                return Err(refusal(&directory, verb));
            }
        }
    }
    Ok(())
}

/// Refuses to create, replace or append to system data.
///
/// A cluster without jobs accepts files in `/jobs`, so that checkpoints can be copied into a new
/// cluster.
pub(super) async fn check_writes(store: &dyn ObjectStore, targets: &[&Path]) -> Result<()> {
    let jobs = Path::from(JOBS);
    let system = targets.iter().filter(|target| is_system_path(target));
    let (of_jobs, others): (Vec<&Path>, Vec<&Path>) =
        system.copied().partition(|target| target.prefix_matches(&jobs));
    if let Some(target) = others.first() {
        return Err(refusal(target, "write to"));
    }
    match of_jobs.first() {
        Some(target) if store.list(Some(&jobs)).next().await.is_some() => {
            Err(refusal(target, "write to"))
        }
        _ => Ok(()),
    }
}

fn refusal(path: &Path, verb: &str) -> CliError {
    CliError::new(format!("/{path} holds the cluster's system data: use --force to {verb} it"))
}
