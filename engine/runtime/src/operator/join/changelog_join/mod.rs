//! `ChangelogJoin`: streams joined without a time bound.

mod counting;
mod ordered_rows;
mod ranges;
mod transitions;

use arrow::array::BooleanArray;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{ChangelogJoinSpec, OperatorNode};
use rainstorm_core::hash::hash_keys;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use self::counting::Counting;
use self::ranges::{Ranges, Spans};
use self::transitions::{Transitions, update_match_counts};
use super::probe::cursor::Cursor;
use super::probe::keys::without_nulls;
use super::probe::pairs::Pairs;
use super::probe::repeats::Repeats;
use super::probe::shape::{JoinShape, Role};
use super::probe::weights::{changed, retractions_first};
use super::store::backlog::{Backlog, CANDIDATES_AT_ONCE};
use super::store::eviction::WatermarkEviction;
use super::store::side::{InputRows, SideStore, StoredRows};
use super::store::side_checkpoint::SideLayout;
use crate::operator::{AT_ONCE, Operator, OperatorContext, Output};
use crate::state::{Counts, SpillLayout, StateReader, StateWriter};

/// Joins each row with the stored rows of the other side, and emits the changes to the result.
///
/// The output is always the join of the current rows. A retraction that arrives before its
/// insertion waits for it and emits nothing. Tracked sides store a match count per row. A batch
/// changes it by its net effect, so replacing a match does not emit an unmatched row in between.
///
/// Rows are stored forever unless there is a state TTL. They then expire silently, and their output
/// is not retracted. Once a side has ended, append-only rows of the other are not stored.
///
/// State: the keyed deltas `left` and `right`, version 1. Columns: those of the input, the
/// multiplicity if the side has retractions, and the match count if it is tracked. Also the
/// [`Backlog`] and, with a one-sided time bound,
/// [`KeyGroupWatermarks`](crate::state::table::watermarks::KeyGroupWatermarks).
pub(crate) struct ChangelogJoin {
    shape: JoinShape,
    keys: [Vec<usize>; 2],
    equal_nulls: bool,
    sides: [SideStore; 2],
    has_ended: [bool; 2],
    key_groups: u16,
    probing: Option<Probing>,
    repeats: Repeats,
    counting: Option<Counting>,
    /// The ordered index of each side, if the predicate can use one.
    ranges: [Option<Ranges>; 2],
    backlog: Backlog,
    /// Whether the input is ending, so that no work may be deferred.
    is_ending: bool,
    /// The latest processing time.
    now: TimestampMs,
    eviction: Option<WatermarkEviction>,
}

/// A batch that is being joined.
struct Probing {
    side: usize,
    incoming: InputRows,
    /// The output for its rows with NULL keys, which cannot match.
    alone: Option<Batch>,
    /// The number of matches of each row, if the side is tracked.
    found: Vec<u32>,
    /// The [ranges] that have all its candidates, if they are known.
    spans: Option<Spans>,
    rest: Rest,
}

/// The remaining work for a batch.
enum Rest {
    /// The candidates from the cursor on, and the number of candidates already examined.
    Pairs(Cursor, usize),
    /// The left rows to review, if the join is [counting].
    Review(Vec<u32>),
}

impl ChangelogJoin {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if the join type is not supported, or an input with retractions has rows that
    /// cannot be compared.
    pub(crate) fn new(
        spec: &ChangelogJoinSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let shape = JoinShape::new(node, spec.join_type, &spec.on, spec.filter.as_ref())?
            .with_equal_nulls(spec.equal_nulls);
        let store = |side: usize| {
            let is_tracked = shape.roles[side].is_tracked();
            SideStore::new(
                side,
                &node.inputs[side],
                spec.inputs[side],
                is_tracked,
                context.ttl_of(spec.ttl[side]),
            )
        };
        let keys = <[_; 2]>::from(spec.on.iter().copied().unzip::<_, _, Vec<_>, Vec<_>>());
        let sides = [store(0)?, store(1)?];
        Ok(Self {
            counting: Counting::new(&shape, spec.filter.as_ref(), &sides[1]),
            ranges: [0, 1].map(|side| Ranges::new(spec, &shape, side)),
            repeats: Repeats::default(),
            sides,
            shape,
            eviction: spec.horizon.map(|bound| WatermarkEviction::new(bound, &keys, context)),
            keys,
            equal_nulls: spec.equal_nulls,
            has_ended: [false; 2],
            key_groups: context.key_group_count,
            probing: None,
            backlog: Backlog::default(),
            is_ending: false,
            now: 0,
        })
    }

    fn is_counting(&self) -> bool {
        self.counting.as_ref().is_some_and(Counting::has_begun)
    }

