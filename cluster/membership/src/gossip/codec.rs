//! Encodes and decodes SWIM packets and updates.
//!
//! Input is untrusted. Lengths, names and numbers are validated here, so that the protocol need not
//! check them.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use rainstorm_proto::current::membership as wire;
use uuid::Uuid;

use super::pools::Pools;
use crate::member::{Member, NodeId, Role};
use crate::swim::{Claim, Incarnation, Kind, Packet, Update};

/// The largest datagram, which fits one Ethernet frame.
pub(crate) const PACKET_BYTES_MAX: usize = 1_400;
/// The part of a datagram that is left for the header and the tag of its encryption.
const SEAL_BYTES: usize = 64;
/// The longest address in bytes. It may contain a host name.
const ADDRESS_MAX: usize = 262;
/// The longest other string in bytes.
const TEXT_MAX: usize = 64;

/// Why a packet was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BadPacket {
    /// It is malformed.
    Malformed,
    /// It belongs to another cluster.
    Foreign,
}

/// Encodes a packet. Its last updates are left out if the names of pools leave no room for them.
pub(crate) fn encode(cluster: Uuid, packet: &Packet, pools: &Pools) -> Vec<u8> {
    let kind = match &packet.kind {
        Kind::Ping { to, sequence } => {
            Some(wire::packet::Kind::Ping(wire::Ping { to: bytes(*to), sequence: *sequence }))
        }
        Kind::Ack { sequence } => Some(wire::packet::Kind::Ack(*sequence)),
        Kind::PingRequest { target, address, sequence } => {
            Some(wire::packet::Kind::PingRequest(wire::PingRequest {
                target: bytes(*target),
                address: address.to_string(),
                sequence: *sequence,
            }))
        }
        Kind::News => None,
    };
    let mut packet = wire::Packet {
        cluster_id: bytes(cluster),
        from: bytes(packet.from),
        boot: packet.incarnation.boot,
        round: packet.incarnation.round,
        kind,
        updates: packet.updates.iter().map(|update| update_to_wire(update, pools)).collect(),
    };
    while packet.encoded_len() > PACKET_BYTES_MAX - SEAL_BYTES && packet.updates.pop().is_some() {}
    packet.encode_to_vec()
}

/// Decodes a packet and checks that it belongs to `cluster`.
pub(crate) fn decode(cluster: Uuid, datagram: &[u8], pools: &Pools) -> Result<Packet, BadPacket> {
    let packet = wire::Packet::decode(datagram).map_err(|_| BadPacket::Malformed)?;
    if id(&packet.cluster_id).ok_or(BadPacket::Malformed)? != cluster {
        return Err(BadPacket::Foreign);
    }
    read(packet, pools).ok_or(BadPacket::Malformed)
}

fn read(packet: wire::Packet, pools: &Pools) -> Option<Packet> {
    let kind = match packet.kind {
        None => Kind::News,
        Some(wire::packet::Kind::Ping(ping)) => {
            Kind::Ping { to: id(&ping.to)?, sequence: ping.sequence }
        }
        Some(wire::packet::Kind::Ack(sequence)) => Kind::Ack { sequence },
        Some(wire::packet::Kind::PingRequest(request)) => Kind::PingRequest {
            target: id(&request.target)?,
            address: address(&request.address)?,
            sequence: request.sequence,
        },
    };
    let updates = packet.updates.into_iter().map(|update| update_from_wire(update, pools));
    Some(Packet {
        from: id(&packet.from)?,
        incarnation: Incarnation { boot: packet.boot, round: packet.round },
        kind,
        updates: updates.collect::<Option<_>>()?,
    })
}

/// Encodes an update.
pub(crate) fn update_to_wire(update: &Update, pools: &Pools) -> wire::Update {
    let claim = match update.claim {
        Claim::Alive => wire::Claim::Alive,
        Claim::Suspect => wire::Claim::Suspect,
        Claim::Dead => wire::Claim::Dead,
        Claim::Left => wire::Claim::Left,
    };
    wire::Update {
        node: bytes(update.node),
        boot: update.incarnation.boot,
        round: update.incarnation.round,
        claim: claim.into(),
        by: bytes(update.by),
        member: update.member.as_deref().map(|member| member_to_wire(member, pools)),
    }
}

