//! The commands in the Raft log, and their encoding.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use rainstorm_base::format::Format;
use rainstorm_proto::files as proto;
use rainstorm_raft::Index;
use uuid::Uuid;

use super::record::Record;
use crate::chunks::list::ChunkList;
use crate::chunks::wire::{self, layout_to_wire};
use crate::error::{FsError, Result};
use crate::ring::layout::RingLayout;

const FORMAT: Format = Format::new("Raft command", 1);

/// The only field of an encoded command that every version has.
#[derive(prost::Message)]
struct Versioned {
    #[prost(uint32, tag = "15")]
    version: u32,
}

/// The precondition of a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Condition {
    Always,
    Absent,
    Etag(String),
}

/// Identifies a request across retries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RequestId {
    pub(crate) uuid: Uuid,
    /// An index that the log had reached before the first attempt. Expiry depends on it and not on
    /// a clock. `None` if the request is never retried.
    pub(crate) issued_after: Option<Index>,
}

impl RequestId {
    /// Creates the id of a request that is sent only once.
    pub(crate) fn unique() -> Self {
        Self { uuid: rainstorm_base::ids::unique_id(), issued_after: None }
    }
}

/// A request to change the metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Request {
    /// A request with a known id is not applied again.
    pub(crate) id: RequestId,
    pub(crate) operation: Operation,
}

/// A change of the metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Writes a record whose chunks are stored and pinned. It gets the command's time.
    Put { path: Arc<str>, record: Record, condition: Condition },
    /// Deletes a path. A missing path is not an error.
    Delete { path: Arc<str> },
    /// Copies a record, with the request id as the new etag. With `remove` it is a rename.
    Copy { from: Arc<str>, to: Arc<str>, create: bool, remove: bool },
    /// Appends to the tail of a record, creating it if necessary. The request id becomes the etag.
    Append { path: Arc<str>, data: Bytes },
    /// Replaces the chunk list and the first `length` bytes of the tail with a new chunk list, if
    /// their [fingerprint](Record::fingerprint) still matches. The file's content does not change.
    Spill { path: Arc<str>, length: u32, fingerprint: blake3::Hash, chunks: ChunkList },
    /// Sets the ring layout. Fails unless its number follows that of the current one.
    SetLayout(RingLayout),
}

impl Request {
    /// Creates a request that is sent only once.
    pub(crate) fn new(operation: Operation) -> Self {
        Self { id: RequestId::unique(), operation }
    }
}

/// The content of one log entry: requests that are applied in order, with one timestamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Command {
    pub(crate) now_ms: i64,
    pub(crate) requests: Vec<Request>,
}

impl Command {
    /// Encodes the command for the log.
    pub(crate) fn encode(&self) -> Bytes {
        let operations = self.requests.iter().map(to_proto).collect();
        let command = proto::Command { now_ms: self.now_ms, operations, ..Default::default() };
        command.encode_to_vec().into()
    }

    /// Decodes a command from the log.
    ///
    /// # Errors
    /// `Corrupt`, or `Invalid` if a newer release wrote it.
    pub(crate) fn decode(bytes: Bytes) -> Result<Self> {
        const WHAT: &str = "an entry of the log";
        let damaged = |error: prost::DecodeError| FsError::corrupt(WHAT, error.to_string());
        let unknown = || {
            let reason = "it has an operation or a field that this release does not know; use a \
                          newer release";
            FsError::unsupported(WHAT, reason)
        };
        let Versioned { version } = Versioned::decode(&bytes[..]).map_err(damaged)?;
        FORMAT.check(version).map_err(|newer| FsError::unsupported(WHAT, newer))?;
        let length = bytes.len();
        let command = proto::Command::decode(bytes).map_err(damaged)?;
        // Decoding drops unknown fields. Without them this master would apply another command than
        // the leader.
        if command.encoded_len() != length {
            return Err(unknown());
        }
        let proto::Command { now_ms, operations, .. } = command;
        let requests = operations.into_iter().map(|it| from_proto(it)?.ok_or_else(unknown));
        Ok(Self { now_ms, requests: requests.collect::<Result<_>>()? })
    }
}

