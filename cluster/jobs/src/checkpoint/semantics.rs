//! How a manifest stores the semantics of its job.

use rainstorm_core::semantics::{Dialect, Semantics, SemanticsVersion};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    version: u32,
    dialect: String,
    zone: String,
}

/// Returns the semantics of a manifest that records none.
pub(super) fn unrecorded() -> Semantics {
    Semantics { version: SemanticsVersion::V1, ..Semantics::default() }
}

pub(super) fn serialize<S: Serializer>(semantics: &Semantics, to: S) -> Result<S::Ok, S::Error> {
    let Semantics { dialect, zone, version } = semantics;
    Stored { version: version.0, dialect: dialect.name().to_owned(), zone: zone.to_string() }
        .serialize(to)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Semantics, D::Error> {
    let Stored { version, dialect, zone } = Stored::deserialize(from)?;
    let unknown = || D::Error::custom(format!("there is no dialect '{dialect}'"));
    Ok(Semantics {
        dialect: Dialect::named(&dialect).ok_or_else(unknown)?,
        zone: zone.parse().map_err(D::Error::custom)?,
        version: SemanticsVersion(version),
    })
}
