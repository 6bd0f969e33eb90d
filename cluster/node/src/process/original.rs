//! Tells a master's directory from copies of it.
//!
//! An older copy has forgotten votes and entries, and could elect a leader that lacks acknowledged writes. The other
//! masters cannot tell, as those that know better may be the very ones that are away. So a file says which file it
//! is to the file system, which no copy of it is. A snapshot of a whole disk that is rolled back goes unnoticed.

use std::fs::{self, File, Metadata};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::UNIX_EPOCH;

const FILE: &str = "original";

/// Tells whether a data directory is a copy, or the directory of its log. Without its own mark it is taken for neither.
pub(super) fn is_copy(data: &Path, log: &Path) -> bool {
    data.join(FILE).exists() && [data, log].into_iter().any(has_other_mark)
}

/// Tells whether a directory has the mark of another one, or an earlier one of its own.
fn has_other_mark(directory: &Path) -> bool {
    let path = directory.join(FILE);
    let found = fs::read_to_string(&path).ok().zip(fs::metadata(&path).ok());
    found.is_some_and(|(said, file)| said != fingerprint(&file))
}

/// Gives a directory a new mark.
pub(super) fn mark(directory: &Path) -> io::Result<()> {
    let new = directory.join(FILE).with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(fingerprint(&file.metadata()?).as_bytes())?;
    file.sync_all()?;
    fs::rename(new, directory.join(FILE))
}

fn fingerprint(file: &Metadata) -> String {
    // Inodes are used again.
    let born = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    format!("{} {}\n", file.ino(), born.unwrap_or_default().as_nanos())
}
