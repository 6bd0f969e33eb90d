//! Divides the changes that wait for a webhook into refreshes.
//!
//! A view gets the net changes since its last tick. A view that takes each refresh therefore gets an
//! additional tick at each *cut*: a change of its input that must not be summed with the next one.

use std::collections::BTreeSet;
use std::sync::Arc;

use rainstorm_core::connector::timeline::{Following, Timestamp};
use rainstorm_relation::{Change, Part};

use super::State;
use super::record::Stored;
use super::relation::{HistorySize, Relation};
use crate::schedule::RelationId;

/// The most refreshes that wait apart for one view.
pub(crate) const REFRESHES_MAX: usize = 10_000;
/// A table is *busy* in a second with more changes than this. A checkpoint for each would be too slow.
const QUIET_CHANGES_MAX: usize = 10;
const SECOND: u64 = 1_000_000;

/// A view that takes each refresh.
struct Receiver<'a> {
    /// The relation that its input is now.
    input: &'a Relation,
    /// Its job has read the input up to this timestamp.
    position: Timestamp,
    /// How many microseconds of a busy table make one refresh. A view that keeps up has fewer waiting.
    busy_span: u64,
}

impl State {
    fn receiver(&self, id: RelationId) -> Option<Receiver<'_>> {
        let stored = &self.by_id(id).filter(|view| view.stored.takes_each_refresh)?.stored;
        let view = stored.view.as_ref()?;
        let [input] = &view.inputs[..] else { return None };
        let input =
            self.current(input.relation.url()).filter(|_| input.following == Following::Changes)?;
        let position = stored.checkpoint.as_ref()?.at.max(self.schedule.passed(id));
        Some(Receiver { input, position, busy_span: view.period_ms.saturating_mul(2000) })
    }

    /// Returns the timestamp at which a view must take a checkpoint before it takes that of a tick.
    pub(crate) fn next_cut(&self, view: RelationId, tick: Timestamp) -> Option<Timestamp> {
        let Receiver { input, position, busy_span } = self.receiver(view)?;
        let Some(predecessor) = input.stored.predecessor_at(position) else {
            return cuts(&input.stored, position, tick, busy_span).next().map(|change| change.at);
        };
        // The replacement is a refresh of its own, after the last changes of the predecessor.
        let old = &self.relations.get(&predecessor.url)?.stored;
        let last = || old.between(position, tick).last();
        let cut = cuts(old, position, tick, busy_span).next().or_else(last).map(|change| change.at);
        let switch = input.stored.switched();
        let has_rows = input.snapshot(switch).is_some() && input.stored.can_follow(switch);
        cut.or(has_rows.then_some(switch)).filter(|cut| *cut < tick)
    }

    /// Returns the cuts that are kept in a relation. Marks each view that has too many waiting.
    pub(super) fn kept_cuts(&self, relation: &Relation) -> BTreeSet<Timestamp> {
        let (mut kept, stored) = (BTreeSet::new(), &relation.stored);
        for id in self.schedule.dependents(relation.id) {
            let Some((view, receiver)) = self.by_id(id).zip(self.receiver(id)) else { continue };
            let after = receiver.position.max(stored.switched());
            let mut size = HistorySize::default();
            kept.insert(after);
            for (count, cut) in cuts(stored, after, Timestamp::MAX, receiver.busy_span).enumerate()
            {
                if count >= REFRESHES_MAX || !size.add(cut) {
                    view.has_merged_refreshes.set(true);
                    break;
                }
                kept.insert(cut.at);
            }
        }
        kept
    }
}

/// Returns the cuts among the changes after one timestamp and up to another.
fn cuts(
    stored: &Stored,
    after: Timestamp,
    until: Timestamp,
    busy_span: u64,
) -> impl Iterator<Item = &Arc<Change>> {
    let retracts = |change: &Change| change.parts.iter().any(Part::has_retractions);
    // The first timestamp since the last cut, and whether a row has been retracted since.
    let (mut start, mut has_retractions) = (None, false);
    let pairs = stored.between(after, until).zip(stored.between(after, until).skip(1));
    pairs.filter_map(move |(change, next)| {
        let first_at: Timestamp = *start.get_or_insert(change.first_at);
        has_retractions |= retracts(change);
        // The sum of insertions has all of them.
        let is_cut = (has_retractions || retracts(next))
            && (next.at.0 - first_at.0 >= busy_span || !is_busy(stored, change.at));
        if is_cut {
            (start, has_retractions) = (None, false);
        }
        is_cut.then_some(change)
    })
}

/// Returns whether a relation is a table that is busy in the second of a timestamp.
fn is_busy(stored: &Stored, at: Timestamp) -> bool {
    let second = at.0 - at.0 % SECOND;
    let mut changes = stored.between(Timestamp(second).previous(), Timestamp(second + SECOND - 1));
    stored.view.is_none() && changes.nth(QUIET_CHANGES_MAX).is_some()
}
