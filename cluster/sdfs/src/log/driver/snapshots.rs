//! Snapshots: those that a node writes, and those that it takes from the leader.

use rainstorm_raft::Saved;
use uuid::Uuid;

use super::Keeper;
use crate::log::image::Known;
use crate::log::replica::Asked;

/// Entries in memory for nodes that lag behind, in bytes. Who lags further gets a snapshot.
const KEPT_BYTES: usize = 32 << 20;

impl Keeper {
    /// Returns all that this node knows, for a snapshot.
    pub(super) fn know(&self) -> Option<Known> {
        let base = self.raft.position(self.applied)?;
        let saved = Saved {
            ballot: self.raft.ballot(),
            base,
            group: self.raft.group_at(base.index).clone(),
            entries: self.raft.behind(base.index),
        };
        Some(Known { state: self.table.copy(), saved })
    }

    /// Asks the leader for what its log no longer has.
    pub(super) fn fetch(&mut self, leader: Uuid) {
        if std::mem::replace(&mut self.is_fetching, true) {
            return;
        }
        let (fetched, answers) = (self.peers.fetch(leader), self.answers.clone());
        self.runtime.spawn(async move {
            let known = fetched.await.map(Box::new);
            if let Some(answers) = answers.upgrade() {
                // The thread has ended, then.
                let _ = answers.send(Asked::Fetched(known)).await;
            }
        });
    }

    /// Takes what another node knows in the place of all up to there.
    pub(super) fn restore(&mut self, known: Known) {
        let Known { state, saved } = known;
        if saved.base.index <= self.applied || self.failed.get().is_some() {
            return;
        }
        self.raft.restore(saved.base, saved.group);
        self.applied = saved.base.index;
        self.table.replace(state);
        let written = self.know().map(|known| self.journal.replace(known));
        if let Some(Err(error)) = written {
            self.give_up(&error);
        }
    }

    /// Keeps less of the log, in memory and on the disk.
    pub(super) fn shorten(&mut self) {
        self.journal.tidy();
        let kept_bytes = if self.raft.is_alone() { 0 } else { KEPT_BYTES };
        self.raft.forget_all_but(kept_bytes);
        if self.failed.get().is_none()
            && (self.journal.is_long() || self.journal.wastes_room(|| self.table.snapshot_bytes()))
            && let Some(known) = self.know()
            && let Err(error) = self.journal.shorten(known)
        {
            self.give_up(&error.into_error());
        }
    }
}
