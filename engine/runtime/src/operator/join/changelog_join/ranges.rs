//! Finds the candidates of a join in ranges of an [ordered index](OrderedRows) of its stored rows.
//!
//! | predicate on a stored `x` | the ranges of an arriving row |
//! | --- | --- |
//! | `x BETWEEN a AND b` | from `a` to `b` |
//! | `x = ANY (array)` | each element |
//! | `x > (SELECT AVG(…) …)` | from the old to the new value of its key |
//!
//! The last is a semi join whose right side replaces a key's row again and again. Only the left rows
//! between the two values can change their match counts. The join's predicate still decides each pair.

use std::collections::BTreeMap;

use arrow::array::{Array as _, ArrayRef, AsArray as _, RecordBatch, UInt32Array};
use arrow::compute::{cast, take};
use arrow::datatypes::{DataType, Float64Type};
use datafusion::physical_expr::{PhysicalExprRef, split_conjunction};
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::ChangelogJoinSpec;

use super::ordered_rows::{OrderedRows, Position, values};
use crate::operator::failures::can_fail;
use crate::operator::join::probe::comparison::{Inequality, membership};
use crate::operator::join::probe::keys::not_distinct;
use crate::operator::join::probe::shape::JoinShape;
use crate::operator::join::store::side::{InputRows, SideStore};

const LEFT: usize = 0;
const RIGHT: usize = 1;
/// With up to this many candidates for each row, the hash of the key is a sufficient index.
const PAIRS_PER_ROW_MAX: usize = 16;

/// The ranges of a batch, each with its row. They are ordered by row, and disjoint within a row.
pub(super) type Spans = Vec<(usize, [Position; 2])>;

/// The limits that an arriving row sets for the operand of its matches.
enum Bounds {
    Between([PhysicalExprRef; 2]),
    Elements(PhysicalExprRef),
    Moving(PhysicalExprRef),
}

/// The index of one side, with the way in which rows of the other side search it.
pub(super) struct Ranges {
    side: usize,
    pub(super) index: OrderedRows,
    bounds: Bounds,
    /// The pairs that have been formed for want of the index.
    wasted_pairs: usize,
}

impl Ranges {
    /// Returns `None` unless the predicate bounds an operand of a stored side.
    pub(super) fn new(spec: &ChangelogJoinSpec, shape: &JoinShape, side: usize) -> Option<Self> {
        // Eviction by the watermark renumbers the rows.
        let predicate = spec.filter.as_ref().filter(|_| spec.horizon.is_none())?;
        let left_columns = shape.schemas[LEFT].fields().len();
        let only_selects = side == LEFT && !shape.emits_pairs() && !shape.roles[RIGHT].is_tracked();
        let (operand, bounds) = match Inequality::of(predicate, left_columns) {
            Some(Inequality { operands: [left, right], .. }) if only_selects => {
                (left, Bounds::Moving(right))
            }
            _ => bounds_of(predicate, left_columns, side)?,
        };
        let index = OrderedRows::new(&operand, &shape.schemas[side])?;
        Some(Self { side, index, bounds, wasted_pairs: 0 })
    }

    /// Drops the index, because the stored rows have changed without notice.
    pub(super) fn clear(&mut self) {
        self.index.clear();
        self.wasted_pairs = 0;
    }

    /// Records that some arriving rows have formed `pairs` pairs without the index.
    pub(super) fn note_pairs(&mut self, arrived: &InputRows, pairs: usize) {
        let could_save = !matches!(self.bounds, Bounds::Moving(_)) || arrived.weights.is_some();
        if could_save && pairs > PAIRS_PER_ROW_MAX * arrived.hashes.len() {
            self.wasted_pairs += pairs;
        }
    }

    /// Builds the index once its lack has cost about as much.
    pub(super) fn prepare(&mut self, store: &SideStore, shape: &JoinShape, keys: &[usize]) {
        if !self.index.is_built() && self.wasted_pairs > store.number_bound() {
            self.wasted_pairs = 0;
            self.index.build(store, &shape.schemas[self.side], keys);
        }
    }

    /// Returns how many arriving rows must be joined to form `candidates` pairs, or all of them.
    pub(super) fn probes_until(
        &mut self,
        batch: &Batch,
        hashes: &[u64],
        candidates: usize,
    ) -> Option<usize> {
        let is_moving = matches!(self.bounds, Bounds::Moving(_)) && self.index.is_built();
        let sum = |weights: &[i8]| weights.iter().copied().map(i64::from).sum::<i64>();
        if is_moving && batch.weights().is_some_and(|weights| sum(weights.values()) == 0) {
            // The old and the new bounds must stay together.
            return Some(hashes.len());
        }
        let spans = self.fixed_spans(batch.rows())?;
        let pairs =
            |(row, span): (usize, _)| self.index.between(hashes[row], span).map(move |_| row);
        let last = spans.into_iter().flat_map(pairs).nth(candidates);
        Some(last.map_or(hashes.len(), |row| row + 1))
    }

