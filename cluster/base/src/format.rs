//! Versions of the formats that a node stores or replicates.
//!
//! A missing version means 1. Readers check the version before anything else, because data in a
//! newer format looks damaged, and damaged data is set aside or overwritten.

use std::fmt;

use serde::Deserializer as _;
use serde::de::{DeserializeOwned, IgnoredAny, MapAccess, Visitor};
use serde_json::Value;

/// A stored format and the newest version of it that this release reads.
///
/// A JSON object has its version in a field, and a text file in its first line.
#[derive(Debug, Clone, Copy)]
pub struct Format {
    name: &'static str,
    version: u32,
    field: &'static str,
}

/// The error for data that a newer release wrote.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "it has version {found} of the format '{name}', and this release reads versions up to {known}; \
     use a newer release"
)]
pub struct NewerFormat {
    name: &'static str,
    found: String,
    known: u32,
}

/// The reason why a stored JSON object cannot be decoded.
#[doc(hidden)]
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Unreadable {
    /// A newer release wrote it.
    #[error(transparent)]
    Newer(#[from] NewerFormat),
    /// It is damaged.
    #[error("it is malformed: {0}")]
    Malformed(#[from] serde_json::Error),
}

impl Format {
    /// The maximum number of bytes that [`check_header`](Self::check_header) needs.
    pub const HEADER_BYTES_MAX: u64 = 64;

    /// Declares a format and the newest version that this release reads.
    pub const fn new(name: &'static str, version: u32) -> Self {
        Self { name, version, field: "version" }
    }

    /// Names the JSON field that has the version, if it is not `version`.
    #[must_use]
    pub const fn with_field(self, field: &'static str) -> Self {
        Self { field, ..self }
    }

    /// Returns the newest version that this release reads.
    pub const fn version(self) -> u32 {
        self.version
    }

    /// Refuses a version that is newer than this release.
    ///
    /// # Errors
    /// If the version is newer than this release reads.
    pub fn check(self, found: u32) -> Result<(), NewerFormat> {
        self.check_field(Some(&found.into()))
    }

    /// Checks the version in a first line `rainstorm NAME VERSION`. Data without that line has
    /// version 1.
    ///
    /// # Errors
    /// If the version is newer than this release reads.
    pub fn check_header(self, bytes: &[u8]) -> Result<(), NewerFormat> {
        let version = || {
            let rest = bytes.strip_prefix(format!("rainstorm {} ", self.name).as_bytes())?;
            let line = rest.split(|byte| *byte == b'\n').next()?;
            std::str::from_utf8(line).ok()?.parse().ok()
        };
        self.check(version().unwrap_or(1))
    }

    /// Checks the version of a JSON object, and then deserializes the object.
    ///
    /// # Errors
    /// If the version is newer than this release reads, or the object is malformed.
    #[doc(hidden)]
    pub fn decode<T: DeserializeOwned>(self, json: &[u8]) -> Result<T, Unreadable> {
        let found = serde_json::Deserializer::from_slice(json).deserialize_map(Field(self.field));
        self.check_field(found.ok().flatten().as_ref())?;
        Ok(serde_json::from_slice(json)?)
    }

    /// Like [`decode`](Self::decode), for a reader that picks out the fields itself. Data that is
    /// not JSON becomes `null`, which has no fields.
    ///
    /// # Errors
    /// If the version is newer than this release reads.
    #[doc(hidden)]
    pub fn parse(self, json: impl AsRef<[u8]>) -> Result<Value, NewerFormat> {
        let value: Value = serde_json::from_slice(json.as_ref()).unwrap_or_default();
        self.check_field(value.get(self.field)).map(|()| value)
    }

    /// A version that is not an unsigned integer is unknown too, so it counts as newer.
    fn check_field(self, found: Option<&Value>) -> Result<(), NewerFormat> {
        let Self { name, version: known, .. } = self;
        match found {
            Some(found) if found.as_u64().is_none_or(|found| found > u64::from(known)) => {
                Err(NewerFormat { name, found: found.to_string(), known })
            }
            _ => Ok(()),
        }
    }
}

/// Reads the named field of an object, and skips the others.
struct Field(&'static str);

impl<'de> Visitor<'de> for Field {
    type Value = Option<Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(key) = object.next_key::<String>()? {
            if key == self.0 {
                found = Some(object.next_value()?);
            } else {
                object.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_header_with_a_newer_version_is_refused() {
        let format = Format::new("masters", 1);
        for bytes in ["", "host:1\nhost:2", "rainstorm masters 1\n", "rainstorm masters x\n"] {
            assert_eq!(format.check_header(bytes.as_bytes()), Ok(()), "{bytes}");
        }
        assert_eq!(
            format.check_header(b"rainstorm masters 12\nanything").unwrap_err().to_string(),
            "it has version 12 of the format 'masters', and this release reads versions up to 1; \
             use a newer release"
        );
    }

    #[test]
    fn the_version_of_an_object_is_checked_before_its_other_fields() {
        let format = Format::new("list", 2).with_field("format");
        for json in [r#"{"format":2}"#, r#"{"version":3,"a":{"format":3}}"#, "[3]", "{", ""] {
            assert!(format.parse(json).is_ok(), "{json}");
            let decoded = format.decode::<bool>(json.as_bytes());
            assert!(matches!(decoded, Err(Unreadable::Malformed(_))), "{json}");
        }
        for found in ["3", "4294967297", "\"2\"", "null"] {
            let json = format!(r#"{{"a":[],"format":{found}}}"#);
            let error = format.parse(&json).unwrap_err().to_string();
            assert!(error.starts_with(&format!("it has version {found} of the format 'list'")));
            assert_eq!(format.decode::<bool>(json.as_bytes()).unwrap_err().to_string(), error);
        }
    }
}
