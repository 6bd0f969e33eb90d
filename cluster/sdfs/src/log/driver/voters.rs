//! Raft configuration changes.

use std::collections::BTreeSet;

use rainstorm_raft::{ChangeError, Group, Index};
use uuid::Uuid;

use super::Driver;
use crate::error::{FsError, FsErrorKind, Result};

/// The maximum number of entries that a learner may lag behind to be promoted.
const LAG_MAX: Index = 1000;

impl Driver {
    /// Takes one step towards making the present, caught-up masters the voters.
    pub(super) fn reconcile_voters(&mut self, present: &BTreeSet<Uuid>) {
        if let Some(group) =
            self.raft.group().next(self.own, present, |node| self.has_caught_up(node))
        {
            // If another change is in progress, a later call retries.
            let _ = self.change_group(group);
        }
    }

    /// Promotes a learner to a voter.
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
        let text = "1, 3 or 5 masters vote, and all voters are alive: it stays a learner until \
                    a voter fails or, with fewer than 5 voters, another master joins";
        let group = group.with_voter(node, &present);
        self.change_group(group.ok_or_else(|| FsError::Invalid(text.to_owned()))?)
    }

    /// Removes a voter or a learner.
    pub(super) fn remove(&mut self, node: Uuid) -> Result<()> {
        if !self.raft.group().has(node) {
            return Err(FsError::Invalid(format!("{node} is not a master")));
        }
        self.change_group(self.raft.group().without(node))
    }

    /// Returns whether a node has acknowledged entries of this leader and lags only a little.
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
        tracing::info!(voters, learners, "changed the voters and learners");
        Ok(())
    }
}

fn later(reason: &str) -> FsError {
    FsError::Remote { kind: FsErrorKind::Retry, reason: reason.to_owned() }
}
