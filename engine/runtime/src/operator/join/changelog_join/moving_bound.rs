//! Keeps the left rows in order for a filter such as `x > (SELECT AVG(x) …)`.
//!
//! That is a semi join without a key, whose right side replaces its one row again and again. Only
//! the left rows between the old and the new bound can change their match counts, so no other pairs
//! are formed. The join's predicate still decides each pair. The index is never saved.

use std::collections::BTreeSet;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use arrow::compute::{SortOptions, cast};
use arrow::datatypes::{DataType, Float64Type};
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::columns::normalise;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::ChangelogJoinSpec;
use rainstorm_core::memory::generated;
use rainstorm_core::work;

use crate::operator::join::probe::comparison::inequality;
use crate::operator::join::probe::shape::JoinShape;
use crate::operator::join::store::side::{InputRows, SideStore};
use crate::state::memory::row_codec::RowCodec;

const LEFT: usize = 0;
const RIGHT: usize = 1;

/// The first bytes of a value's encoding. A larger value never has a smaller position.
type Position = [u8; 20];

/// The left rows of a join, ordered by their operand.
pub(super) struct MovingBound {
    operands: [PhysicalExprRef; 2],
    codec: RowCodec,
    /// The position and the number of each row whose operand is not NULL. It is `None` until the
    /// bound first moves, and while an operand cannot be computed.
    rows: Option<BTreeSet<(Position, u32)>>,
}

impl MovingBound {
    /// Returns `None` unless the join only selects left rows by one inequality.
    pub(super) fn new(spec: &ChangelogJoinSpec, shape: &JoinShape) -> Option<Self> {
        if !spec.on.is_empty() || shape.emits_pairs() || shape.roles[RIGHT].is_tracked() {
            return None;
        }
        let operands = inequality(spec.filter.as_ref()?, shape.schemas[LEFT].fields().len())?;
        let kind = operands[LEFT].data_type(&shape.schemas[LEFT]).ok()?;
        let is_time = kind.is_temporal() && !matches!(kind, DataType::Interval(_));
        if !(kind.is_numeric() || is_time || kind.is_string()) {
            return None;
        }
        let field = [(kind, SortOptions::default())];
        let codec = RowCodec::compact(&field).or_else(|| RowCodec::new(&field).ok())?;
        Some(Self { operands, codec, rows: None })
    }

    /// Returns whether a batch of a side may just move the bound, and so must be joined as a whole.
    pub(super) fn may_move(side: usize, batch: &Batch) -> bool {
        let weights = batch.weights().filter(|_| side == RIGHT);
        weights.is_some_and(|it| it.values().iter().map(|it| i64::from(*it)).sum::<i64>() == 0)
    }

    /// Drops the index, because the stored rows have changed without notice.
    pub(super) fn clear(&mut self) {
        self.rows = None;
    }

    /// Returns the left rows that may match only some of these right rows. Returns `None` if all left
    /// rows must be examined, as when the first bound arrives.
    pub(super) fn crossing(
        &mut self,
        right: &InputRows,
        left: &SideStore,
        shape: &JoinShape,
    ) -> Option<Vec<u32>> {
        let weights = right.weights.as_ref()?.iter().map(|it| i64::from(*it));
        let bounds = self.values(RIGHT, &right.rows).filter(|_| weights.sum::<i64>() == 0)?;
        let positions = self.positions(&bounds).filter(|_| !has_nan(&bounds))?;
        let positions: Vec<Position> = positions.into_iter().collect::<Option<_>>()?;
        let range = (*positions.iter().min()?, 0)..=(*positions.iter().max()?, u32::MAX);
        if self.rows.is_none() {
            self.rows = Some(BTreeSet::new());
            for numbers in left.numbers().chunks(TARGET_BATCH_ROWS) {
                match left.gather(&shape.schemas[LEFT], numbers) {
                    Ok(rows) => self.update(&rows, numbers, left),
                    Err(_) => self.clear(),
                }
            }
        }
        Some(self.rows.as_ref()?.range(range).map(|(_, number)| *number).collect())
    }

    /// Updates the index for left rows that have just been stored or removed.
    pub(super) fn update(&mut self, rows: &RecordBatch, numbers: &[u32], left: &SideStore) {
        let Some(mut index) = self.rows.take() else { return };
        work::count(numbers.len());
        let values = self.values(LEFT, rows);
        let Some(positions) = values.and_then(|values| self.positions(&values)) else { return };
        for entry in positions.into_iter().zip(numbers).filter_map(|(it, row)| Some((it?, *row))) {
            if left.copies(entry.1) > 0 {
                index.insert(entry);
            } else {
                index.remove(&entry);
            }
        }
        self.rows = Some(index);
    }

    /// Evaluates an operand. The pairs that the join then forms report any error.
    fn values(&self, side: usize, rows: &RecordBatch) -> Option<ArrayRef> {
        generated::evaluate(&self.operands[side], rows).ok()?.into_array(rows.num_rows()).ok()
    }

    fn positions(&mut self, values: &ArrayRef) -> Option<Vec<Option<Position>>> {
        self.codec.encode(&[normalise(values)], None).ok()?;
        let position = |row: usize| {
            let bytes = self.codec.row(row);
            std::array::from_fn(|index| bytes.get(index).copied().unwrap_or(0))
        };
        Some((0..values.len()).map(|row| values.is_valid(row).then(|| position(row))).collect())
    }

    /// Returns an estimate of the memory in use, assuming half-full tree nodes.
    pub(super) fn memory_bytes(&self) -> usize {
        self.rows.as_ref().map_or(0, |rows| 2 * rows.len() * size_of::<(Position, u32)>())
    }
}

/// A comparison may order a NaN by its sign, which a position ignores.
fn has_nan(values: &ArrayRef) -> bool {
    let is_nan = |floats: ArrayRef| {
        floats.as_primitive::<Float64Type>().values().iter().any(|it| it.is_nan())
    };
    values.data_type().is_floating() && cast(values, &DataType::Float64).map_or(true, is_nan)
}
