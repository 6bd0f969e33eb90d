//! The version of what the connector stores in checkpoints and in table properties.

use rainstorm_base::format::Format;
use rainstorm_core::{Error, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const FORMAT: Format = Format::new("iceberg", 1);

#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    version: u32,
    value: T,
}

pub(crate) fn encode(value: &impl Serialize) -> String {
    // None of the stored types can fail to serialize.
    serde_json::to_string(&Versioned { version: FORMAT.version(), value }).unwrap_or_default()
}

pub(crate) fn decode<T: DeserializeOwned>(what: &str, json: impl AsRef<[u8]>) -> Result<T> {
    let stored = FORMAT.decode::<Versioned<T>>(json.as_ref());
    stored.map(|stored| stored.value).map_err(|error| Error::unreadable(what, error))
}
