//! Keeps the cluster's own files out of tables.
//!
//! A path that leads into system data is refused. A table in a directory above system data does not
//! see those files, even if an old commit names them.

use std::path::PathBuf;

use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_core::storage::data_directory::{
    IDENTITY_FILE, is_data_directory, is_node_data, is_node_entry,
};
use rainstorm_core::storage::is_system_path;

use super::table_root::{FILE, SDFS};

/// Returns whether a table's path leads into system data.
pub(super) fn is_system_data(scheme: &str, path: &Path) -> bool {
    match scheme {
        SDFS => is_system_path(path),
        FILE => is_node_data(&local_path(path.as_ref())),
        _ => false,
    }
}

/// Returns whether the cluster manages a directory itself, so that no table may be created in it.
pub(super) fn is_system_directory(scheme: &str, path: &Path) -> bool {
    scheme == SDFS && matches!(path.as_ref(), "" | "catalog" | "jobs")
}

/// The system data below a table's directory.
pub(super) enum SystemData {
    /// The system data of SDFS, which is recognized by its paths.
    Sdfs,
    /// The nodes' files in these data directories. Each path is empty or ends with a slash.
    Local(Vec<String>),
}

impl SystemData {
    /// Finds the system data in a listing.
    pub(super) fn among(scheme: &str, files: &[ObjectMeta]) -> Self {
        if scheme == SDFS {
            return Self::Sdfs;
        }
        let identities =
            files.iter().filter(|file| file.location.filename() == Some(IDENTITY_FILE));
        let directories = identities
            .filter_map(|file| file.location.as_ref().strip_suffix(IDENTITY_FILE))
            .filter(|directory| scheme == FILE && is_data_directory(&local_path(directory)));
        Self::Local(directories.map(str::to_owned).collect())
    }

    /// Returns whether a file, which need not exist, is system data.
    pub(super) fn contains(&self, file: &Path) -> bool {
        match self {
            Self::Sdfs => is_system_path(file),
            Self::Local(directories) => directories.iter().any(|directory| {
                let below = file.as_ref().strip_prefix(directory.as_str());
                below.and_then(|below| below.split('/').next()).is_some_and(is_node_entry)
            }),
        }
    }
}

fn local_path(path: &str) -> PathBuf {
    std::path::Path::new("/").join(path)
}
