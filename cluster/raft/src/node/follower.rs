//! The follower role: accepting entries from the leader.

use rainstorm_base::time::Instant;
use uuid::Uuid;

use super::{Raft, Role};
use crate::message::{Entry, Index, Position};

impl Raft {
    /// Accepts `leader` as the leader of the current term.
    pub(crate) fn become_follower(&mut self, now: Instant, leader: Uuid) {
        self.role = Role::Follower;
        self.leader = Some(leader);
        self.last_contact = now;
        self.reset_election_timer(now);
    }

    /// Appends entries that follow the position `before`.
    ///
    /// Returns the match index. If the log has no entry at `before`, returns as an error the index
    /// after which the leader should retry.
    pub(crate) fn append_entries(
        &mut self,
        before: Position,
        entries: Vec<Entry>,
    ) -> Result<Index, Index> {
        let (base, last) = (self.log.base().index, self.log.last().index);
        if before.index > last {
            return Err(last);
        }
        if before.index >= base && self.log.term_at(before.index) != Some(before.term) {
            // Committed entries are the same on all nodes.
            return Err(self.log.before_term_of(before.index).max(self.commit_index));
        }
        let matched = before.index + entries.len() as u64;
        for entry in entries.into_iter().filter(|entry| entry.at.index > base) {
            let index = entry.at.index;
            match self.log.term_at(index) {
                Some(term) if term == entry.at.term => continue,
                Some(_) if index <= self.commit_index => {
                    self.ready.contradicted = true;
                    return Err(base);
                }
                Some(_) => {
                    self.log.truncate_from(index);
                    self.written_index = self.written_index.min(index - 1);
                    self.persisted_index = self.persisted_index.min(index - 1);
                }
                None => {}
            }
            self.log.push(entry);
        }
        Ok(matched)
    }
}
