//! Copies spans from the leader's schedule to that of a replica, which issues no timestamps itself.

use rainstorm_core::connector::timeline::Timestamp;

use super::{RelationId, Schedule, Span};

impl Schedule {
    pub(crate) fn last_span(&self, id: RelationId) -> Option<Span> {
        self.relations.get(&id)?.spans.last()
    }

    /// Gives a relation its last span on the leader. Its earlier spans stay if they begin at `exact_from` or later.
    pub(crate) fn replicate(&mut self, id: RelationId, exact_from: Timestamp, last: Option<Span>) {
        let after_known = Timestamp(self.now().0 + 1);
        let Some(relation) = self.relations.get_mut(&id) else { return };
        // An open span has ended at some time since the last update.
        relation.spans.close_before(after_known);
        relation.spans.retain_from(exact_from..last.map_or(Timestamp::MAX, |span| span.from));
        if let Some(last) = last {
            relation.spans.push(last);
        }
    }

    /// Notes that all relations have been replicated up to a timestamp.
    pub(crate) fn advance_to(&mut self, now: Timestamp) {
        self.issued = self.issued.max(now);
    }
}
