//! Authenticated encryption of gossip packets, with replay protection.
//!
//! The header has the sender, its boot counter, a random process number and a packet number. The
//! process number distinguishes two processes with the same boot, which a copied data directory can
//! cause. The payload is sealed with ChaCha20-Poly1305 (RFC 8439). The key is derived from the
//! sender and boot, and the nonce is the two numbers.

use std::collections::BTreeMap;

use rainstorm_net::key::ClusterKey;
use ring::aead::{Aad, Nonce};
use uuid::Uuid;

/// The first byte of an encrypted packet. No plaintext packet starts with it.
const SEALED: u8 = 1;
/// The header size: marker, sender, boot, process number and packet number.
const HEAD_BYTES: usize = 1 + 16 + 8 + 4 + 8;
/// The replay window: how far behind the newest packet a packet is still accepted.
const REORDER_MAX: u64 = 63;

/// Encrypts the packets of one process.
#[derive(Debug)]
pub(crate) struct Sealer {
    key: ClusterKey,
    sender: Uuid,
    boot: u64,
    process: u32,
    number: u64,
}

impl Sealer {
    pub(crate) fn new(key: ClusterKey, sender: Uuid, boot: u64, process: u32) -> Self {
        Self { key, sender, boot, process, number: 0 }
    }

    /// Seals a packet.
    pub(crate) fn seal(&mut self, packet: &[u8]) -> Vec<u8> {
        self.number += 1;
        let mut sealed = vec![SEALED];
        sealed.extend(self.sender.as_bytes());
        sealed.extend(self.boot.to_be_bytes());
        sealed.extend(self.process.to_be_bytes());
        sealed.extend(self.number.to_be_bytes());
        let head = Aad::from(sealed.clone());
        let nonce = nonce_of(&sealed);
        sealed.extend(packet);
        let key = self.key.gossip_key(&sealed[1..25]);
        let tag = key.seal_in_place_separate_tag(nonce, head, &mut sealed[HEAD_BYTES..]);
        sealed.extend(tag.expect("a packet is short").as_ref());
        sealed
    }
}

fn nonce_of(head: &[u8]) -> Nonce {
    Nonce::try_assume_unique_for_key(&head[25..HEAD_BYTES]).expect("12 bytes")
}

/// Decrypts the packets of other nodes.
#[derive(Debug)]
pub(crate) struct Opener {
    key: ClusterKey,
    windows: BTreeMap<Uuid, ReplayWindow>,
}

/// The packet numbers received from one sender.
#[derive(Debug, Default)]
struct ReplayWindow {
    boot: u64,
    last: u64,
    /// A bitmap of the packets before `last`, nearest first.
    before: u64,
}

impl Opener {
    pub(crate) fn new(key: ClusterKey) -> Self {
        Self { key, windows: BTreeMap::new() }
    }

    /// Returns the sender and plaintext of a packet, or `None` if it fails authentication or is a
    /// replay.
    pub(crate) fn open(&mut self, datagram: &[u8]) -> Option<(Uuid, Vec<u8>)> {
        let (head, sealed) = datagram.split_at_checked(HEAD_BYTES)?;
        if head[0] != SEALED {
            return None;
        }
        let key = self.key.gossip_key(&head[1..25]);
        let mut packet = sealed.to_vec();
        let length = key.open_in_place(nonce_of(head), Aad::from(head), &mut packet).ok()?.len();
        packet.truncate(length);
        let sender = Uuid::from_slice(&head[1..17]).ok()?;
        let boot = u64::from_be_bytes(head[17..25].try_into().ok()?);
        let number = u64::from_be_bytes(head[29..].try_into().ok()?);
        self.windows.entry(sender).or_default().is_new(boot, number).then_some((sender, packet))
    }
}

impl ReplayWindow {
    /// Records a packet, and returns whether its number is new.
    fn is_new(&mut self, boot: u64, number: u64) -> bool {
        if boot > self.boot {
            *self = Self { boot, last: number, before: 0 };
            return true;
        }
        if boot < self.boot || number == self.last {
            return false;
        }
        if number > self.last {
            let ahead = number - self.last;
            self.before = self.before.checked_shl(ahead as u32).unwrap_or(0);
            if ahead <= REORDER_MAX {
                self.before |= 1 << (ahead - 1);
            }
            self.last = number;
            return true;
        }
        let place = self.last - number - 1;
        let is_new = place < REORDER_MAX && self.before & (1 << place) == 0;
        if is_new {
            self.before |= 1 << place;
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key(directory: &tempfile::TempDir, name: &str) -> ClusterKey {
        let path = directory.path().join(name);
        std::fs::write(&path, ClusterKey::generate().expect("a key")).expect("is written");
        ClusterKey::read(&path).expect("a key")
    }

    #[test]
    fn packets_are_read_once_with_the_key_and_as_they_were_sent() {
        let directory = tempfile::tempdir().expect("a directory");
        let (own, other) = (key(&directory, "own"), key(&directory, "other"));
        let sender = Uuid::from_u128(5);
        let mut sealer = Sealer::new(own.clone(), sender, 1, 7);
        let (mut opener, mut stranger) = (Opener::new(own.clone()), Opener::new(other));
        let packets: Vec<_> = (0..100_u8).map(|number| sealer.seal(&[number; 9])).collect();
        assert_eq!(stranger.open(&packets[0]), None, "another key");
        assert_eq!(opener.open(&packets[1]), Some((sender, vec![1; 9])));
        assert_eq!(opener.open(&packets[0]), Some((sender, vec![0; 9])), "a late one");
        assert_eq!(opener.open(&packets[0]), None, "once more");
        assert_eq!(opener.open(&packets[1]), None, "once more");
        assert!(opener.open(&packets[99]).is_some());
        assert_eq!(opener.open(&packets[2]), None, "too late to tell");
        assert!(opener.open(&packets[98]).is_some());
        let mut restarted = Sealer::new(own, sender, 2, 8);
        assert!(opener.open(&restarted.seal(b"again")).is_some());
        assert_eq!(opener.open(&sealer.seal(b"old")), None, "of the start before");
    }

    proptest! {
        #[test]
        fn changed_packets_are_not_read(place in any::<prop::sample::Index>(), bit in 0_u32..8) {
            let directory = tempfile::tempdir().expect("a directory");
            let key = key(&directory, "own");
            let mut packet = Sealer::new(key.clone(), Uuid::from_u128(5), 1, 7).seal(b"something");
            let place = place.index(packet.len());
            packet[place] ^= 1 << bit;
            prop_assert_eq!(Opener::new(key).open(&packet), None);
        }
    }
}
