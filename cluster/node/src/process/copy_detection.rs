//! Detects that a master's data directory is a copy.
//!
//! A stale copy lacks votes and log entries, and could elect a leader that lacks acknowledged
//! writes. The other masters cannot detect this, because those with the newer entries may be the
//! ones that are down. A marker file therefore records its own inode number and creation time,
//! which no copy preserves. Rolling back a snapshot of the whole disk goes undetected.

use std::fs::{self, File, Metadata};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::UNIX_EPOCH;

const FILE: &str = "original";

/// Returns whether the data directory or its log directory is a copy. Without a marker in the data
/// directory, neither counts as one.
pub(super) fn is_copy(data: &Path, log: &Path) -> bool {
    data.join(FILE).exists() && [data, log].into_iter().any(has_other_mark)
}

/// Returns whether a directory's marker was copied, from another directory or from a backup of this
/// one.
fn has_other_mark(directory: &Path) -> bool {
    let path = directory.join(FILE);
    let found = fs::read_to_string(&path).ok().zip(fs::metadata(&path).ok());
    found.is_some_and(|(recorded, file)| recorded != fingerprint(&file))
}

/// Writes a new marker.
pub(super) fn mark(directory: &Path) -> io::Result<()> {
    let new = directory.join(FILE).with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(fingerprint(&file.metadata()?).as_bytes())?;
    file.sync_all()?;
    fs::rename(new, directory.join(FILE))
}

fn fingerprint(file: &Metadata) -> String {
    // Inode numbers are reused, so the creation time is included.
    let created = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    format!("{} {}\n", file.ino(), created.unwrap_or_default().as_nanos())
}
