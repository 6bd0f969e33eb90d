//! Encodes the connector's stored formats, which are JSON objects with a version.

use rainstorm_base::format::Format;
use rainstorm_core::{Error, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A value that checkpoints or the catalog keep.
pub(crate) trait Stored: Serialize + DeserializeOwned {
    const FORMAT: Format;
    /// What the value is, for errors.
    const WHAT: &str;

    fn encode(&self) -> String {
        let mut object = serde_json::json!(self);
        object["version"] = Self::FORMAT.version().into();
        object.to_string()
    }

    fn decode(text: &str) -> Result<Self> {
        Self::FORMAT.decode(text.as_bytes()).map_err(|error| Error::restore(Self::WHAT, error))
    }
}
