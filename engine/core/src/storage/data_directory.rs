//! Recognizes the data directories of nodes on this machine, whose files no table may reach.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// The file that makes a directory a data directory.
pub const IDENTITY_FILE: &str = "identity";
/// The text by which an identity file is recognized.
const MAGIC: &str = "\"rainstorm data directory\"";
/// How much of an identity file is searched for that text, in bytes.
const MAGIC_WITHIN: u64 = 256;
/// The entries that a node creates in its data directory. Users may keep tables beside them.
const ENTRIES: [&str; 7] =
    [IDENTITY_FILE, "lock", "logs", "masters", "original", "reserve", "sdfs"];

/// Returns whether a name directly in a data directory belongs to the node, also as a temporary
/// copy such as `reserve.new`.
pub fn is_node_entry(name: &str) -> bool {
    ENTRIES.contains(&name.strip_suffix(".new").unwrap_or(name))
}

/// Returns whether a directory is the data directory of a node, running or not.
pub fn is_data_directory(directory: &Path) -> bool {
    let identity = directory.join(IDENTITY_FILE);
    let mut start = String::new();
    // Opening a pipe of that name would block.
    identity.is_file()
        && File::open(identity)
            .and_then(|file| file.take(MAGIC_WITHIN).read_to_string(&mut start))
            .is_ok()
        && start.contains(MAGIC)
}

/// Returns whether an absolute path, which need not exist, leads into a node's own files. Symbolic
/// links are followed.
pub fn is_node_data(path: &Path) -> bool {
    let resolved = path.ancestors().find_map(|existing| {
        Some(existing.canonicalize().ok()?.join(path.strip_prefix(existing).ok()?))
    });
    let is_entry = |entry: &Path| {
        entry.file_name().and_then(|name| name.to_str()).is_some_and(is_node_entry)
            && entry.parent().is_some_and(is_data_directory)
    };
    path.ancestors().chain(resolved.iter().flat_map(|path| path.ancestors())).any(is_entry)
}
