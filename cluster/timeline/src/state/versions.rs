//! How far back the history of a relation reaches, through the relations that it has replaced.

use rainstorm_core::connector::timeline::Timestamp;

use super::State;
use super::relation::{HistorySize, Relation};

/// The most predecessors that one history keeps.
const PREDECESSORS_MAX: usize = 16;

/// A relation or one of its predecessors. It has the rows from `earliest` until the next version's switch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Version<'a> {
    pub(crate) relation: &'a Relation,
    /// The earliest timestamp whose later changes are all in the history.
    pub(crate) earliest: Timestamp,
}

impl State {
    /// Returns a relation, followed by the predecessors that its history reaches at a time, newest first.
    /// The result does not depend on what else happens to keep changes.
    pub(crate) fn versions<'a>(&'a self, newest: &'a Relation, now: Timestamp) -> Vec<Version<'a>> {
        let stored = &newest.stored;
        let Some(mut history) = stored.history else {
            return vec![Version { relation: newest, earliest: newest.unchanged_since() }];
        };
        let (mut relation, mut start) = (newest, history.start(now.max(stored.changed)));
        let mut expired = history.expired(now.max(stored.changed));
        let (mut versions, mut size) = (Vec::new(), HistorySize::default());
        loop {
            let stored = &relation.stored;
            let mut earliest = last_change_until(relation, start).max(history.since);
            if !stored.predecessors.is_empty() || !versions.is_empty() {
                earliest = earliest.max(size.add_until_full(stored, start).unwrap_or_default());
            }
            versions.push(Version { relation, earliest });
            let has_switch = earliest == stored.switched()
                && !history.is_default
                && expired < stored.switched()
                && history.since <= stored.since()
                && versions.len() <= PREDECESSORS_MAX;
            let predecessor = stored.predecessors.last().filter(|_| has_switch);
            let predecessor = predecessor.and_then(|last| self.relations.get(&last.url));
            let Some((earlier, its_history)) =
                predecessor.and_then(|earlier| Some((earlier, earlier.stored.explicit_history()?)))
            else {
                return versions;
            };
            // It may have merged the changes that had expired when it was replaced.
            expired = expired.max(its_history.expired(stored.since()));
            (relation, history) = (earlier, its_history);
            start = expired.max(history.since);
        }
    }
}

/// Returns the timestamp of the last change up to `start`, or the first at which the relation is known.
fn last_change_until(relation: &Relation, start: Timestamp) -> Timestamp {
    let stored = &relation.stored;
    let older = stored.changes.iter().rev().filter(|change| change.first_at <= start);
    let steps = older.flat_map(|change| change.each_step().rev().map(move |(at, _)| (at, change)));
    // Changes that were merged into their sum end with that sum.
    let mut expired = steps.filter(|(at, change)| *at <= start || change.steps.is_empty());
    stored.known_from().max(expired.next().map_or_default(|(at, _)| at))
}
