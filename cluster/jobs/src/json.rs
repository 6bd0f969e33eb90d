//! Versioned JSON objects in an object store.

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutPayload, UpdateVersion};
use rainstorm_base::format::Format;
use rainstorm_core::{Error, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Reads an object together with its version in the store. Returns `None` if it does not exist.
///
/// The object's field `format` is checked against `format` first. A missing field means 1.
///
/// # Errors
/// `Storage`, or `Restore` if the object is malformed or of a newer format.
pub async fn read<T: DeserializeOwned>(
    store: &dyn ObjectStore,
    path: &Path,
    format: Format,
) -> Result<Option<(T, UpdateVersion)>> {
    let failed = |error| Error::storage(format!("read {path}"), error);
    let result = match store.get(path).await {
        Ok(result) => result,
        Err(object_store::Error::NotFound { .. }) => return Ok(None),
        Err(error) => return Err(failed(error)),
    };
    let version =
        UpdateVersion { e_tag: result.meta.e_tag.clone(), version: result.meta.version.clone() };
    let bytes = result.bytes().await.map_err(failed)?;
    let object = format.with_field("format").decode(&bytes);
    Ok(Some((object.map_err(|error| Error::restore(path, error))?, version)))
}

/// Returns the format version of an object that has no field `format`.
pub fn first_format() -> u16 {
    1
}

/// Writes an object, replacing any existing one.
///
/// # Errors
/// `Storage`.
pub async fn write(store: &dyn ObjectStore, path: &Path, value: &impl Serialize) -> Result<()> {
    let written = store.put(path, encode(value)?).await;
    written.map(drop).map_err(|error| Error::storage(format!("write {path}"), error))
}

/// Serializes a value.
pub(crate) fn encode(value: &impl Serialize) -> Result<PutPayload> {
    serde_json::to_vec_pretty(value)
        .map(PutPayload::from)
        .map_err(|error| Error::Internal(format!("encode a job's metadata: {error}")))
}

/// Serializes bytes as a base64 string, for `#[serde(with)]`.
pub mod base64_bytes {
    use base64::Engine as _;
    use base64::prelude::BASE64_STANDARD;
    use bytes::Bytes;
    use serde::Deserialize as _;

    /// Writes bytes as a base64 string.
    ///
    /// # Errors
    /// Those of the serializer.
    pub fn serialize<S: serde::Serializer>(
        bytes: &Bytes,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
    }

    /// Reads bytes from a base64 string.
    ///
    /// # Errors
    /// If the value is not a valid base64 string.
    pub fn deserialize<'de, D: serde::Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Bytes, D::Error> {
        let text = String::deserialize(deserializer)?;
        BASE64_STANDARD.decode(text).map(Bytes::from).map_err(serde::de::Error::custom)
    }
}
