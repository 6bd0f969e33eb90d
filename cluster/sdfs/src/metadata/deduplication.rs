//! Deduplication of requests. A retry after a lost reply gets the original outcome and is not
//! applied again.

use std::collections::VecDeque;

use ahash::HashMap;
use rainstorm_raft::Index;
use uuid::Uuid;

use super::command::RequestId;
use crate::error::{FsError, Result};

pub(crate) use rainstorm_proto::files::Outcome;

/// How long a request is remembered, in log time.
const KEPT_MS: i64 = 10 * 60 * 1000;
/// The maximum number of requests that are remembered.
const KEPT: usize = 1 << 17;

/// A request that has been applied, with its outcome.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CompletedRequest {
    pub(crate) id: Uuid,
    pub(crate) index: Index,
    /// The log time at which it was applied.
    pub(crate) at_ms: i64,
    pub(crate) outcome: Outcome,
}

/// The recently applied requests.
#[derive(Debug, Clone, Default)]
pub(crate) struct RecentRequests {
    in_order: VecDeque<CompletedRequest>,
    outcomes: HashMap<Uuid, Outcome>,
    /// The index of the last request that was evicted.
    pub(crate) forgotten: Index,
}

impl RecentRequests {
    /// Returns the outcome of a request, or `None` if it is new.
    ///
    /// # Errors
    /// `Expired` if it may have been applied and evicted.
    pub(crate) fn outcome(&self, id: RequestId) -> Result<Option<Outcome>> {
        match (self.outcomes.get(&id.uuid), id.issued_after) {
            (None, Some(index)) if index < self.forgotten => Err(FsError::Expired { index }),
            (outcome, _) => Ok(outcome.copied()),
        }
    }

    /// Records a request, in log order, and evicts old ones.
    pub(crate) fn note(&mut self, answered: CompletedRequest) {
        while let Some(oldest) = self.in_order.front()
            && (self.in_order.len() >= KEPT || answered.at_ms - oldest.at_ms > KEPT_MS)
        {
            self.forgotten = oldest.index;
            self.outcomes.remove(&oldest.id);
            self.in_order.pop_front();
        }
        self.outcomes.insert(answered.id, answered.outcome);
        self.in_order.push_back(answered);
    }

    /// Returns all, in order.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = CompletedRequest> {
        self.in_order.iter().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_expire_after_a_while_and_when_there_are_too_many() {
        let id = |index: u64| RequestId {
            uuid: Uuid::from_u128(index.into()),
            issued_after: Some(index - 1),
        };
        let done = |index, at_ms| CompletedRequest {
            id: id(index).uuid,
            index,
            at_ms,
            outcome: Outcome::Done,
        };
        let known = |recent: &RecentRequests| {
            [1, 2, 3, 4].map(|index| match recent.outcome(id(index)) {
                Ok(Some(_)) => "known",
                Ok(None) => "new",
                Err(_) => "expired",
            })
        };
        let mut recent = RecentRequests::default();
        recent.note(done(1, 0));
        recent.note(done(2, KEPT_MS));
        assert_eq!(known(&recent), ["known", "known", "new", "new"]);
        recent.note(done(3, KEPT_MS + 1));
        assert_eq!(known(&recent), ["expired", "known", "known", "new"]);
        (4..).take(KEPT).for_each(|index| recent.note(done(index, KEPT_MS + 2)));
        assert_eq!(known(&recent), ["expired", "expired", "expired", "known"]);
    }
}
