//! The checkpointed read position in a file, and the file's identity.

use object_store::ObjectMeta;
use rainstorm_base::format::Format;
use rainstorm_core::{Error, Result};
use serde_json::{Value, json};

use super::tail::Tail;

/// Version 1 does not state its version.
/// Version 2 adds [`Position::moved`], and is written only with it.
const FORMAT: Format = Format::new("file position", 2);

/// The read position in a file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Position {
    /// For a text file, the offset in the decompressed content.
    pub byte: u64,
    /// For a text file, the number of lines read.
    pub lines: u64,
    /// For Parquet, the number of the next row.
    pub row: u64,
    /// The byte or row at which reading stops, if that is before the end of the file.
    pub until: Option<u64>,
    /// Whether reading is finished, so that the file is no longer needed.
    pub ended: bool,
    /// The version of the file. Old checkpoints lack it.
    pub file: Option<Version>,
    /// The identity of the file, if it is followed.
    pub log: Option<LogId>,
    /// Whether a followed file is assumed complete, so that its last line needs no line break.
    pub is_closed: bool,
    /// The rank of the file in the order of the table's rows.
    pub rank: i64,
    /// Whether a commit log names the file.
    pub is_committed: bool,
    /// The path of the compacted file that the position refers to, if the split's own is gone.
    pub moved: Option<String>,
}

/// Identifies a followed file, regardless of its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogId {
    /// See `TableRoot::identity_of`.
    pub(crate) identity: String,
    /// The fingerprint of the bytes before the position.
    pub(crate) tail: Option<Tail>,
    /// Where the text begins, after the NUL bytes that truncation may leave.
    pub start: u64,
    /// The fingerprint of the bytes before `until`, for lines that were just discovered.
    /// Checkpoints do not store it.
    pub end: Option<Tail>,
}

/// Distinguishes a file from one that replaces it under the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    bytes: u64,
    etag: Option<String>,
    modified: String,
}

impl Version {
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl Position {
    /// Returns the position at the start of a file.
    pub fn begin(file: &ObjectMeta) -> Self {
        Self { file: Some(Version::of(file)), ..Self::default() }
    }

    /// Returns the position at the start of a file that a commit log names.
    pub(crate) fn begin_committed(file: &ObjectMeta) -> Self {
        // A file without an etag was found under a hidden name, and its metadata may change.
        let file = file.e_tag.is_some().then(|| Version::of(file));
        Self { file, is_committed: true, ..Self::default() }
    }

    /// Decodes a position from a checkpoint.
    pub fn parse(text: &str) -> Result<Self> {
        let invalid = || Error::Restore {
            what: format!("source position {text}"),
            reason: "it is not a valid file position".to_owned(),
        };
        let value =
            FORMAT.parse(text).map_err(|newer| Error::restore("the position in a file", newer))?;
        let number = |key: &str| value.get(key).and_then(Value::as_u64).ok_or_else(invalid);
        let file = match value.get("file") {
            None | Some(Value::Null) => None,
            Some(file) => Some(Version::of_json(file).ok_or_else(invalid)?),
        };
        Ok(Self {
            byte: number("byte")?,
            lines: number("lines")?,
            row: number("row")?,
            until: value.get("until").and_then(Value::as_u64),
            ended: value.get("ended").and_then(Value::as_bool).unwrap_or(false),
            file,
            log: value.get("log").and_then(LogId::of_json),
            is_closed: value.get("closed").is_some(),
            rank: value.get("rank").and_then(Value::as_i64).unwrap_or(0),
            is_committed: value.get("committed").is_some(),
            moved: value.get("moved").and_then(Value::as_str).map(str::to_owned),
        })
    }

    /// Encodes the position for a checkpoint.
    pub fn print(&self) -> String {
        let Self { byte, lines, row, until, ended, file, log, is_closed, rank, .. } = self;
        let file = file.as_ref().map(Version::to_json);
        let mut position = json!({
            "byte": byte, "lines": lines, "row": row, "until": until, "ended": ended, "file": file
        });
        if let Some(log) = log {
            position["log"] = log.to_json();
        }
        if *rank != 0 {
            position["rank"] = (*rank).into();
        }
        if *is_closed {
            position["closed"] = true.into();
        }
        if self.is_committed {
            position["committed"] = true.into();
        }
        if let Some(moved) = &self.moved {
            position["version"] = FORMAT.version().into();
            position["moved"] = moved.as_str().into();
        }
        position.to_string()
    }

    /// Returns the byte or the row before which reading ends.
    pub fn end(&self) -> u64 {
        self.until.unwrap_or(u64::MAX)
    }

    /// Returns where the text of the file begins.
    pub fn start(&self) -> u64 {
        self.log.as_ref().map_or(0, |log| log.start)
    }

    /// Returns the fingerprint of the last bytes read from a followed file.
    pub(crate) fn tail(&self) -> Option<Tail> {
        self.log.as_ref()?.tail
    }

    /// Returns whether the position is in this file, whatever its name is now.
    pub(crate) fn is_in(&self, file: &ObjectMeta) -> bool {
        self.file.as_ref().is_some_and(|it| it.etag.is_some() && *it == Version::of(file))
    }

    /// Returns whether the file that the position refers to had this size, if that is known.
    pub(crate) fn has_size(&self, bytes: u64) -> bool {
        self.file.as_ref().is_none_or(|file| file.bytes == bytes)
    }

    /// Fails if `found` is not the file that the position refers to. `name` is used in the message.
    pub fn check(&self, found: &ObjectMeta, name: &str) -> Result<()> {
        let Some(expected) = &self.file else { return Ok(()) };
        let found = Version::of(found);
        let reason = if expected.bytes != found.bytes {
            format!("it had {} bytes and has {}", expected.bytes, found.bytes)
        } else if !expected.is(&found) {
            format!("it was rewritten at {}", found.modified)
        } else {
            return Ok(());
        };
        Err(Error::Invalid(format!(
            "file '{name}' has changed since the job began to read it: {reason}"
        )))
    }
}

impl LogId {
    fn to_json(&self) -> Value {
        let mut log = json!({ "identity": self.identity, "tail": self.tail.map(Tail::to_json) });
        if self.start > 0 {
            log["start"] = self.start.into();
        }
        if let Some(end) = self.end {
            log["end"] = end.to_json();
        }
        log
    }

