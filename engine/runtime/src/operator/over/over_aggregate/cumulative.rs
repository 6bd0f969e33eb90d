//! Recomputes ranks and running totals from the nearest changed row on, and only while they differ.
//!
//! A large group is divided into *segments*, each beginning with the first of some peers. The *carry* of a
//! segment sums up all earlier rows, so its results follow from its own rows and that carry. Segments
//! are never saved: the first change after a restore computes the whole group.

use std::collections::BTreeMap;
use std::ops::Bound;

use arrow::array::{Array as _, ArrayRef, Scalar};
use arrow::compute::is_null;
use arrow::compute::kernels::zip::zip;
use arrow::compute::kernels::{cmp, numeric};
use arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::WindowFrameBound;
use rainstorm_core::graph::{OverAggregateSpec, OverCall};
use rainstorm_core::{Error, Result};
use rainstorm_functions::WIDE_SUM;

use super::affected_rows::{Change, versions};
use super::{Changes, Computed, OverAggregate};

/// The usual number of rows in a segment.
const SEGMENT_ROWS: usize = 128;

/// A value for each call, or none before the first row.
type Carry = Vec<ScalarValue>;
/// The carry of each segment but the first, by the encoded sort key at which it begins.
type Segments = BTreeMap<Box<[u8]>, Carry>;

/// How a call's results within a segment are combined with its carry.
#[derive(Debug, Clone, Copy)]
enum Combination {
    /// The carry is the last earlier result, and is added.
    Sum,
    /// The carry is the number of earlier rows, and is added.
    Rank,
    Minimum,
    Maximum,
}

impl Combination {
    fn of(call: &OverCall) -> Option<Self> {
        let is_running = call.frame.start_bound.is_unbounded()
            && call.frame.end_bound == WindowFrameBound::CurrentRow
            && !call.distinct;
        // Rounding would make a sum of floats depend on the segments.
        let output = call.output.data_type();
        let is_exact = output.is_integer() || output.is_decimal();
        let is_time = matches!(output, DataType::Timestamp(..) | DataType::Date32);
        match call.function.name() {
            "row_number" | "dense_rank" => Some(Self::Sum),
            "rank" => Some(Self::Rank),
            "count" | "sum" | WIDE_SUM if is_running && is_exact => Some(Self::Sum),
            "min" if is_running && (is_exact || is_time) => Some(Self::Minimum),
            "max" if is_running && (is_exact || is_time) => Some(Self::Maximum),
            _ => None,
        }
    }

    fn apply(self, own: &ArrayRef, carry: &ScalarValue) -> datafusion::error::Result<ArrayRef> {
        let carry = Scalar::new(carry.to_array()?);
        Ok(match self {
            Self::Sum | Self::Rank => {
                // Adding decimals raises their precision.
                let sums = numeric::add(own, &carry)?.to_data().into_builder();
                let sums =
                    arrow::array::make_array(sums.data_type(own.data_type().clone()).build()?);
                zip(&is_null(own)?, &carry, &sums)?
            }
            Self::Minimum => zip(&cmp::lt(own, &carry)?, own, &carry)?,
            Self::Maximum => zip(&cmp::gt(own, &carry)?, own, &carry)?,
        })
    }
}

/// The segments of the large groups of an operator whose calls are all cumulative.
pub(super) struct Cumulative {
    calls: Vec<Combination>,
    groups: BTreeMap<u32, Segments>,
    segments: usize,
}

impl Cumulative {
    /// Returns `None` if a call is not cumulative.
    pub(super) fn new(spec: &OverAggregateSpec) -> Option<Self> {
        let calls = spec.calls.iter().map(Combination::of).collect::<Option<_>>()?;
        (!spec.order_by.is_empty()).then_some(Self { calls, groups: BTreeMap::new(), segments: 0 })
    }

    /// Returns whether a group with this many rows is computed by segments.
    pub(super) fn takes(&self, id: u32, rows: i64) -> bool {
        rows > 2 * SEGMENT_ROWS as i64 || self.groups.contains_key(&id)
    }