    /// Returns the ranges of arriving rows with these key columns; `None` if all pairs must be formed.
    pub(super) fn spans(&mut self, arriving: &InputRows, keys: &[usize]) -> Option<Spans> {
        let Bounds::Moving(bound) = &self.bounds else { return self.fixed_spans(&arriving.rows) };
        let weights = arriving.weights.as_ref().filter(|_| self.index.is_built())?;
        let positions = positions(&mut self.index, &values(bound, &arriving.rows)?)?;
        let bounded =
            || positions.iter().enumerate().filter_map(|(row, bound)| Some((row, (*bound)?)));
        // By hash: the sum of the weights, and the least and the greatest bound.
        let mut moves: BTreeMap<u64, (i64, [Position; 2])> = BTreeMap::new();
        for (row, bound) in bounded() {
            let (sum, [least, greatest]) =
                moves.entry(arriving.hashes[row]).or_insert((0, [bound; 2]));
            *sum += i64::from(weights[row]);
            *least = bound.min(*least);
            *greatest = bound.max(*greatest);
        }
        let span = |row: usize| match moves[&arriving.hashes[row]] {
            (0, span) => span,
            _ => [[0; _], [u8::MAX; _]],
        };
        hashes_identify_keys(arriving, keys)?
            .then(|| bounded().map(|(row, _)| (row, span(row))).collect())
    }

    /// Returns the ranges that follow from each row alone.
    fn fixed_spans(&mut self, rows: &RecordBatch) -> Option<Spans> {
        let index = Some(&mut self.index).filter(|index| index.is_built())?;
        match &self.bounds {
            Bounds::Moving(_) => None,
            Bounds::Between([lower, upper]) => {
                let lower = positions(index, &values(lower, rows)?)?;
                let upper = positions(index, &values(upper, rows)?)?;
                let span = |row: usize| Some((row, [lower[row]?, upper[row]?]));
                let spans = (0..rows.num_rows()).filter_map(span);
                Some(spans.filter(|(_, [first, last])| first <= last).collect())
            }
            Bounds::Elements(arrays) => {
                let arrays = values(arrays, rows)?;
                let arrays = arrays.as_list_opt::<i32>()?;
                let offsets = arrays.value_offsets();
                let (first, end) = (offsets[0] as usize, offsets[arrays.len()] as usize);
                let elements = positions(index, &arrays.values().slice(first, end - first))?;
                let lengths = arrays.offsets().lengths().enumerate();
                let owners = lengths.flat_map(|(row, length)| std::iter::repeat_n(row, length));
                let span = |(row, element): (usize, Option<Position>)| Some((row, [element?; 2]));
                let mut spans: Spans = owners.zip(elements).filter_map(span).collect();
                spans.sort_unstable();
                spans.dedup();
                Some(spans)
            }
        }
    }

    /// Visits the candidates of one arriving row.
    pub(super) fn find(&self, spans: &Spans, row: usize, hash: u64, mut visit: impl FnMut(u32)) {
        let rest = &spans[spans.partition_point(|(owner, _)| *owner < row)..];
        for (_, span) in rest.iter().take_while(|(owner, _)| *owner == row) {
            self.index.between(hash, *span).for_each(&mut visit);
        }
    }
}

/// Returns the operand of a stored side that a predicate bounds, and its bounds. No other conjunct may be
/// able to fail: a pair that has failed must be formed again when one of its rows is retracted.
fn bounds_of(
    predicate: &PhysicalExprRef,
    left_columns: usize,
    side: usize,
) -> Option<(PhysicalExprRef, Bounds)> {
    let conjuncts = split_conjunction(predicate);
    let others_are_total = |used: &[usize]| {
        conjuncts.iter().enumerate().all(|(index, part)| used.contains(&index) || !can_fail(part))
    };
    let mut inequalities = Vec::new();
    for (index, conjunct) in conjuncts.iter().enumerate() {
        if let Some([value, array]) = membership(conjunct, left_columns, side)
            && others_are_total(&[index])
        {
            return Some((value, Bounds::Elements(array)));
        }
        inequalities.extend(Inequality::of(conjunct, left_columns).map(|found| (index, found)));
    }
    let (uppers, lowers): (Vec<_>, Vec<_>) =
        inequalities.iter().partition(|(_, inequality)| inequality.lesser == side);
    lowers.iter().find_map(|(lower_index, lower)| {
        let operand = &lower.operands[side];
        let (_, upper) = uppers.iter().find(|(upper_index, upper)| {
            upper.operands[side].eq(operand) && others_are_total(&[*lower_index, *upper_index])
        })?;
        let bounds = [lower, upper].map(|bound| bound.operands[1 - side].clone());
        Some((operand.clone(), Bounds::Between(bounds)))
    })
}

/// Returns the positions of bounds. A comparison may order a NaN by its sign, which a position ignores.
fn positions(index: &mut OrderedRows, bounds: &ArrayRef) -> Option<Vec<Option<Position>>> {
    let is_nan = |floats: ArrayRef| {
        floats.as_primitive::<Float64Type>().values().iter().any(|float| float.is_nan())
    };
    let has_nan =
        bounds.data_type().is_floating() && cast(bounds, &DataType::Float64).map_or(true, is_nan);
    if has_nan || *bounds.data_type() != index.data_type { None } else { index.positions(bounds) }
}

/// Returns whether all rows with one hash have one key.
fn hashes_identify_keys(rows: &InputRows, keys: &[usize]) -> Option<bool> {
    let mut firsts = BTreeMap::new();
    let first = |(row, hash): (u32, &u64)| *firsts.entry(*hash).or_insert(row);
    let firsts =
        UInt32Array::from_iter_values((0..).zip(&rows.hashes).map(first).collect::<Vec<_>>());
    keys.iter().try_fold(true, |so_far, key| {
        let column = rows.rows.column(*key);
        let are_equal = not_distinct(column, &take(column, &firsts, None).ok()?).ok()?;
        Some(so_far && are_equal.true_count() == column.len())
    })
}
