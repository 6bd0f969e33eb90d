//! The encoding of messages between a writer and a producer. The outbox stores it, so a change is a
//! new version of the format `outbox`.
//!
//! ```text
//! record   flags, then each part whose flag is set
//! flags    u8: 1 topic, 2 key, 4 value, 8 timestamp, 16 headers
//! part     a u32 size and that many bytes; the timestamp is an i64; all little endian
//! headers  one record for each header, with its name as the key
//! ```

use rainstorm_core::{Error, Result};

const TOPIC: u8 = 1;
const KEY: u8 = 2;
const VALUE: u8 = 4;
const TIMESTAMP: u8 = 8;
const HEADERS: u8 = 16;

/// What Kafka adds at most to a message that is alone in its batch: the header of the batch, the
/// fixed fields of the record, and the lengths of its key, value and headers.
const OVERHEAD_BYTES: usize = 61 + 21 + 9;

/// One message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Record<'a> {
    /// `None` if the table has only one topic.
    pub(super) topic: Option<&'a str>,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    pub(super) timestamp_ms: Option<i64>,
    /// The encoded headers.
    pub(super) headers: Option<&'a [u8]>,
}

impl<'a> Record<'a> {
    /// Returns the size that Kafka's limits apply to, slightly overestimated as in Java.
    pub(super) fn size(&self) -> usize {
        let size = |part: Option<&[u8]>| part.map_or(0, <[u8]>::len);
        OVERHEAD_BYTES + size(self.key) + size(self.value) + size(self.headers)
    }

    /// Appends the record to `bytes`.
    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        let at = bytes.len();
        bytes.push(0);
        let part = |bytes: &mut Vec<u8>, flag: u8, part: Option<&[u8]>| {
            if let Some(part) = part {
                bytes[at] |= flag;
                bytes.extend_from_slice(&(part.len() as u32).to_le_bytes());
                bytes.extend_from_slice(part);
            }
        };
        part(bytes, TOPIC, self.topic.map(str::as_bytes));
        part(bytes, KEY, self.key);
        part(bytes, VALUE, self.value);
        if let Some(time) = self.timestamp_ms {
            bytes[at] |= TIMESTAMP;
            bytes.extend_from_slice(&time.to_le_bytes());
        }
        part(bytes, HEADERS, self.headers);
    }

    /// Removes the first record from `bytes`.
    pub(super) fn decode(bytes: &mut &'a [u8]) -> Result<Self> {
        Self::parse(bytes).ok_or_else(malformed)
    }

    fn parse(bytes: &mut &'a [u8]) -> Option<Self> {
        let flags = *bytes.split_off_first()?;
        let mut record = Self::default();
        if flags & TOPIC != 0 {
            record.topic = Some(std::str::from_utf8(part(bytes)?).ok()?);
        }
        if flags & KEY != 0 {
            record.key = Some(part(bytes)?);
        }
        if flags & VALUE != 0 {
            record.value = Some(part(bytes)?);
        }
        if flags & TIMESTAMP != 0 {
            record.timestamp_ms = Some(i64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?));
        }
        if flags & HEADERS != 0 {
            record.headers = Some(part(bytes)?);
        }
        Some(record)
    }

    /// Replaces `headers` with the names and values of the record's headers.
    pub(super) fn list_headers(
        &self,
        headers: &mut Vec<(&'a str, Option<&'a [u8]>)>,
    ) -> Result<()> {
        headers.clear();
        let mut rest = self.headers.unwrap_or_default();
        while !rest.is_empty() {
            let Self { key, value, .. } = Self::decode(&mut rest)?;
            let name = std::str::from_utf8(key.unwrap_or_default()).map_err(|_| malformed())?;
            headers.push((name, value));
        }
        Ok(())
    }
}

fn part<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let size = u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?);
    bytes.split_off(..size as usize)
}

fn malformed() -> Error {
    Error::Restore { what: "a staged Kafka message".to_owned(), reason: "it is malformed".into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_stable_and_tells_empty_from_null() {
        let mut headers = Vec::new();
        Record { key: Some(b"h"), ..Record::default() }.encode(&mut headers);
        let record = Record {
            topic: Some("t"),
            key: Some(b""),
            value: None,
            timestamp_ms: Some(7),
            headers: Some(&headers),
        };
        let mut bytes = Vec::new();
        record.encode(&mut bytes);
        assert_eq!(bytes, b"\x1b\x01\0\0\0t\0\0\0\0\x07\0\0\0\0\0\0\0\x06\0\0\0\x02\x01\0\0\0h");
        assert_eq!(Record::decode(&mut bytes.as_slice()).unwrap(), record);
        let mut listed = Vec::new();
        record.list_headers(&mut listed).unwrap();
        assert_eq!(listed, [("h", None)]);
        assert!((0..bytes.len()).all(|end| Record::decode(&mut &bytes[..end]).is_err()));
    }
}
