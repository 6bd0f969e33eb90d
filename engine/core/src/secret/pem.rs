//! Reads the options that hold certificates and keys.

use rainstorm_macros::boxed;

use super::reference::resolve;
use crate::storage::Storage;
use crate::{Error, Result};

/// Returns the text of an option if it is PEM, or else the contents of the file that it names.
///
/// # Errors
/// If a reference cannot be resolved, or the file cannot be read.
#[boxed]
pub async fn read_pem(key: &str, value: &str, storage: &Storage) -> Result<Vec<u8>> {
    match resolve(key, value, storage).await?.expose() {
        text if text.contains("-----BEGIN") => Ok(text.as_bytes().to_vec()),
        path => std::fs::read(path).map_err(|error| Error::External {
            message: format!("'{key}' cannot be read: {error}"),
            is_transient: false,
        }),
    }
}