fn to_proto(request: &Request) -> proto::Operation {
    use proto::operation::Kind;
    use proto::put_record::Condition as Wanted;
    let kind = match &request.operation {
        Operation::Put { path, record, condition } => Kind::Put(proto::PutRecord {
            path: path.to_string(),
            record: Some(record.into()),
            condition: match condition {
                Condition::Always => None,
                Condition::Absent => Some(Wanted::Create(true)),
                Condition::Etag(etag) => Some(Wanted::IfMatch(etag.clone())),
            },
        }),
        Operation::Delete { path } => Kind::Delete(path.to_string()),
        Operation::Copy { from, to, create, remove } => Kind::Copy(proto::CopyRecord {
            from: from.to_string(),
            to: to.to_string(),
            create: *create,
            remove: *remove,
        }),
        Operation::Append { path, data } => {
            Kind::Append(proto::AppendToRecord { path: path.to_string(), data: data.clone() })
        }
        Operation::Spill { path, length, fingerprint, chunks } => Kind::Spill(proto::SpillTail {
            path: path.to_string(),
            length: *length,
            fingerprint: Bytes::copy_from_slice(fingerprint.as_bytes()),
            chunks: chunks.to_proto(),
            indexed: chunks.is_indexed,
        }),
        Operation::SetLayout(layout) => Kind::Epoch(layout_to_wire(layout)),
    };
    let RequestId { uuid, issued_after } = request.id;
    proto::Operation {
        request_id: Bytes::copy_from_slice(uuid.as_bytes()),
        issued_after,
        kind: Some(kind),
    }
}

fn from_proto(operation: proto::Operation) -> Result<Option<Request>> {
    use proto::operation::Kind;
    use proto::put_record::Condition as Wanted;
    let proto::Operation { request_id, issued_after, kind: Some(kind) } = operation else {
        return Ok(None);
    };
    let Ok(uuid) = Uuid::from_slice(&request_id) else { return Ok(None) };
    let operation = match kind {
        Kind::Put(proto::PutRecord { path, record: Some(record), condition }) => Operation::Put {
            path: path.into(),
            record: record.try_into()?,
            condition: match condition {
                Some(Wanted::Create(true)) => Condition::Absent,
                Some(Wanted::IfMatch(etag)) => Condition::Etag(etag),
                Some(Wanted::Create(false)) | None => Condition::Always,
            },
        },
        Kind::Put(proto::PutRecord { record: None, .. }) => return Ok(None),
        Kind::Delete(path) => Operation::Delete { path: path.into() },
        Kind::Copy(proto::CopyRecord { from, to, create, remove }) => {
            Operation::Copy { from: from.into(), to: to.into(), create, remove }
        }
        Kind::Append(proto::AppendToRecord { path, data }) => {
            Operation::Append { path: path.into(), data }
        }
        Kind::Spill(proto::SpillTail { path, length, fingerprint, chunks, indexed }) => {
            let Ok(fingerprint) = blake3::Hash::from_slice(&fingerprint) else { return Ok(None) };
            let chunks = ChunkList::from_proto(&chunks, indexed)?;
            Operation::Spill { path: path.into(), length, fingerprint, chunks }
        }
        Kind::Epoch(layout) => match wire::layout_from_wire(layout) {
            Some(layout) => Operation::SetLayout(layout),
            None => return Ok(None),
        },
    };
    Ok(Some(Request { id: RequestId { uuid, issued_after }, operation }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::layout::{Disk, Node, State};

    #[test]
    fn commands_round_trip() {
        let record = Record::inline("abc");
        let (fingerprint, chunks) = (blake3::hash(b"abc"), ChunkList::default());
        let node = |state| Node { state, disk: Disk { zone: "z".into(), weight: 1 } };
        let states = [State::Active, State::Down, State::Leaving].into_iter();
        let nodes = (1..).map(Uuid::from_u128).zip(states.map(node));
        let put =
            |condition| Operation::Put { path: "p".into(), record: record.clone(), condition };
        let operations = [
            put(Condition::Always),
            put(Condition::Absent),
            put(Condition::Etag("x".into())),
            Operation::Delete { path: "p".into() },
            Operation::Append { path: "p".into(), data: "abc".into() },
            Operation::Spill { path: "p".into(), length: 3, fingerprint, chunks },
            Operation::Copy { from: "p".into(), to: "q".into(), create: true, remove: false },
            Operation::SetLayout(RingLayout { number: 3, replicas: 2, nodes: nodes.collect() }),
        ];
        let id = RequestId { issued_after: Some(9), ..RequestId::unique() };
        let requests = operations.into_iter().map(|operation| Request { id, operation }).collect();
        let command = Command { now_ms: -7, requests };
        assert_eq!(Command::decode(command.encode()).unwrap(), command);
        assert!(Command::decode(Bytes::from_static(b"\x12\x00")).is_err());
    }

    #[test]
    fn a_command_of_a_newer_release_is_refused_by_name() {
        let request = Request::new(Operation::Delete { path: "p".into() });
        let known = Command { now_ms: 1, requests: vec![request] }.encode();
        for (added, told) in [
            // Version 2, in which field 1 is a string.
            (&b"\x78\x02\x0a\x01x"[..], "version 2 of the format 'Raft command'"),
            // Field 14.
            (b"\x70\x01", "a field that this release does not know"),
        ] {
            let error = Command::decode([&known[..], added].concat().into()).unwrap_err();
            assert!(matches!(&error, FsError::Invalid(text) if text.contains(told)), "{error}");
        }
    }
}
