//! Chord's messages.

use std::sync::Arc;

use uuid::Uuid;

use crate::ring::keys::Key;

/// A node on the Chord ring. Its UUID and point count determine all its points (virtual nodes).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Host {
    /// The node id.
    pub(crate) uuid: Uuid,
    /// Where it listens.
    pub(crate) address: Arc<str>,
    /// How many points it has; see [`points_by`](super::super::placement::points_by).
    pub(crate) points: u16,
}

/// A message between two hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Message {
    /// Asks for the hosts closest to a key.
    Find {
        /// The search number, which the reply repeats.
        search: u64,
        /// The key.
        key: Key,
    },
    /// Answers with [`Chord::near`](super::Chord::near).
    Near {
        /// The search number of the request.
        search: u64,
        /// The hosts closest to the key.
        hosts: Vec<Host>,
    },
    /// Chord's `stabilize` and `notify` in one: announces the sender and asks for its neighbours.
    Stabilize,
    /// The reply to `Stabilize`.
    Neighbours {
        /// The neighbours of the points at which sender and receiver are adjacent.
        neighbours: Vec<Host>,
    },
    /// The sender leaves the ring.
    Leave {
        /// The receiver's neighbours after the sender has left.
        neighbours: Vec<Host>,
    },
}
