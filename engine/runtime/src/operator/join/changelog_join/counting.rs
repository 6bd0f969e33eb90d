//! Semi, anti and mark joins that count matches instead of forming pairs.
//!
//! `NOT IN` has no key to hash, so its pairs would be the cross product. While a join counts, the
//! stored match count of a left row only says whether it has any match.

use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::Result;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};

use super::{ChangelogJoin, Transitions};
use crate::operator::Output;
use crate::operator::failures::OnFailure;
use crate::operator::join::probe::match_counts::MatchCounts;
use crate::operator::join::probe::shape::JoinShape;
use crate::operator::join::store::side::{InputRows, SideStore};

const LEFT: usize = 0;
const RIGHT: usize = 1;

/// A join on keys alone forms pairs, which is faster, while it has at most this many for each row.
const PAIRS_PER_ROW_MAX: usize = 16;

/// The index of a join that can count matches, and whether it has started to.
pub(super) struct Counting {
    pub(super) counts: MatchCounts,
    /// How many more pairs may be formed before counting begins; `None` once it has begun.
    pairs_left: Option<usize>,
}

impl Counting {
    /// Returns `None` if the join has to form pairs.
    pub(super) fn new(
        shape: &JoinShape,
        filter: Option<&PhysicalExprRef>,
        right: &SideStore,
    ) -> Option<Self> {
        // A restored join on keys alone forms pairs again. Retracting those needs exact match
        // counts, which counting does not maintain.
        if filter.is_none() && right.retracts() {
            return None;
        }
        let pairs_left = filter.is_none().then_some(TARGET_BATCH_ROWS);
        Some(Self { counts: shape.match_counts(filter)?, pairs_left })
    }

    pub(super) fn has_begun(&self) -> bool {
        self.pairs_left.is_none()
    }

    /// Records that a batch of `rows` rows has been joined by forming `pairs` pairs.
    pub(super) fn note_pairs(&mut self, rows: usize, pairs: usize) {
        let left = self.pairs_left.map(|left| left.saturating_add(PAIRS_PER_ROW_MAX * rows));
        self.pairs_left = left.and_then(|left| left.checked_sub(pairs));
    }
}

/// Fills the index from the stored rows.
fn rebuild(counts: &mut MatchCounts, sides: &[SideStore; 2], shape: &JoinShape) -> Result<()> {
    let numbers = sides.each_ref().map(SideStore::numbers);
    let rows = |side: usize, numbers: &[u32]| sides[side].gather(&shape.schemas[side], numbers);
    for side in [LEFT, RIGHT] {
        for numbers in numbers[side].chunks(TARGET_BATCH_ROWS) {
            counts.learn(side, &rows(side, numbers)?)?;
        }
    }
    for numbers in numbers[RIGHT].chunks(TARGET_BATCH_ROWS) {
        let copies = |row: usize| sides[RIGHT].copies(numbers[row]) as i64;
        counts.add_right(&rows(RIGHT, numbers)?, copies, true)?;
    }
    for numbers in numbers[LEFT].chunks(TARGET_BATCH_ROWS) {
        counts.set_left(&rows(LEFT, numbers)?, numbers, |_| true)?;
    }
    Ok(())
}

impl ChangelogJoin {
    /// Sets aside the rows whose operands cannot be computed. A counting join forms no pairs that
    /// could fail instead.
    pub(super) fn screen(
        &self,
        side: usize,
        batch: Batch,
        out: &mut Output,
    ) -> Result<Option<Batch>> {
        let counting = self.counting.as_ref().filter(|_| out.failures.policy != OnFailure::Fail);
        let Some(Counting { counts, .. }) = counting else { return Ok(Some(batch)) };
        let rest = out.failures.evaluate(batch, |batch| counts.screen(side, batch.rows()))?;
        Ok(rest.map(|(batch, ())| batch))
    }

    /// Prepares the index for rows that are about to be added. An empty index knows no masks, so
    /// the first rows after a restore or after rows were dropped rebuild it.
    pub(super) fn prepare_counts(&mut self, side: usize, incoming: &InputRows) -> Result<()> {
        if let Some(Counting { counts, pairs_left: None }) = &mut self.counting
            && counts.learn(side, &incoming.rows)?
        {
            rebuild(counts, &self.sides, &self.shape)?;
        }
        Ok(())
    }

    /// Joins rows by counting. Left rows get their `found`. For right rows, it returns the left
    /// rows to [review](Self::review).
    pub(super) fn count_matches(
        &mut self,
        side: usize,
        incoming: &InputRows,
        found: &mut [u32],
    ) -> Result<Vec<u32>> {
        let keeps_right = self.keeps(RIGHT);
        let Some(Counting { counts, .. }) = &mut self.counting else { return Ok(Vec::new()) };
        if side == RIGHT {
            return counts.add_right(
                &incoming.rows,
                |row| incoming.weight(row).into(),
                keeps_right,
            );
        }
        for (found, matched) in found.iter_mut().zip(counts.matched(&incoming.rows)?) {
            *found = matched.into();
        }
        Ok(Vec::new())
    }

    /// Emits the changes for stored left rows that gained their first match or lost their last.
    pub(super) fn review(&mut self, numbers: &[u32], out: &mut Output) -> Result<()> {
        let Some(Counting { counts, .. }) = &mut self.counting else { return Ok(()) };
        let left = &mut self.sides[LEFT];
        let matched = counts.matched(&left.gather(&self.shape.schemas[LEFT], numbers)?)?;
        let mut transitions = Transitions::default();
        for (number, matched) in numbers.iter().zip(matched) {
            let matches = &mut left.matches[*number as usize];
            if matched != (*matches > 0) {
                *matches = matched.into();
                let list = if matched { &mut transitions.first } else { &mut transitions.last };
                list.push(*number);
            }
        }
        left.mark(&transitions.first);
        left.mark(&transitions.last);
        self.emit_transitions(LEFT, &transitions, -1, out)?;
        self.emit_transitions(LEFT, &transitions, 1, out)
    }

    /// Updates the index for left rows that have just been stored or removed.
    pub(super) fn index_stored(&mut self, side: usize, incoming: &InputRows) -> Result<()> {
        match &mut self.counting {
            Some(Counting { counts, pairs_left: None }) if side == LEFT => {
                let left = &self.sides[LEFT];
                let numbers = left.numbers_of_last(incoming);
                counts.set_left(&incoming.rows, &numbers, |number| left.copies(number) > 0)
            }
            _ => Ok(()),
        }
    }
}