    fn of_json(value: &Value) -> Option<Self> {
        let identity = value.get("identity")?.as_str()?.to_owned();
        let start = value.get("start").and_then(Value::as_u64).unwrap_or(0);
        let tail = |key: &str| value.get(key).and_then(Tail::of_json);
        Some(Self { identity, tail: tail("tail"), start, end: tail("end") })
    }
}

impl Version {
    fn of(file: &ObjectMeta) -> Self {
        Self {
            bytes: file.size,
            etag: file.e_tag.clone(),
            modified: file.last_modified.to_rfc3339(),
        }
    }

    /// Returns whether two versions of equal size are the same: by etag if both have one, and
    /// otherwise by modification time.
    fn is(&self, other: &Self) -> bool {
        match (&self.etag, &other.etag) {
            (Some(etag), Some(other)) => etag == other,
            _ => self.modified == other.modified,
        }
    }

    fn to_json(&self) -> Value {
        json!({ "bytes": self.bytes, "etag": self.etag, "modified": self.modified })
    }

    fn of_json(value: &Value) -> Option<Self> {
        Some(Self {
            bytes: value.get("bytes")?.as_u64()?,
            etag: value.get("etag").and_then(Value::as_str).map(str::to_owned),
            modified: value.get("modified")?.as_str()?.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn positions_survive_in_checkpoints() {
        let file = Version { bytes: 7, etag: Some("e".to_owned()), modified: "m".to_owned() };
        let unnamed = Version { etag: None, ..file.clone() };
        for (file, until) in [(None, None), (Some(file), Some(4)), (Some(unnamed), None)] {
            let tail = Some(Tail::of(&[Bytes::from("x")]));
            let log = until.map(|_| LogId { identity: "i".to_owned(), tail, start: 1, end: tail });
            let position = Position {
                rank: 3,
                byte: 1,
                lines: 2,
                row: 3,
                until,
                ended: true,
                file,
                is_closed: log.is_some(),
                log,
                is_committed: true,
                moved: until.map(|_| "t/other".to_owned()),
            };
            assert_eq!(Position::parse(&position.print()).unwrap(), position);
        }
        let old = Position { byte: 1, lines: 2, row: 3, ..Position::default() };
        assert_eq!(Position::parse(r#"{"byte":1,"lines":2,"row":3}"#).unwrap(), old);
        assert!(Position::parse(r#"{"byte":1}"#).is_err());
    }

    #[test]
    fn a_position_of_a_newer_version_is_refused() {
        assert!(Position::parse(r#"{"version":1,"byte":1,"lines":2,"row":3}"#).is_ok());
        let error = Position::parse(r#"{"version":3,"byte":1,"lines":2,"row":3}"#).unwrap_err();
        assert!(error.to_string().contains("the position in a file: it has version 3"), "{error}");
    }
}
