//! Who leads.

use std::collections::BTreeSet;

use rainstorm_base::time::Instant;
use uuid::Uuid;

use super::{Ballot, Raft, Role};
use crate::message::{Group, Kind, Position};

/// An election that this node wants to win.
#[derive(Debug, Clone)]
pub(crate) struct Votes {
    /// Whether it is only to be found out whether others would vote for it: a node that was cut off does no
    /// harm when it is back.
    preliminary: bool,
    by: BTreeSet<Uuid>,
}

impl Raft {
    /// Asks the voters for theirs, if this node is one.
    pub(crate) fn ask_for_votes(&mut self, now: Instant, preliminary: bool) {
        self.wait_for_leader(now);
        self.leader = None;
        if !self.may_lead() {
            self.role = Role::Following;
            return;
        }
        if !preliminary {
            self.set_ballot(Ballot { term: self.ballot.term + 1, vote: Some(self.own) });
        }
        self.role = Role::Asking(Votes { preliminary, by: BTreeSet::new() });
        let last = self.log.last();
        let voters: Vec<_> = self.group().voters.iter().copied().collect();
        let own = self.own;
        for voter in voters.into_iter().filter(|voter| *voter != own) {
            self.promise(voter, Kind::Ask { preliminary, last });
        }
        self.voted(now, self.own, preliminary, true);
    }

    pub(crate) fn asked_for_vote(
        &mut self,
        now: Instant,
        from: Uuid,
        is_old: bool,
        preliminary: bool,
        last: Position,
    ) {
        let is_free = if preliminary {
            !self.hears_leader(now)
        } else {
            self.ballot.vote.is_none_or(|vote| vote == from)
        };
        let granted = !is_old && is_free && last >= self.log.last();
        if granted && !preliminary {
            self.set_ballot(Ballot { vote: Some(from), ..self.ballot });
            self.wait_for_leader(now);
        }
        self.promise(from, Kind::Vote { preliminary, granted });
    }

    pub(crate) fn voted(&mut self, now: Instant, from: Uuid, preliminary: bool, granted: bool) {
        let Role::Asking(votes) = &mut self.role else { return };
        if votes.preliminary != preliminary || !granted {
            return;
        }
        votes.by.insert(from);
        let by = &votes.by;
        if self.log.group().0.reached(|voter| u64::from(by.contains(&voter))) == 0 {
            return;
        }
        if preliminary {
            self.ask_for_votes(now, false);
        } else {
            self.lead(now);
        }
    }

    /// Tells whether the node is a voter, or was before the last change, which may not be decided: it may be the
    /// only one that has the whole log then.
    fn may_lead(&self) -> bool {
        let (group, since) = self.log.group();
        let before = self.log.group_at(since.saturating_sub(1));
        let votes = |group: &Group| group.voters.contains(&self.own);
        votes(group) || (since > self.decided && votes(before))
    }

    fn hears_leader(&self, now: Instant) -> bool {
        let hears = self.leader.is_some() && now.since(self.heard) < self.config.patience;
        hears || self.leads()
    }
}
