//! What hosts of a ring tell each other.

use std::sync::Arc;

use uuid::Uuid;

use crate::ring::keys::Key;

/// A node with its points on the ring: whoever knows it knows all of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Host {
    /// The name of its data directory. Its points follow from it.
    pub(crate) uuid: Uuid,
    /// Where it listens.
    pub(crate) address: Arc<str>,
    /// How many points it has; see [`points_by`](super::super::placement::points_by).
    pub(crate) points: u16,
}

/// What one host tells another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Message {
    /// Asks who is near a key.
    Find {
        /// Comes back with the answer.
        search: u64,
        /// The key.
        key: Key,
    },
    /// Answers with [`Chord::near`](super::Chord::near).
    Near {
        /// That of the question.
        search: u64,
        /// Who is near.
        hosts: Vec<Host>,
    },
    /// The sender is on the ring. Asks who its neighbours are.
    Stabilize,
    /// Answers.
    Neighbours {
        /// Who is next to the sender's and the receiver's points where they are neighbours themselves.
        neighbours: Vec<Host>,
    },
    /// The sender leaves the ring.
    Leave {
        /// Who is next to the receiver in its place.
        neighbours: Vec<Host>,
    },
}