    /// Returns the carry after the first `rows` rows of a segment.
    fn carry_after(&self, segment: &Computed, rows: usize, carry: &Carry) -> Result<Carry> {
        if rows == 0 {
            return Ok(carry.clone());
        }
        let value = |(index, (call, results)): (usize, (&Combination, &ArrayRef))| match call {
            Combination::Rank => {
                let own = ScalarValue::from(rows as u64).cast_to(results.data_type())?;
                carry.get(index).map_or(Ok(own.clone()), |earlier| earlier.add(&own))
            }
            _ => ScalarValue::try_from_array(results, rows - 1),
        };
        let values = self.calls.iter().zip(&segment.results).enumerate().map(value);
        values.collect::<Result<_, _>>().map_err(failed)
    }

    /// Turns the results that a segment would have alone into those within its group.
    pub(super) fn add_carry(&self, results: &mut [ArrayRef], carry: &[ScalarValue]) -> Result<()> {
        for ((call, results), carry) in self.calls.iter().zip(results).zip(carry) {
            if !carry.is_null() {
                *results = call.apply(results, carry).map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Returns an estimate of the memory in use, with 128 bytes for a sort key and its tree entry.
    pub(super) fn memory_bytes(&self) -> usize {
        self.segments * (128 + self.calls.len() * size_of::<ScalarValue>())
    }
}

fn failed(error: datafusion::error::DataFusionError) -> Error {
    Error::compute("continue the results of an OVER function", error)
}

impl OverAggregate {
    /// Appends the changes of a group's results to `output`.
    pub(super) fn compare_segments(
        &self,
        cumulative: &mut Cumulative,
        id: u32,
        mut changes: Vec<Change>,
        output: &mut Changes,
    ) -> Result<()> {
        let groups = &self.groups;
        changes.sort_unstable_by(|one, other| groups.row(one.place).cmp(groups.row(other.place)));
        let mut changes = &changes[..];
        let mut segments = cumulative.groups.remove(&id).unwrap_or_default();
        cumulative.segments -= segments.len();
        // The next segment with its old and its new carry, if these differ.
        let mut next: Option<(Box<[u8]>, [Carry; 2])> = None;
        let with_change = |change: &Change, segments: &Segments| {
            let earlier = (Bound::Unbounded, Bound::Included(groups.order_of(change.place)));
            let found = segments.range::<[u8], _>(earlier).next_back();
            let (start, carry) =
                found.map(|(start, carry)| (start.clone(), carry.clone())).unwrap_or_default();
            (start, [carry.clone(), carry])
        };
        while let Some((start, [old_carry, new_carry])) =
            next.take().or_else(|| Some(with_change(changes.first()?, &segments)))
        {
            let later = (Bound::Excluded(&*start), Bound::Unbounded);
            let end = segments.range::<[u8], _>(later).next().map(|(end, _)| end.clone());
            let is_within = |place| end.as_deref().is_none_or(|end| groups.order_of(place) < end);
            let rows = groups.rows_from(id, &start).take_while(|row| is_within(row.place));
            let (own, rest) =
                changes.split_at(changes.partition_point(|change| is_within(change.place)));
            changes = rest;
            let [before, after] = versions(groups, rows.copied().collect(), own, usize::MAX);
            let before =
                self.compute(id, before, |results| cumulative.add_carry(results, &old_carry))?;
            let after =
                self.compute(id, after, |results| cumulative.add_carry(results, &new_carry))?;
            for first in self.cuts(&after) {
                let carry = cumulative.carry_after(&after, first, &new_carry)?;
                segments.insert(groups.order_of(after.places[first]).into(), carry);
            }
            if after.places.len() < SEGMENT_ROWS / 4 {
                segments.remove(&start);
            }
            if let Some(end) = end {
                let old = cumulative.carry_after(&before, before.places.len(), &old_carry)?;
                let new = cumulative.carry_after(&after, after.places.len(), &new_carry)?;
                segments.insert(end.clone(), new.clone());
                next = (old != new).then_some((end, [old, new]));
            }
            self.compare(id, before, after, output);
        }
        if !segments.is_empty() && !groups.group(id).is_empty() {
            cumulative.segments += segments.len();
            cumulative.groups.insert(id, segments);
        }
        Ok(())
    }

    /// Returns the rows at which new segments begin, if a segment has grown too long.
    fn cuts(&self, segment: &Computed) -> Vec<usize> {
        let order = |row: usize| self.groups.order_of(segment.places[row]);
        let last = segment.places.len().saturating_sub(SEGMENT_ROWS);
        let after =
            |cut: &usize| (cut + SEGMENT_ROWS..last).find(|row| order(row - 1) != order(*row));
        std::iter::successors(Some(0), after).skip(1).collect()
    }
}
