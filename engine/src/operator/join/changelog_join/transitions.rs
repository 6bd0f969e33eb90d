//! Stored rows that gain their first match or lose their last.

use super::ChangelogJoin;
use crate::Result;
use crate::operator::Output;
use crate::operator::join::probe::pairs::Pairs;
use crate::operator::join::probe::weights::weighted;
use crate::operator::join::store::side::Arrived;
use crate::state::memory::pages::Pages;

/// The numbers of the stored rows that changed between matched and unmatched.
#[derive(Default)]
pub(super) struct Turned {
    /// Rows that gained their first match.
    pub(super) first: Vec<u32>,
    /// Rows that lost their last match.
    pub(super) last: Vec<u32>,
}

/// Updates the match counts of stored rows, and returns the transitions.
pub(super) fn count_partners(
    arrived: &Arrived,
    pairs: &Pairs,
    partners: &mut Pages<u32>,
) -> Turned {
    let mut turns = Vec::new();
    for (probe, number) in pairs.probe.iter().zip(&pairs.stored) {
        let count = &mut partners[*number as usize];
        let had_any = *count > 0;
        // Saturates because an expired row may not have been counted.
        let has_come = arrived.weight(*probe as usize) > 0;
        *count = if has_come { *count + 1 } else { count.saturating_sub(1) };
        if had_any != (*count > 0) {
            turns.push(*number);
        }
    }
    turns.sort_unstable();
    // An even number of transitions cancels out.
    let turned = turns.chunk_by(u32::eq).filter(|same| same.len() % 2 == 1).map(|same| same[0]);
    let (first, last) = turned.partition(|number| partners[*number as usize] > 0);
    Turned { first, last }
}

impl ChangelogJoin {
    /// With a `weight` of -1, retracts the previous output of the rows. With 1, emits their new
    /// output.
    pub(super) fn emit_turned(
        &mut self,
        side: usize,
        turned: &Turned,
        weight: i8,
        out: &mut Output,
    ) -> Result<()> {
        let (kept, shape) = (&self.sides[side], &self.shape);
        for (numbers, has_partner) in [(&turned.first, weight > 0), (&turned.last, weight < 0)] {
            if !numbers.is_empty() && shape.roles[side].is_alone(has_partner) {
                let rows = shape.alone(side, &kept.gather(&shape.schemas[side], numbers)?)?;
                let rows = weighted(shape.marked(rows, has_partner)?, weight)?;
                let copies = numbers.iter().map(|number| kept.copies(*number)).collect();
                self.repeats.push(rows, Some(copies), out)?;
            }
        }
        Ok(())
    }
}
