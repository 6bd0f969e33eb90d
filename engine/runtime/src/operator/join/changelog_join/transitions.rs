//! Rows that appear alone in the output: new ones, and stored ones that gain their first match or lose
//! their last.

use arrow::array::BooleanArray;
use arrow::compute::filter_record_batch;
use rainstorm_core::{Error, Result};

use super::ChangelogJoin;
use crate::operator::Output;
use crate::operator::join::probe::pairs::Pairs;
use crate::operator::join::probe::weights::weighted;
use crate::operator::join::store::side::InputRows;
use crate::state::memory::pages::Pages;

/// The numbers of the stored rows that changed between matched and unmatched.
#[derive(Default)]
pub(super) struct Transitions {
    /// Rows that gained their first match.
    pub(super) first: Vec<u32>,
    /// Rows that lost their last match.
    pub(super) last: Vec<u32>,
}

/// Updates the match counts of stored rows, and returns the transitions.
pub(super) fn update_match_counts(
    incoming: &InputRows,
    pairs: &Pairs,
    matches: &mut Pages<u32>,
) -> Transitions {
    let mut turns = Vec::new();
    for (probe, number) in pairs.probe.iter().zip(&pairs.stored) {
        let count = &mut matches[*number as usize];
        let had_any = *count > 0;
        // Saturates because an expired row may not have been counted.
        let has_come = incoming.weight(*probe as usize) > 0;
        *count = if has_come { *count + 1 } else { count.saturating_sub(1) };
        if had_any != (*count > 0) {
            turns.push(*number);
        }
    }
    turns.sort_unstable();
    // An even number of transitions cancels out.
    let transitions =
        turns.chunk_by(u32::eq).filter(|same| same.len() % 2 == 1).map(|same| same[0]);
    let (first, last) = transitions.partition(|number| matches[*number as usize] > 0);
    Transitions { first, last }
}

impl ChangelogJoin {
    /// Emits the probing rows of this `weight` that appear alone.
    pub(super) fn emit_alone(
        &self,
        side: usize,
        incoming: &InputRows,
        weight: i8,
        has_match: impl Fn(usize) -> bool,
        out: &mut Output,
    ) -> Result<()> {
        let role = self.shape.roles[side];
        if !role.is_tracked() || (weight < 0 && incoming.weights.is_none()) {
            return Ok(());
        }
        for mark in [false, true].into_iter().filter(|mark| role.is_alone(*mark)) {
            let comes = |row| Some(incoming.weight(row) == weight && has_match(row) == mark);
            let mask: BooleanArray = (0..incoming.rows.num_rows()).map(comes).collect();
            if mask.true_count() > 0 {
                let rows = filter_record_batch(&incoming.rows, &mask)
                    .map_err(|error| Error::compute("divide the rows of a join", error))?;
                out.push(weighted(
                    self.shape.marked(self.shape.alone(side, &rows)?, mark)?,
                    weight,
                )?)?;
            }
        }
        Ok(())
    }

    /// With a `weight` of -1, retracts the previous output of the rows. With 1, emits their new
    /// output.
    pub(super) fn emit_transitions(
        &mut self,
        side: usize,
        transitions: &Transitions,
        weight: i8,
        out: &mut Output,
    ) -> Result<()> {
        let (store, shape) = (&self.sides[side], &self.shape);
        for (numbers, has_match) in
            [(&transitions.first, weight > 0), (&transitions.last, weight < 0)]
        {
            if !numbers.is_empty() && shape.roles[side].is_alone(has_match) {
                let rows = shape.alone(side, &store.gather(&shape.schemas[side], numbers)?)?;
                let rows = weighted(shape.marked(rows, has_match)?, weight)?;
                let copies = numbers.iter().map(|number| store.copies(*number)).collect();
                self.repeats.push(rows, Some(copies), out)?;
            }
        }
        Ok(())
    }
}
