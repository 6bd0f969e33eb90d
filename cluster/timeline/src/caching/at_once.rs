//! Finds rows in the keyed store without taking a snapshot.

use std::sync::Arc;

use arrow::array::ArrayRef;
use rainstorm_base::sync::lock;
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Timestamp};

use super::{Found, Probe, covers};
use crate::keyed::{PinnedRows, Status};
use crate::state::State;
use crate::timeline::Timeline;

impl Timeline {
    /// Looks up rows at a timestamp from `floor` on, if that needs no wait. Also returns the session's
    /// new floor.
    ///
    /// # Errors
    /// `Compute`.
    pub fn find_at_once(
        &self,
        floor: Timestamp,
        probe: Probe<'_>,
        values: &[ArrayRef],
    ) -> Result<Option<(Found, Timestamp)>> {
        let Some((rows, floor)) = self.cached_at_once(floor, probe, values) else {
            return Ok(None);
        };
        Ok(Found::in_store(rows, probe, values)?.map(|found| (found, floor)))
    }

    fn cached_at_once(
        &self,
        floor: Timestamp,
        Probe { relation, index, .. }: Probe<'_>,
        values: &[ArrayRef],
    ) -> Option<(PinnedRows, Timestamp)> {
        let entry = Arc::clone(lock(&self.keyed.entries).get(relation.url())?);
        if self.stopped.is_cancelled()
            || !covers(&entry.relation, relation)
            || !entry.keeps(Some(index), Some(values))
        {
            return None;
        }
        let (rows, reached) = match &*entry.status.borrow() {
            Status::Ready(rows, reached) => (Arc::clone(rows), *reached),
            Status::Loading | Status::Unavailable => return None,
        };
        let (changed, floor) = readable_version(&self.shared().state, relation, reached, floor)?;
        entry.note_use(Some(index), self.context.clock.instant());
        Some((rows.at(changed)?, floor))
    }
}

/// Returns the last change of the rows that a session reads, and its new floor, if a cache with the
/// changes up to `reached` has these rows.
///
/// A large change takes the cache a while. Until then, a view is read without it, as if its commit had
/// taken longer. That ends as soon as any client may know of the change, or another follows it.
pub(super) fn readable_version(
    state: &State,
    reader: &Definition,
    reached: Timestamp,
    floor: Timestamp,
) -> Option<(Timestamp, Timestamp)> {
    let relation = state.relations.get(reader.url())?;
    let (stored, floor) = (&relation.stored, floor.max(relation.readable_from()));
    if reader.key_names() != stored.definition.key_names() {
        return None;
    }
    if reached >= stored.changed {
        let common = state.schedule.common(&[relation.id], floor)?;
        return (common.at >= stored.changed).then_some((stored.changed, common.from));
    }
    let is_known = relation.shown.get() > reached
        || relation.followers.values().any(|follower| follower.is_eager);
    let (next, at) = (stored.between(reached, Timestamp::MAX).next()?, floor.max(reached));
    let is_only = next.at == stored.changed && stored.can_follow(reached);
    let span = state.schedule.span(relation.id, at).filter(|_| at < next.first_at)?;
    (stored.view.is_some() && is_only && !is_known).then_some((reached, span.from))
}