    /// Takes the oldest rows of the backlog, with their side and the hashes of their keys.
    fn next_rows(&mut self) -> Result<Option<(usize, Batch, Vec<u64>)>> {
        let Some((side, mut batch)) = self.backlog.batches.pop_front() else { return Ok(None) };
        let mut hashes = hash_keys(batch.rows(), &self.keys[side])?;
        if self.is_counting() {
            return Ok(Some((side, batch, hashes)));
        }
        let other = &mut self.sides[1 - side];
        other.prepare(hashes.len());
        let rows = self.ranges[1 - side].as_mut().and_then(|ranges| {
            ranges.prepare(other, &self.shape, &self.keys[1 - side]);
            ranges.probes_until(&batch, &hashes, CANDIDATES_AT_ONCE)
        });
        let rows = rows.unwrap_or_else(|| other.probes_until(&hashes, CANDIDATES_AT_ONCE));
        if rows < hashes.len() {
            self.backlog.batches.push_front((side, batch.slice(rows, hashes.len() - rows)));
            batch = batch.slice(0, rows);
            hashes.truncate(rows);
        }
        Ok(Some((side, batch, hashes)))
    }

    /// Starts joining the oldest rows of the backlog. Retractions are emitted first, so that an
    /// upsert consumer sees the new row last.
    fn begin(&mut self, out: &mut Output) -> Result<()> {
        let Some((side, batch, hashes)) = self.next_rows()? else { return Ok(()) };
        let (incoming, alone) = self.admit(side, batch, hashes, out)?;
        self.prepare_counts(side, &incoming)?;
        let incoming = self.sides[side].count(incoming, self.now)?;
        let matches = &self.sides[side].matches;
        let had_match = |row: usize| matches[incoming.ids[row] as usize] > 0;
        self.emit_alone(side, &incoming, -1, had_match, out)?;
        let rows = incoming.rows.num_rows();
        let mut found = vec![0; if self.shape.roles[side].is_tracked() { rows } else { 0 }];
        let rest = if self.is_counting() {
            Rest::Review(self.count_matches(side, &incoming, &mut found)?)
        } else {
            Rest::Pairs(Cursor::default(), 0)
        };
        let ranges = self.ranges[1 - side].as_mut();
        let spans = ranges.and_then(|ranges| ranges.spans(&incoming, &self.keys[side]));
        self.probing = Some(Probing { side, incoming, alone, found, spans, rest });
        Ok(())
    }

    /// Emits the output for about one batch of candidates, or stores the rows if none are left.
    fn probe(&mut self, mut probing: Probing, out: &mut Output) -> Result<()> {
        let (side, hashes) = (probing.side, &probing.incoming.hashes);
        match &mut probing.rest {
            Rest::Pairs(cursor, formed) => {
                let ranges = self.ranges[1 - side].as_ref().zip(probing.spans.as_ref());
                let find = |row: usize, pairs: &mut Pairs| {
                    let push = |stored| pairs.push(row as u32, stored);
                    match ranges {
                        Some((ranges, spans)) => ranges.find(spans, row, hashes[row], push),
                        None => self.sides[1 - side].find(hashes[row], push),
                    }
                };
                if let Some(mut pairs) = cursor.next(hashes.len(), find) {
                    *formed += pairs.len();
                    self.backlog.candidates += pairs.len();
                    self.settle(side, &probing.incoming, &mut pairs, &mut probing.found, out)?;
                    self.probing = Some(probing);
                    return Ok(());
                }
                self.counting.iter_mut().for_each(|it| it.note_pairs(hashes.len(), *formed));
                if let Some(ranges) = &mut self.ranges[1 - side] {
                    ranges.note_pairs(&probing.incoming, *formed);
                }
            }
            Rest::Review(numbers) if !numbers.is_empty() => {
                let some = numbers.split_off(numbers.len().saturating_sub(TARGET_BATCH_ROWS));
                self.probing = Some(probing);
                return self.review(&some, out);
            }
            Rest::Review(_) => {}
        }
        let Probing { incoming, alone, found, .. } = probing;
        self.emit_alone(side, &incoming, 1, |row| found[row] > 0, out)?;
        if let Some(alone) = alone {
            out.push(alone)?;
        }
        self.keep(side, incoming, found)
    }

    /// Returns whether a side has ended and all its rows are joined.
    fn is_over(&self, side: usize) -> bool {
        self.has_ended[side] && self.backlog.of_side(side).next().is_none()
    }

