//! Conversion of entries, groups, hard state and messages to and from protobuf.

use std::collections::BTreeSet;

use bytes::Bytes;
use rainstorm_base::format::{Format, NewerFormat};
use rainstorm_proto::{log as proto, masters};
use uuid::Uuid;

use crate::message::{Content, Entry, Group, Kind, Message, Position};
use crate::node::HardState;

const ENTRY_FORMAT: Format = Format::new("Raft entry", 1);

/// Encodes a node id.
pub fn bytes(node: Uuid) -> Bytes {
    Bytes::copy_from_slice(node.as_bytes())
}

impl From<Position> for proto::Position {
    fn from(Position { term, index }: Position) -> Self {
        Self { term, index }
    }
}

impl From<proto::Position> for Position {
    fn from(proto::Position { term, index }: proto::Position) -> Self {
        Self { term, index }
    }
}

impl From<HardState> for proto::Ballot {
    fn from(HardState { term, vote }: HardState) -> Self {
        Self { term, vote: vote.map_or_default(bytes) }
    }
}

impl From<proto::Ballot> for HardState {
    fn from(proto::Ballot { term, vote }: proto::Ballot) -> Self {
        Self { term, vote: Uuid::from_slice(&vote).ok() }
    }
}

impl From<&Group> for proto::Group {
    fn from(Group { voters, learners }: &Group) -> Self {
        let all = |nodes: &BTreeSet<Uuid>| nodes.iter().copied().map(bytes).collect();
        Self { voters: all(voters), learners: all(learners) }
    }
}

/// Decodes a group. Returns `None` if a node id is malformed.
pub fn group(group: &proto::Group) -> Option<Group> {
    let all = |nodes: &[Bytes]| -> Option<BTreeSet<Uuid>> {
        nodes.iter().map(|node| Uuid::from_slice(node).ok()).collect()
    };
    Some(Group { voters: all(&group.voters)?, learners: all(&group.learners)? })
}

impl From<&Entry> for proto::Entry {
    fn from(entry: &Entry) -> Self {
        use proto::entry::Content as Written;
        let content = match &entry.content {
            Content::NoOp => None,
            Content::Group(group) => Some(Written::Group(group.into())),
            Content::Command(bytes) => Some(Written::Command(bytes.clone())),
        };
        Self { at: Some(entry.at.into()), content, ..Self::default() }
    }
}

/// Refuses entries of a newer format. Their content would be dropped, and they would be read as
/// empty entries.
///
/// # Errors
/// If an entry has a newer version.
pub fn check_entries(entries: &[proto::Entry]) -> Result<(), NewerFormat> {
    entries.iter().try_for_each(|entry| ENTRY_FORMAT.check(entry.version))
}

/// Reads an entry that has passed [`check_entries`]; `None` if it is malformed.
pub fn entry(entry: proto::Entry) -> Option<Entry> {
    use proto::entry::Content as Written;
    let content = match entry.content {
        None => Content::NoOp,
        Some(Written::Group(found)) => Content::Group(group(&found)?),
        Some(Written::Command(bytes)) => Content::Command(bytes),
    };
    Some(Entry { at: entry.at?.into(), content })
}

/// Encodes a message.
pub fn message_to_wire(from: Uuid, message: &Message) -> masters::LogMessage {
    use masters::log_message::Kind as Written;
    let kind = match &message.kind {
        Kind::RequestVote { pre_vote, last } => {
            Written::Ask(masters::Ask { preliminary: *pre_vote, last: Some((*last).into()) })
        }
        Kind::RequestVoteResponse { pre_vote, granted } => {
            Written::Vote(masters::Vote { preliminary: *pre_vote, granted: *granted })
        }
        Kind::AppendEntries { before, entries, committed, round } => {
            Written::Append(masters::Append {
                before: Some((*before).into()),
                entries: entries.iter().map(Into::into).collect(),
                committed: *committed,
                round: *round,
            })
        }
        Kind::SnapshotRequired { round } => Written::Behind(*round),
        Kind::AppendEntriesResponse { result, round } => Written::Appended(masters::Appended {
            matches: result.is_ok(),
            index: result.unwrap_or_else(|index| index),
            round: *round,
        }),
        Kind::ReadIndex { read } => Written::AskRead(*read),
        Kind::ReadIndexResponse { read, index } => {
            Written::Read(masters::Read { read: *read, index: *index })
        }
        Kind::TimeoutNow => Written::TakeOver(masters::TakeOver {}),
    };
    masters::LogMessage { from: bytes(from), term: message.term, kind: Some(kind), space: None }
}

/// Decodes a message and its sender. Returns `None` if it is malformed.
pub fn message_from_wire(message: masters::LogMessage) -> Option<(Uuid, Message)> {
    use masters::log_message::Kind as Written;
    let masters::LogMessage { from, term, kind, .. } = message;
    let kind = match kind? {
        Written::Ask(masters::Ask { preliminary: pre_vote, last }) => {
            Kind::RequestVote { pre_vote, last: last.unwrap_or_default().into() }
        }
        Written::Vote(masters::Vote { preliminary: pre_vote, granted }) => {
            Kind::RequestVoteResponse { pre_vote, granted }
        }
        Written::Append(masters::Append { before, entries, committed, round }) => {
            let before: Position = before.unwrap_or_default().into();
            let entries: Vec<Entry> = entries.into_iter().map(entry).collect::<Option<_>>()?;
            let follow = (before.index + 1..).zip(&entries).all(|(index, it)| it.at.index == index);
            follow.then_some(Kind::AppendEntries { before, entries, committed, round })?
        }
        Written::Behind(round) => Kind::SnapshotRequired { round },
        Written::Appended(masters::Appended { matches, index, round }) => {
            Kind::AppendEntriesResponse {
                result: if matches { Ok(index) } else { Err(index) },
                round,
            }
        }
        Written::AskRead(read) => Kind::ReadIndex { read },
        Written::Read(masters::Read { read, index }) => Kind::ReadIndexResponse { read, index },
        Written::TakeOver(_) => Kind::TimeoutNow,
    };
    Some((Uuid::from_slice(&from).ok()?, Message { term, kind }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_round_trip() {
        let at = |index| Position { term: 3, index };
        let voters = BTreeSet::from([Uuid::from_u128(1), Uuid::from_u128(2)]);
        let group = Group { voters, learners: BTreeSet::from([Uuid::from_u128(3)]) };
        let entries = vec![
            Entry { at: at(6), content: Content::NoOp },
            Entry { at: at(7), content: Content::Group(group) },
            Entry { at: at(8), content: Content::Command(Bytes::from_static(b"x")) },
        ];
        let kinds = [
            Kind::RequestVote { pre_vote: true, last: at(4) },
            Kind::RequestVoteResponse { pre_vote: false, granted: true },
            Kind::AppendEntries { before: at(5), entries, committed: 5, round: 2 },
            Kind::SnapshotRequired { round: 2 },
            Kind::AppendEntriesResponse { result: Ok(4), round: 2 },
            Kind::AppendEntriesResponse { result: Err(4), round: 2 },
            Kind::ReadIndex { read: 9 },
            Kind::ReadIndexResponse { read: 9, index: 8 },
            Kind::TimeoutNow,
        ];
        for kind in kinds {
            let (from, message) = (Uuid::from_u128(7), Message { term: 4, kind });
            let written = message_to_wire(from, &message);
            assert_eq!(message_from_wire(written), Some((from, message)));
        }
    }
}
