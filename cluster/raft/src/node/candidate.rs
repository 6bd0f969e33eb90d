//! The candidate role: pre-vote and leader election.

use std::collections::BTreeSet;

use rainstorm_base::time::Instant;
use uuid::Uuid;

use super::{HardState, Raft, Role};
use crate::message::{Group, Kind, Position};

/// An election that this node is running.
#[derive(Debug, Clone)]
pub(crate) struct Election {
    /// Whether this is a pre-vote, which does not increment the term. A node that was partitioned
    /// therefore cannot disrupt the cluster when it returns.
    pre_vote: bool,
    by: BTreeSet<Uuid>,
}

impl Raft {
    /// Starts a pre-vote or an election, if this node is eligible.
    pub(crate) fn campaign(&mut self, now: Instant, pre_vote: bool) {
        self.reset_election_timer(now);
        self.leader = None;
        if !self.is_eligible() {
            self.role = Role::Follower;
            return;
        }
        if !pre_vote {
            self.set_hard_state(HardState { term: self.hard_state.term + 1, vote: Some(self.own) });
        }
        self.role = Role::Candidate(Election { pre_vote, by: BTreeSet::new() });
        let last = self.log.last();
        let voters: Vec<_> = self.group().voters.iter().copied().collect();
        let own = self.own;
        for voter in voters.into_iter().filter(|voter| *voter != own) {
            self.send_after_persist(voter, Kind::RequestVote { pre_vote, last });
        }
        self.handle_vote(now, self.own, pre_vote, true);
    }

    pub(crate) fn handle_request_vote(
        &mut self,
        now: Instant,
        from: Uuid,
        is_stale: bool,
        pre_vote: bool,
        last: Position,
    ) {
        let is_free = if pre_vote {
            !self.has_live_leader(now)
        } else {
            self.hard_state.vote.is_none_or(|vote| vote == from)
        };
        let granted = !is_stale && is_free && last >= self.log.last();
        if granted && !pre_vote {
            self.set_hard_state(HardState { vote: Some(from), ..self.hard_state });
            self.reset_election_timer(now);
        }
        self.send_after_persist(from, Kind::RequestVoteResponse { pre_vote, granted });
    }

    pub(crate) fn handle_vote(&mut self, now: Instant, from: Uuid, pre_vote: bool, granted: bool) {
        let Role::Candidate(election) = &mut self.role else { return };
        if election.pre_vote != pre_vote || !granted {
            return;
        }
        election.by.insert(from);
        let by = &election.by;
        if self.log.group().0.quorum_value(|voter| u64::from(by.contains(&voter))) == 0 {
            return;
        }
        if pre_vote {
            self.campaign(now, false);
        } else {
            self.become_leader(now);
        }
    }

    /// Returns whether this node is a voter, or was one before an uncommitted configuration change.
    /// In that case it may be the only node with the complete log.
    fn is_eligible(&self) -> bool {
        let (group, since) = self.log.group();
        let before = self.log.group_at(since.saturating_sub(1));
        let votes = |group: &Group| group.voters.contains(&self.own);
        votes(group) || (since > self.commit_index && votes(before))
    }

    fn has_live_leader(&self, now: Instant) -> bool {
        let hears =
            self.leader.is_some() && now.since(self.last_contact) < self.config.election_timeout;
        hears || self.is_leader()
    }
}
