//! Changes of who votes.

use std::collections::BTreeSet;

use rainstorm_raft::{ChangeError, Group, Index};
use uuid::Uuid;

use super::Driver;
use crate::error::{FsError, FsErrorKind, Result};

/// How many entries a node may lack that is to vote.
const LAG_MAX: Index = 1000;

impl Driver {
    /// Lets those decide that are there and have the log.
    pub(super) fn reconcile_voters(&mut self, present: &BTreeSet<Uuid>) {
        if let Some(group) =
            self.raft.group().next(self.own, present, |node| self.has_caught_up(node))
        {
            // Where another change is under way this one comes later.
            let _ = self.change_group(group);
        }
    }

    /// Has a learner vote.
    pub(super) fn add(&mut self, node: Uuid, mut present: BTreeSet<Uuid>) -> Result<()> {
        let group = self.raft.group();
        if !self.raft.is_leader() {
            return Err(FsError::NotLeading);
        } else if group.voters.contains(&node) {
            return Ok(());
        } else if !self.has_caught_up(node) {
            return Err(later("it has not caught up with the log yet"));
        }
        present.retain(|node| group.has(*node));
        let text = "1, 3 or 5 masters vote, and all that do are there: it stays a learner until one is gone \
                    or, of fewer than 5, another one joins";
        let group = group.with_voter(node, &present);
        self.change_group(group.ok_or_else(|| FsError::Invalid(text.to_owned()))?)
    }

    /// Takes a voter or a learner out.
    pub(super) fn remove(&mut self, node: Uuid) -> Result<()> {
        if !self.raft.group().has(node) {
            return Err(FsError::Invalid(format!("{node} is none of the masters")));
        }
        self.change_group(self.raft.group().without(node))
    }

    /// Tells whether a node has taken entries of this leader, and lacks few.
    fn has_caught_up(&self, node: Uuid) -> bool {
        let least = self.raft.last().index.saturating_sub(LAG_MAX);
        self.raft.match_indexes().iter().any(|(it, index)| *it == node && *index > least)
    }

    fn change_group(&mut self, group: Group) -> Result<()> {
        let (voters, learners) = (group.voters.len(), group.learners.len());
        self.raft.change_group(self.clock.instant(), group).map_err(|error| match error {
            ChangeError::NotLeader => FsError::NotLeading,
            ChangeError::Busy => later(&error.to_string()),
            ChangeError::TooManyVoters => FsError::Invalid(error.to_string()),
        })?;
        tracing::info!(voters, learners, "other masters decide from now on");
        Ok(())
    }
}

fn later(reason: &str) -> FsError {
    FsError::Remote { kind: FsErrorKind::Retry, reason: reason.to_owned() }
}
