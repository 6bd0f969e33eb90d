//! The versions of the JSON documents that sinks store: commits, packs, committables, and the
//! records of an unfinished overwrite. A document without a version has version 1.

use serde_json::Value;

use crate::{Error, Result};

/// Rejects a document with a version above `newest`. `name` identifies it in the message.
pub(crate) fn check_version(document: &Value, newest: u64, name: &str) -> Result<()> {
    match document.get("version") {
        Some(version) if version.as_u64().is_none_or(|version| version > newest) => {
            Err(Error::Invalid(format!(
                "{name} has format version {version}, but this release reads versions up to \
                 {newest}: use the release that wrote it, or a later one"
            )))
        }
        _ => Ok(()),
    }
}