/// Decodes an update, and records the pool of its node. Returns `None` if it is malformed.
pub(crate) fn update_from_wire(update: wire::Update, pools: &Pools) -> Option<Arc<Update>> {
    let claim = match update.claim() {
        wire::Claim::Unspecified => return None,
        wire::Claim::Alive => Claim::Alive,
        wire::Claim::Suspect => Claim::Suspect,
        wire::Claim::Dead => Claim::Dead,
        wire::Claim::Left => Claim::Left,
    };
    let node = id(&update.node)?;
    if let Some(member) = update.member.as_ref().filter(|member| !member.pool.is_empty()) {
        pools.learn(node, update.boot, member.pool.parse().ok()?);
    }
    let member = match update.member {
        Some(member) => Some(Arc::new(member_from_wire(&member, node, update.boot)?)),
        None => None,
    };
    let incarnation = Incarnation { boot: update.boot, round: update.round };
    Some(Arc::new(Update { node, incarnation, claim, by: id(&update.by)?, member }))
}

fn member_to_wire(member: &Member, pools: &Pools) -> wire::Member {
    let pool = pools.of(member.uuid, member.incarnation);
    let role = |role: &Role| match role {
        Role::Master => wire::Role::Master.into(),
        Role::Worker => wire::Role::Worker.into(),
    };
    wire::Member {
        name: member.id.as_str().to_owned(),
        address: member.address.to_string(),
        slots: member.slots as u32,
        roles: member.roles.iter().map(role).collect(),
        zone: member.zone.to_string(),
        weight: (member.weight != 1).then_some(member.weight.into()),
        version: member.version.to_string(),
        leading_term: member.leading_term,
        pool: if pool.is_default() { String::new() } else { pool.to_string() },
    }
}

fn member_from_wire(member: &wire::Member, uuid: Uuid, incarnation: u64) -> Option<Member> {
    let mut roles = member
        .roles()
        .map(|role| match role {
            wire::Role::Unspecified => None,
            wire::Role::Master => Some(Role::Master),
            wire::Role::Worker => Some(Role::Worker),
        })
        .collect::<Option<Vec<_>>>()?;
    roles.sort_unstable();
    roles.dedup();
    let text = |text: &str| (text.len() <= TEXT_MAX).then(|| Arc::<str>::from(text));
    let name = text(&member.name).filter(|name| !name.is_empty())?;
    Some(Member {
        id: NodeId::new(&name),
        uuid,
        incarnation,
        address: address(&member.address)?,
        slots: member.slots as usize,
        roles,
        zone: text(&member.zone)?,
        weight: member.weight.unwrap_or(1).try_into().ok()?,
        version: text(&member.version)?,
        leading_term: member.leading_term,
    })
}

fn address(text: &str) -> Option<Arc<str>> {
    (text.len() <= ADDRESS_MAX && text.contains(':')).then(|| text.into())
}

/// Encodes a UUID.
pub(crate) fn bytes(id: Uuid) -> Bytes {
    Bytes::copy_from_slice(id.as_bytes())
}

