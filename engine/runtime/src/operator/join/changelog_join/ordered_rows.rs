//! An index of the stored rows of one side, by their key and the value of an operand. It is never saved.

use std::collections::BTreeSet;

use arrow::array::{Array as _, ArrayRef, RecordBatch};
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, SchemaRef};
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::batch::columns::normalise;
use rainstorm_core::hash::hash_keys;
use rainstorm_core::memory::generated;
use rainstorm_core::work;

use crate::operator::join::store::side::SideStore;
use crate::state::memory::row_codec::RowCodec;

/// The first bytes of a value's encoding. A larger value never has a smaller position.
pub(super) type Position = [u8; 20];
/// The hash of a row's key, the position of its operand, and its number.
type Entry = (u64, Position, u32);

/// The rows of a side whose operand is not NULL.
pub(super) struct OrderedRows {
    operand: PhysicalExprRef,
    pub(super) data_type: DataType,
    codec: RowCodec,
    /// `None` until it is built, and while an operand cannot be computed.
    rows: Option<BTreeSet<Entry>>,
}

impl OrderedRows {
    /// Returns `None` if the operand's type has no such order.
    pub(super) fn new(operand: &PhysicalExprRef, schema: &SchemaRef) -> Option<Self> {
        let data_type = operand.data_type(schema).ok()?;
        let is_time = data_type.is_temporal() && !matches!(data_type, DataType::Interval(_));
        if !(data_type.is_numeric() || is_time || data_type.is_string()) {
            return None;
        }
        let field = [(data_type.clone(), SortOptions::default())];
        let codec = RowCodec::compact(&field).or_else(|| RowCodec::new(&field).ok())?;
        Some(Self { operand: operand.clone(), data_type, codec, rows: None })
    }

    pub(super) fn is_built(&self) -> bool {
        self.rows.is_some()
    }

    pub(super) fn clear(&mut self) {
        self.rows = None;
    }

    /// Indexes all rows of a side with these key columns.
    pub(super) fn build(&mut self, store: &SideStore, schema: &SchemaRef, keys: &[usize]) {
        self.rows = Some(BTreeSet::new());
        for numbers in store.numbers().chunks(TARGET_BATCH_ROWS) {
            let rows = store.gather(schema, numbers);
            match rows.and_then(|rows| Ok((hash_keys(&rows, keys)?, rows))) {
                Ok((hashes, rows)) => self.update(&rows, &hashes, numbers, store),
                Err(_) => self.clear(),
            }
        }
    }

    /// Updates the index for rows that have just been stored or removed.
    pub(super) fn update(
        &mut self,
        rows: &RecordBatch,
        hashes: &[u64],
        numbers: &[u32],
        store: &SideStore,
    ) {
        let Some(mut index) = self.rows.take() else { return };
        work::count(numbers.len());
        let values = values(&self.operand, rows);
        let Some(positions) = values.and_then(|values| self.positions(&values)) else { return };
        for ((position, hash), number) in positions.into_iter().zip(hashes).zip(numbers) {
            let Some(position) = position else { continue };
            if store.copies(*number) > 0 {
                index.insert((*hash, position, *number));
            } else {
                index.remove(&(*hash, position, *number));
            }
        }
        self.rows = Some(index);
    }

    /// Returns the position of each value that is not NULL.
    pub(super) fn positions(&mut self, values: &ArrayRef) -> Option<Vec<Option<Position>>> {
        self.codec.encode(&[normalise(values)], None).ok()?;
        let position = |row: usize| {
            let bytes = self.codec.row(row);
            std::array::from_fn(|index| bytes.get(index).copied().unwrap_or(0))
        };
        Some((0..values.len()).map(|row| values.is_valid(row).then(|| position(row))).collect())
    }

    /// Returns the numbers of the rows with a hash, from one position up to another that is not smaller.
    pub(super) fn between(
        &self,
        hash: u64,
        [first, last]: [Position; 2],
    ) -> impl Iterator<Item = u32> {
        let range = (hash, first, 0)..=(hash, last, u32::MAX);
        self.rows.iter().flat_map(move |rows| rows.range(range.clone())).map(|entry| entry.2)
    }

    /// Returns an estimate of the memory in use, assuming half-full tree nodes.
    pub(super) fn memory_bytes(&self) -> usize {
        self.rows.as_ref().map_or(0, |rows| 2 * rows.len() * size_of::<Entry>())
    }
}

/// Evaluates an operand. If that fails, the join forms all pairs, and these report the error.
pub(super) fn values(operand: &PhysicalExprRef, rows: &RecordBatch) -> Option<ArrayRef> {
    generated::evaluate(operand, rows).ok()?.into_array(rows.num_rows()).ok()
}
