//! The versions of split positions in checkpoints.
//!
//! A position that is not a JSON object, or has no key `version`, has version 1.

use serde_json::Value;

use crate::{Error, Result};

/// Parses a position that is a JSON object. Returns `None` for any other string.
///
/// # Errors
/// `Restore`, naming the position as `what`, if its version is above `newest`.
pub fn versioned(position: &str, what: &str, newest: u64) -> Result<Option<Value>> {
    let object = serde_json::from_str(position).ok().filter(Value::is_object);
    match object.as_ref().and_then(|object| object.get("version")) {
        Some(version) if version.as_u64().is_none_or(|version| version > newest) => {
            Err(Error::Restore {
                what: what.to_owned(),
                reason: format!(
                    "it has version {version}, and this release reads up to version {newest}: \
                     resume the job with the release that stopped it, or a later one"
                ),
            })
        }
        _ => Ok(object),
    }
}