    /// Splits a batch into rows that can match and the output for rows with NULL keys. Retractions
    /// in that output are emitted at once, unless they must follow an insertion.
    fn admit(
        &mut self,
        side: usize,
        batch: Batch,
        hashes: Vec<u64>,
        out: &mut Output,
    ) -> Result<(InputRows, Option<Batch>)> {
        let mut alone = None;
        let mut batch = match &mut self.eviction {
            Some(eviction) => eviction.admit(side, batch, out)?,
            None => batch,
        };
        let keys = self.keys[side].iter().copied().filter(|_| !self.equal_nulls);
        if let Some(valid) = without_nulls(batch.rows(), keys) {
            if self.shape.roles[side].emits_unmatched() {
                let others = batch.filter(&BooleanArray::new(!valid.inner(), None))?;
                let [first, rest] = retractions_first(others)?
                    .map(|part| part.with_rows(self.shape.alone(side, part.rows())?));
                out.push(first?)?;
                alone = Some(rest?);
            }
            batch = batch.filter(&BooleanArray::new(valid.into_inner(), None))?;
        }
        let (rows, weights) = batch.into_parts();
        let weights = weights.filter(|weights| weights.values().contains(&-1));
        if weights.is_some() && !self.sides[side].retracts() {
            return Err(Error::Internal(
                "ChangelogJoin received a retraction on append-only input".to_owned(),
            ));
        }
        let hashes = if rows.num_rows() == hashes.len() {
            hashes
        } else {
            hash_keys(&rows, &self.keys[side])?
        };
        let weights = weights.map(|weights| weights.values().to_vec());
        Ok((InputRows { rows, hashes, weights, ids: Vec::new() }, alone))
    }

    /// Verifies candidate pairs and emits the resulting changes.
    fn settle(
        &mut self,
        side: usize,
        incoming: &InputRows,
        pairs: &mut Pairs,
        found: &mut [u32],
        out: &mut Output,
    ) -> Result<()> {
        self.sides[1 - side].mark(&pairs.stored);
        let (other, shape) = (1 - side, &self.shape);
        let store = &mut self.sides[other];
        let decoded;
        let (table, ids) = match &store.rows {
            StoredRows::AppendOnly(appended) => (&appended.table, None),
            StoredRows::Counted(counted) => {
                decoded = counted.decode(pairs)?;
                (&decoded.0, Some(&decoded.1))
            }
        };
        let weight = |row: usize, stored: u32| {
            let copies = ids.map_or(1, |ids| store.copies(ids[stored as usize]));
            i64::from(incoming.weight(row)) * copies as i64
        };
        shape.verify(side, &incoming.rows, table, pairs, &weight, &mut out.failures)?;
        let joined = if shape.emits_pairs() && !pairs.is_empty() {
            Some(changed(
                shape.assemble(side, &incoming.rows, table, pairs)?,
                incoming,
                &pairs.probe,
            )?)
        } else {
            None
        };
        let mut copies: Option<Vec<usize>> = None;
        if let Some(ids) = ids {
            pairs.stored.iter_mut().for_each(|stored| *stored = ids[*stored as usize]);
            copies = Some(pairs.stored.iter().map(|id| store.copies(*id)).collect());
        }
        let transitions = if store.is_tracked {
            update_match_counts(incoming, pairs, &mut store.matches)
        } else {
            Transitions::default()
        };
        if !found.is_empty() {
            for (pair, row) in pairs.probe.iter().enumerate() {
                found[*row as usize] += copies.as_ref().map_or(1, |copies| copies[pair] as u32);
            }
        }
        self.emit_transitions(other, &transitions, -1, out)?;
        if let Some(joined) = joined {
            self.repeats.push(joined, copies, out)?;
        }
        self.emit_transitions(other, &transitions, 1, out)
    }

    /// Returns whether rows of a side must be stored, because they can still match or be retracted.
    fn keeps(&self, side: usize) -> bool {
        self.sides[side].retracts() || !self.is_over(1 - side)
    }

    /// Stores the rows that are still needed.
    fn keep(&mut self, side: usize, mut incoming: InputRows, mut found: Vec<u32>) -> Result<()> {
        if !self.keeps(side) {
            return Ok(());
        }
        // Without retractions, one match is final.
        let is_settled = matches!(self.shape.roles[side], Role::Semi | Role::Anti | Role::Mark)
            && !self.sides.iter().any(SideStore::retracts);
        if is_settled && found.iter().any(|found| *found > 0) {
            let rest = (0..found.len() as u32).filter(|row| found[*row as usize] == 0);
            incoming = incoming.take(&rest.collect::<Vec<_>>())?;
            found.retain(|found| *found == 0);
        }
        self.sides[side].keep(&incoming, &found, self.now)?;
        if let Some(ranges) = self.ranges[side].as_mut().filter(|ranges| ranges.index.is_built()) {
            let numbers = self.sides[side].numbers_of_last(&incoming);
            ranges.index.update(&incoming.rows, &incoming.hashes, &numbers, &self.sides[side]);
        }
        self.index_stored(side, &incoming)
    }

