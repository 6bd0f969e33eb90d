//! The versions of the small text files in a data directory.
//!
//! Their readers skip lines that they do not understand, and their writers replace them. So a node
//! checks all of them before it starts. Version 1 of each is written without a header.

use std::io::ErrorKind::{NotADirectory, NotFound};
use std::path::Path;

use rainstorm_base::format::Format;
use rainstorm_core::Error;

const FILES: [(&str, Format); 6] = [
    ("masters", Format::new("masters", 1)),
    ("original", Format::new("original", 1)),
    ("sdfs/records/original", Format::new("original", 1)),
    ("sdfs/voters", Format::new("voters", 1)),
    ("logs/archived", Format::new("archived", 1)),
    ("logs/followed", Format::new("followed", 1)),
];

/// Refuses a data directory if one of the files has a newer format.
pub(super) fn check(directory: &Path) -> Result<(), Error> {
    for (name, format) in FILES {
        let path = directory.join(name);
        let refuse = |why: String| Error::Invalid(format!("cannot read {}: {why}", path.display()));
        let bytes = match std::fs::read(&path) {
            // All of them are optional.
            Err(error) if matches!(error.kind(), NotFound | NotADirectory) => continue,
            read => read.map_err(|error| refuse(error.to_string()))?,
        };
        format.check_header(&bytes).map_err(|newer| refuse(newer.to_string()))?;
    }
    Ok(())
}