/// Decodes a UUID. Returns `None` if it is malformed.
pub(crate) fn id(bytes: &Bytes) -> Option<Uuid> {
    Uuid::from_slice(bytes).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const CLUSTER: Uuid = Uuid::from_u128(7);

    fn encode(cluster: Uuid, packet: &Packet) -> Vec<u8> {
        super::encode(cluster, packet, &Pools::default())
    }

    fn decode(cluster: Uuid, datagram: &[u8]) -> Result<Packet, BadPacket> {
        super::decode(cluster, datagram, &Pools::default())
    }

    #[test]
    fn pools_travel_with_descriptions_and_never_overfill_a_packet() {
        let pool: rainstorm_base::pool::Pool = "p".repeat(32).parse().unwrap();
        let incarnation = Incarnation { boot: 3, round: 0 };
        let sender = Pools::default();
        let update = |number| {
            let node = Uuid::from_u128(number);
            sender.learn(node, 3, pool.clone());
            let member = Some(Arc::new(member(node, 3, "worker")));
            Arc::new(Update { node, incarnation, claim: Claim::Alive, by: node, member })
        };
        let updates = (1..=12).map(update).collect();
        let packet = Packet { from: CLUSTER, incarnation, kind: Kind::News, updates };
        let datagram = super::encode(CLUSTER, &packet, &sender);
        assert!(datagram.len() <= PACKET_BYTES_MAX - SEAL_BYTES);
        let receiver = Pools::default();
        let received = super::decode(CLUSTER, &datagram, &receiver).unwrap().updates;
        assert!(received.len() >= 8 && packet.updates.starts_with(&received));
        assert_eq!(receiver.of(Uuid::from_u128(1), 3), pool);
        assert!(receiver.of(Uuid::from_u128(1), 4).is_default(), "a restart may change it");
    }

    fn member(uuid: Uuid, boot: u64, name: &str) -> Member {
        Member {
            id: NodeId::new(name),
            uuid,
            incarnation: boot,
            address: "127.0.0.1:4600".into(),
            slots: 3,
            roles: vec![Role::Master, Role::Worker],
            zone: "a".into(),
            weight: 200,
            version: "0.1.0".into(),
            leading_term: u64::MAX,
        }
    }

    fn any_packet() -> impl Strategy<Value = Packet> {
        let uuid = any::<u128>().prop_map(Uuid::from_u128);
        let incarnation =
            (any::<u64>(), any::<u32>()).prop_map(|(boot, round)| Incarnation { boot, round });
        let claim =
            prop::sample::select(vec![Claim::Alive, Claim::Suspect, Claim::Dead, Claim::Left]);
        let update = (uuid.clone(), incarnation.clone(), claim, uuid.clone(), "[a-z]{0,9}")
            .prop_map(|(node, incarnation, claim, by, name)| {
                let told = member(node, incarnation.boot, &name);
                let member = (!name.is_empty()).then(|| Arc::new(told));
                Arc::new(Update { node, incarnation, claim, by, member })
            });
        let kind = prop_oneof![
            (uuid.clone(), any::<u32>()).prop_map(|(to, sequence)| Kind::Ping { to, sequence }),
            any::<u32>().prop_map(|sequence| Kind::Ack { sequence }),
            (uuid.clone(), any::<u32>()).prop_map(|(target, sequence)| {
                Kind::PingRequest { target, address: "host:1".into(), sequence }
            }),
            Just(Kind::News),
        ];
        (uuid, incarnation, kind, prop::collection::vec(update, 0..9)).prop_map(
            |(from, incarnation, kind, updates)| Packet { from, incarnation, kind, updates },
        )
    }

    proptest! {
        #[test]
        fn packets_round_trip(packet in any_packet()) {
            let datagram = encode(CLUSTER, &packet);
            prop_assert_eq!(decode(CLUSTER, &datagram), Ok(packet));
            prop_assert_eq!(decode(Uuid::nil(), &datagram), Err(BadPacket::Foreign));
        }

        #[test]
        fn damaged_packets_do_no_harm(
            packet in any_packet(),
            place in any::<prop::sample::Index>(),
            byte in any::<u8>(),
            length in any::<prop::sample::Index>(),
        ) {
            let mut datagram = encode(CLUSTER, &packet);
            let place = place.index(datagram.len());
            datagram[place] = byte;
            let _ = decode(CLUSTER, &datagram);
            let _ = decode(CLUSTER, &datagram[..length.index(datagram.len())]);
        }

        #[test]
        fn garbage_is_not_a_packet(garbage in prop::collection::vec(any::<u8>(), 0..200)) {
            prop_assert!(decode(CLUSTER, &garbage).is_err());
        }
    }
}