    /// Drops the indexes that are derived from the stored rows. They are rebuilt when needed.
    fn clear_indexes(&mut self) {
        self.counting.iter_mut().for_each(|counting| counting.counts.clear());
        self.ranges.iter_mut().flatten().for_each(Ranges::clear);
    }

    /// Visits the stored rows of both sides, with their layout.
    fn each_side(
        &mut self,
        mut visit: impl FnMut(&mut SideStore, &mut Backlog, SideLayout<'_>) -> Result<()>,
    ) -> Result<()> {
        self.sides.iter_mut().enumerate().try_for_each(|(number, store)| {
            let (schema, keys) = (&self.shape.schemas[number], &self.keys[number]);
            visit(
                store,
                &mut self.backlog,
                SideLayout { number, schema, keys, key_groups: self.key_groups },
            )
        })
    }
}

impl Operator for ChangelogJoin {
    fn process(
        &mut self,
        port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        self.now = now;
        let Some(batch) = self.screen(port, batch, out)? else { return Ok(()) };
        if self.backlog.push(port, batch) {
            self.begin(out)?;
        }
        self.resume(out)
    }

    /// A row can match one of any age, so only the final watermark is forwarded.
    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        if let Some(eviction) = self.eviction.as_mut().filter(|_| self.backlog.batches.is_empty()) {
            eviction.advance(watermark, &mut self.sides)?;
        }
        self.is_ending |= watermark == Watermark::MAX;
        self.resume(out)?;
        Ok(if watermark == Watermark::MAX { watermark } else { Watermark::MIN })
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        for side in 0..2 {
            if self.sides[side].next_sweep().is_some_and(|sweep| sweep <= now) {
                self.sides[side].sweep(now);
                self.clear_indexes();
            }
        }
        self.now = now;
        self.backlog.candidates = 0;
        self.begin(out)?;
        self.resume(out).map(|()| None)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.sides
            .iter()
            .filter_map(SideStore::next_sweep)
            .chain(self.backlog.batches.front().map(|_| AT_ONCE))
            .min()
    }

    fn end(&mut self, port: usize, _out: &mut Output) -> Result<()> {
        self.has_ended[port] = true;
        self.clear_indexes();
        for side in 0..2 {
            if self.is_over(1 - side) {
                self.sides[side].forget_appended();
            }
        }
        Ok(())
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        if !self.repeats.is_empty() {
            self.repeats.emit(out)?;
        } else if let Some(probing) = self.probing.take() {
            self.probe(probing, out)?;
        }
        if self.probing.is_none() && (self.is_ending || self.backlog.is_full()) {
            self.begin(out)?;
        }
        if self.probing.is_some() {
            out.pause();
        }
        Ok(())
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.eviction.iter().try_for_each(|it| it.late_filter.watermarks.write(writer))?;
        let write =
            if self.has_ended == [true; 2] { SideStore::write_nothing } else { SideStore::write };
        self.each_side(|store, backlog, side| {
            backlog.write(side, writer)?;
            write(store, side, writer)
        })
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.eviction.iter_mut().try_for_each(|it| it.late_filter.watermarks.restore(state))?;
        self.clear_indexes();
        self.each_side(|store, backlog, side| {
            backlog.read(side, state)?;
            store.read(side, state)
        })
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        let tables = self.keys.iter().enumerate().flat_map(|(side, keys)| {
            let rows = self.sides[side].layout(side, keys);
            // An insertion only probes the other side, unless matches are being counted.
            let only_adds = !self.sides[side].retracts() && self.counting.is_none();
            [if only_adds { rows.ignored_by(side) } else { rows }, Backlog::layout(side, keys)]
        });
        SpillLayout::new(&self.keys, tables.collect())
    }

    fn memory_bytes(&self) -> usize {
        self.sides.iter().map(SideStore::memory_bytes).sum::<usize>()
            + self.backlog.memory_bytes()
            + self.counting.as_ref().map_or(0, |counting| counting.counts.memory_bytes())
            + self.ranges.iter().flatten().map(|ranges| ranges.index.memory_bytes()).sum::<usize>()
    }

    fn expect_unmatched(&mut self) {
        self.sides.iter_mut().for_each(SideStore::expect_unmatched);
    }

    fn counts(&self) -> Counts {
        let mut dropped = self.sides[0].counts();
        dropped += self.sides[1].counts();
        let late_rows = self.eviction.as_ref().map_or(0, |it| it.late_filter.counts.late_rows);
        Counts { late_rows, ..dropped }
    }
}

#[cfg(test)]
mod tests;
