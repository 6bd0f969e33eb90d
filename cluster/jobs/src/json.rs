//! What is kept of jobs, as objects of JSON.

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutPayload, UpdateVersion};
use rainstorm_engine::{Error, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Reads an object, `None` if there is none, and returns its version in the store too.
///
/// The object's `format` is checked first. A missing one means 1, and `newest` is the latest that this build reads.
///
/// # Errors
/// `Storage`, or `Restore` if the object is malformed or of a newer format.
pub async fn read<T: DeserializeOwned>(
    store: &dyn ObjectStore,
    path: &Path,
    newest: u16,
) -> Result<Option<(T, UpdateVersion)>> {
    #[derive(Deserialize)]
    struct Versioned {
        #[serde(default = "first_format")]
        format: u16,
    }
    let failed = |error| Error::storage(format!("read {path}"), error);
    let result = match store.get(path).await {
        Ok(result) => result,
        Err(object_store::Error::NotFound { .. }) => return Ok(None),
        Err(error) => return Err(failed(error)),
    };
    let version =
        UpdateVersion { e_tag: result.meta.e_tag.clone(), version: result.meta.version.clone() };
    let bytes = result.bytes().await.map_err(failed)?;
    let malformed = |error| Error::Restore {
        what: path.to_string(),
        reason: format!("it is not what was written there: {error}"),
    };
    if let Ok(Versioned { format }) = serde_json::from_slice(&bytes) {
        check_format(path, format, newest)?;
    }
    Ok(Some((serde_json::from_slice(&bytes).map_err(malformed)?, version)))
}

/// Returns the format of an object that names none.
pub fn first_format() -> u16 {
    1
}

/// Writes an object in place of what there is.
///
/// # Errors
/// `Storage`.
pub async fn write(store: &dyn ObjectStore, path: &Path, value: &impl Serialize) -> Result<()> {
    let written = store.put(path, encode(value)?).await;
    written.map(drop).map_err(|error| Error::storage(format!("write {path}"), error))
}

/// Returns what is written for a value.
pub(crate) fn encode(value: &impl Serialize) -> Result<PutPayload> {
    serde_json::to_vec_pretty(value)
        .map(PutPayload::from)
        .map_err(|error| Error::Internal(format!("encode an object of a job: {error}")))
}

/// Refuses an object that a later release has written.
///
/// # Errors
/// `Restore`.
pub(crate) fn check_format(path: &Path, format: u16, newest: u16) -> Result<()> {
    if format <= newest {
        return Ok(());
    }
    Err(Error::Restore {
        what: path.to_string(),
        reason: format!("it has format {format}, this build reads {newest}: use a newer release"),
    })
}

/// Bytes as base64.
pub mod base64_bytes {
    use base64::Engine as _;
    use base64::prelude::BASE64_STANDARD;
    use bytes::Bytes;
    use serde::Deserialize as _;

    pub fn serialize<S: serde::Serializer>(
        bytes: &Bytes,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
    }

    pub fn deserialize<'de, D: serde::Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Bytes, D::Error> {
        let text = String::deserialize(deserializer)?;
        BASE64_STANDARD.decode(text).map(Bytes::from).map_err(serde::de::Error::custom)
    }
}
