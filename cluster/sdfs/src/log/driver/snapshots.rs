//! Log compaction, and installing a snapshot from the leader.

use rainstorm_raft::PersistentState;
use uuid::Uuid;

use super::Driver;
use crate::log::image::Image;
use crate::log::replica::Input;

/// The bytes of entries kept in memory for lagging followers. Beyond that they get a snapshot.
const KEPT_BYTES: usize = 32 << 20;

impl Driver {
    /// Returns this node's complete state, for a snapshot.
    pub(super) fn image(&self) -> Option<Image> {
        let base = self.raft.position(self.applied)?;
        let saved = PersistentState {
            hard_state: self.raft.hard_state(),
            base,
            group: self.raft.group_at(base.index).clone(),
            entries: self.raft.entries_after(base.index),
        };
        Some(Image { state: self.table.copy(), saved })
    }

    /// Fetches a snapshot from the leader in the background.
    pub(super) fn fetch(&mut self, leader: Uuid) {
        if std::mem::replace(&mut self.is_fetching, true) {
            return;
        }
        let (fetched, answers) = (self.peers.fetch(leader), self.answers.clone());
        rainstorm_base::spawn_on(&self.runtime, async move {
            let image = fetched.await.map(Box::new);
            if let Some(answers) = answers.upgrade() {
                // This fails only if the thread has ended.
                let _ = answers.send(Input::Fetched(image)).await;
            }
        });
    }

    /// Installs a snapshot from another node.
    pub(super) fn restore(&mut self, image: Image) {
        let Image { state, saved } = image;
        if saved.base.index <= self.applied || self.failed.get().is_some() {
            return;
        }
        self.raft.restore(saved.base, saved.group);
        self.applied = saved.base.index;
        self.table.replace(state);
        let written = self.image().map(|image| self.journal.replace(image));
        if let Some(Err(error)) = written {
            self.fail(&error);
        }
    }

    /// Compacts the log in memory and on disk.
    pub(super) fn compact(&mut self) {
        self.journal.poll_snapshot();
        let kept_bytes = if self.raft.is_alone() { 0 } else { KEPT_BYTES };
        self.raft.compact(kept_bytes);
        if self.failed.get().is_none()
            && (self.journal.is_long()
                || self.journal.should_reclaim_space(|| self.table.snapshot_bytes()))
            && let Some(image) = self.image()
            && let Err(error) = self.journal.compact(image)
        {
            self.fail(&error.into_error());
        }
    }
}
