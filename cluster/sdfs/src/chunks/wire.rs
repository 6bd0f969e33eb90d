//! Conversion of ring layouts, inventory digests and Chord messages to and from protobuf.

use bytes::Bytes;
use rainstorm_proto::chunks as proto;
use rainstorm_raft::wire::bytes;
use uuid::Uuid;

use super::list::ChunkRef;
use crate::ring::chord::{Host, Message};
use crate::ring::inventory::Digest;
use crate::ring::inventory::comparison::{Answer, Summary};
use crate::ring::keys::KeyRange;
use crate::ring::layout::{Disk, Node, RingLayout, State};

pub(crate) fn layout_to_wire(layout: &RingLayout) -> proto::Epoch {
    let node = |(uuid, node): (&Uuid, &Node)| proto::Node {
        node: bytes(*uuid),
        state: match node.state {
            State::Active => proto::State::Active,
            State::Down => proto::State::Down,
            State::Leaving => proto::State::Leaving,
        }
        .into(),
        zone: node.disk.zone.to_string(),
        weight: u32::from(node.disk.weight),
    };
    proto::Epoch {
        number: layout.number,
        replicas: layout.replicas as u32,
        nodes: layout.nodes.iter().map(node).collect(),
    }
}

/// Decodes a ring layout. Returns `None` if it is malformed or has an unknown node state.
pub fn layout_from_wire(layout: proto::Epoch) -> Option<RingLayout> {
    let node = |node: proto::Node| {
        let state = match proto::State::try_from(node.state).ok()? {
            proto::State::Active => State::Active,
            proto::State::Down => State::Down,
            proto::State::Leaving => State::Leaving,
        };
        let disk = Disk { zone: node.zone.into(), weight: node.weight.try_into().ok()? };
        Some((Uuid::from_slice(&node.node).ok()?, Node { state, disk }))
    };
    let proto::Epoch { number, replicas, nodes } = layout;
    let nodes = nodes.into_iter().map(node).collect::<Option<_>>()?;
    Some(RingLayout { number, replicas: replicas as usize, nodes })
}

pub(crate) fn summary_to_wire(summary: &Summary) -> proto::Summary {
    let Summary { range, digest } = summary;
    proto::Summary {
        first: range.first(),
        last: range.last(),
        digest: Some(digest_to_wire(digest)),
    }
}

/// Decodes a summary. Returns `None` if it is malformed.
pub(crate) fn summary(summary: proto::Summary) -> Option<Summary> {
    let proto::Summary { first, last, digest } = summary;
    Some(Summary { range: KeyRange::new(first, last)?, digest: self::digest(&digest?)? })
}

fn digest_to_wire(digest: &Digest) -> proto::Digest {
    let sum = Bytes::copy_from_slice(&digest.sum.to_be_bytes());
    proto::Digest { chunks: digest.chunks, sum }
}

fn digest(digest: &proto::Digest) -> Option<Digest> {
    let sum = u128::from_be_bytes(digest.sum.as_ref().try_into().ok()?);
    Some(Digest { chunks: digest.chunks, sum })
}

pub(crate) fn answer_to_wire(answer: Answer) -> proto::Answer {
    use proto::answer::Kind;
    let kind = match answer {
        Answer::Same => None,
        Answer::Parts(parts) => Some(Kind::Parts(proto::Digests {
            digests: parts.iter().map(digest_to_wire).collect(),
        })),
        Answer::Chunks(chunks) => {
            let held = |(hash, length): ([u8; 32], u32)| proto::HeldChunk {
                hash: Bytes::copy_from_slice(&hash),
                length,
            };
            Some(Kind::Chunks(proto::Held { chunks: chunks.into_iter().map(held).collect() }))
        }
    };
    proto::Answer { kind }
}

pub(crate) fn held_chunk(chunk: &ChunkRef) -> proto::HeldChunk {
    proto::HeldChunk { hash: Bytes::copy_from_slice(chunk.id.as_bytes()), length: chunk.length }
}

/// Decodes an answer. Returns `None` if it is malformed.
pub(crate) fn answer(answer: proto::Answer) -> Option<Answer> {
    use proto::answer::Kind;
    Some(match answer.kind {
        None => Answer::Same,
        Some(Kind::Parts(parts)) => {
            Answer::Parts(parts.digests.iter().map(digest).collect::<Option<_>>()?)
        }
        Some(Kind::Chunks(held)) => {
            let chunk = |chunk: proto::HeldChunk| {
                Some((chunk.hash.as_ref().try_into().ok()?, chunk.length))
            };
            Answer::Chunks(held.chunks.into_iter().map(chunk).collect::<Option<_>>()?)
        }
    })
}

pub(crate) fn host_to_wire(host: &Host) -> proto::Host {
    proto::Host {
        node: bytes(host.uuid),
        address: host.address.to_string(),
        points: u32::from(host.points),
    }
}

/// Decodes hosts, skipping malformed ones.
pub(crate) fn hosts_from_wire(hosts: Vec<proto::Host>) -> Vec<Host> {
    hosts.into_iter().filter_map(host).collect()
}

fn host(host: proto::Host) -> Option<Host> {
    let proto::Host { node, address, points } = host;
    let uuid = Uuid::from_slice(&node).ok()?;
    Some(Host { uuid, address: address.into(), points: points.try_into().ok()? })
}

pub(crate) fn message_to_wire(from: proto::Host, message: Message) -> proto::RingMessage {
    use proto::ring_message::Kind;
    let hosts = |hosts: Vec<Host>| hosts.iter().map(host_to_wire).collect();
    let kind = match message {
        Message::Find { search, key } => Kind::Find(proto::FindKey { search, key }),
        Message::Near { search, hosts: near } => {
            Kind::Near(proto::NearKey { search, hosts: hosts(near) })
        }
        Message::Stabilize => Kind::Greet(proto::Greet {}),
        Message::Neighbours { neighbours } => {
            Kind::Greeted(proto::Hosts { hosts: hosts(neighbours) })
        }
        Message::Leave { neighbours } => Kind::Leave(proto::Hosts { hosts: hosts(neighbours) }),
    };
    proto::RingMessage { from: Some(from), kind: Some(kind) }
}

/// Decodes a Chord message and its sender. Returns `None` if it is malformed.
pub(crate) fn message_from_wire(message: proto::RingMessage) -> Option<(Host, Message)> {
    use proto::ring_message::Kind;
    let from = host(message.from?)?;
    let message = match message.kind? {
        Kind::Find(proto::FindKey { search, key }) => Message::Find { search, key },
        Kind::Near(proto::NearKey { search, hosts }) => {
            Message::Near { search, hosts: hosts_from_wire(hosts) }
        }
        Kind::Greet(proto::Greet {}) => Message::Stabilize,
        Kind::Greeted(all) => Message::Neighbours { neighbours: hosts_from_wire(all.hosts) },
        Kind::Leave(all) => Message::Leave { neighbours: hosts_from_wire(all.hosts) },
    };
    Some((from, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chord_messages_round_trip() {
        let host = |number: u128| Host {
            uuid: Uuid::from_u128(number),
            address: "h:1".into(),
            points: 128,
        };
        let hosts = || vec![host(1), host(2)];
        for message in [
            Message::Find { search: 3, key: 4 },
            Message::Near { search: 3, hosts: hosts() },
            Message::Stabilize,
            Message::Neighbours { neighbours: hosts() },
            Message::Leave { neighbours: Vec::new() },
        ] {
            let wire = message_to_wire(host_to_wire(&host(9)), message.clone());
            assert_eq!(message_from_wire(wire), Some((host(9), message)));
        }
        assert_eq!(message_from_wire(proto::RingMessage::default()), None);
    }

    #[test]
    fn inventory_messages_round_trip() {
        let digest = Digest { chunks: 3, sum: u128::MAX - 5 };
        let summary = Summary { range: KeyRange::ALL, digest };
        assert_eq!(self::summary(summary_to_wire(&summary)), Some(summary));
        let answers =
            [Answer::Same, Answer::Parts(vec![digest; 2]), Answer::Chunks(vec![([7; 32], 9)])];
        for answer in answers {
            assert_eq!(self::answer(answer_to_wire(answer.clone())), Some(answer));
        }
    }
}
