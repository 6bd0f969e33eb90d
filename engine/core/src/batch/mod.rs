//! [`Batch`], the unit of data between operators, and functions on its Arrow columns.

#[doc(hidden)]
pub mod by_key;
#[doc(hidden)]
pub mod columns;
#[doc(hidden)]
pub mod groups;
#[doc(hidden)]
pub mod map_entries;
mod row_kind;
pub mod size;
pub mod views;
#[doc(hidden)]
pub mod wide;
pub(crate) mod widen;

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BooleanArray, Int8Array, RecordBatch, RecordBatchOptions, UInt32Array,
    UInt64Array,
};
use arrow::compute::{filter_record_batch, take, take_arrays};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;

pub use self::row_kind::{RowKind, row_kinds};
use self::size::row_bytes;
use crate::{Error, Result};

/// The number of rows up to which small batches are coalesced, for example after partitioning.
pub const TARGET_BATCH_ROWS: usize = 8192;
/// The size in bytes at which readers end a batch of wide rows.
#[doc(hidden)]
pub const TARGET_BATCH_BYTES: usize = 8 << 20;

/// Rows of a stream, each with a weight: +1 inserts the row, and -1 retracts one equal row.
///
/// A batch without weights consists of insertions and has no overhead. Otherwise there is exactly
/// one non-null weight per row. Flink's row kinds (`+I`, `-U`, `+U`, `-D`) are only presentation:
/// sinks and clients derive them with [`row_kinds`].
#[derive(Debug, Clone)]
pub struct Batch {
    rows: RecordBatch,
    weights: Option<Int8Array>,
    /// Key columns and their hash for each row, cached by the exchange. Any operation that changes
    /// the rows drops them.
    hashes: Option<Arc<(Vec<usize>, UInt64Array)>>,
}

impl Batch {
    /// Creates a batch of insertions.
    #[must_use]
    pub fn insert(rows: RecordBatch) -> Self {
        Self { rows, weights: None, hashes: None }
    }

    /// Creates a batch of weighted changes.
    ///
    /// # Errors
    /// `Internal` unless there is one weight for every row.
    pub fn changes(rows: RecordBatch, weights: Int8Array) -> Result<Self> {
        if rows.num_rows() != weights.len() || weights.null_count() > 0 {
            return Err(Error::Internal(format!(
                "{} weights for {} rows",
                weights.len() - weights.null_count(),
                rows.num_rows()
            )));
        }
        Ok(Self { rows, weights: Some(weights), hashes: None })
    }

    /// Returns a batch with these rows and the same weights.
    ///
    /// # Errors
    /// `Internal` unless the number of rows is the same.
    pub fn with_rows(&self, rows: RecordBatch) -> Result<Self> {
        match &self.weights {
            None => Ok(Self::insert(rows)),
            Some(weights) => Self::changes(rows, weights.clone()),
        }
    }

    /// Attaches the hashes of the columns `keys`.
    #[doc(hidden)]
    pub fn with_hashes(self, keys: &[usize], hashes: UInt64Array) -> Self {
        Self { hashes: Some(Arc::new((keys.to_vec(), hashes))), ..self }
    }

    /// Returns the cached hashes of the columns `keys`, if there are any.
    #[doc(hidden)]
    pub fn hashes_of(&self, keys: &[usize]) -> Option<&UInt64Array> {
        self.hashes.as_deref().filter(|(own, _)| own == keys).map(|(_, hashes)| hashes)
    }

    /// Returns the columns whose hashes are cached, if any.
    #[doc(hidden)]
    pub fn hashed_columns(&self) -> Option<&[usize]> {
        self.hashes.as_deref().map(|(keys, _)| keys.as_slice())
    }

    /// Returns the rows.
    #[must_use]
    pub fn rows(&self) -> &RecordBatch {
        &self.rows
    }

    /// Returns the weights, or `None` if all rows are insertions.
    #[must_use]
    pub fn weights(&self) -> Option<&Int8Array> {
        self.weights.as_ref()
    }

    /// Returns rows and weights.
    #[must_use]
    pub fn into_parts(self) -> (RecordBatch, Option<Int8Array>) {
        (self.rows, self.weights)
    }

    /// Returns column `index`.
    #[must_use]
    pub fn column(&self, index: usize) -> &ArrayRef {
        self.rows.column(index)
    }

    /// Returns the rows' schema.
    #[must_use]
    pub fn schema(&self) -> SchemaRef {
        self.rows.schema()
    }

    /// Returns the number of rows.
    #[must_use]
    pub fn num_rows(&self) -> usize {
        self.rows.num_rows()
    }

    /// Returns whether there are no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.num_rows() == 0
    }

    /// Returns an estimate of the size of the rows, in bytes.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        row_bytes(&self.rows) + self.weights.as_ref().map_or(0, Array::len)
    }

    /// Returns rows `offset .. offset + length` without copying.
    #[must_use]
    pub fn slice(&self, offset: usize, length: usize) -> Self {
        Self {
            rows: self.rows.slice(offset, length),
            weights: self.weights.as_ref().map(|weights| weights.slice(offset, length)),
            hashes: None,
        }
    }

    /// Keeps the rows for which `mask` is true; null counts as false.
    ///
    /// # Errors
    /// `Compute` if Arrow's kernel fails.
    pub fn filter(&self, mask: &BooleanArray) -> Result<Self> {
        let failed = |error| Error::compute("filter a batch", error);
        let rows = filter_record_batch(&self.rows, mask).map_err(failed)?;
        let weights = match &self.weights {
            None => None,
            Some(weights) => {
                let kept = arrow::compute::filter(weights, mask).map_err(failed)?;
                Some(Int8Array::from(kept.to_data()))
            }
        };
        Ok(Self { rows, weights, hashes: None })
    }

    /// Gathers the rows at `indices`, in their order.
    ///
    /// # Errors
    /// `Compute` if Arrow's kernel fails.
    pub fn take(&self, indices: &UInt32Array) -> Result<Self> {
        let failed = |error| Error::compute("gather rows of a batch", error);
        let rows = take_arrays(self.rows.columns(), indices, None)
            .and_then(|columns| record_batch(self.rows.schema(), columns, indices.len()))
            .map_err(failed)?;
        let weights = match &self.weights {
            None => None,
            Some(weights) => {
                let taken = take(weights, indices, None).map_err(failed)?;
                Some(Int8Array::from(taken.to_data()))
            }
        };
        Ok(Self { rows, weights, hashes: None })
    }
}

/// Creates a record batch of `count` rows. `columns` may be empty, as for `COUNT(*)`.
#[doc(hidden)]
pub fn record_batch(
    schema: SchemaRef,
    columns: Vec<ArrayRef>,
    count: usize,
) -> Result<RecordBatch, ArrowError> {
    let options = RecordBatchOptions::new().with_row_count(Some(count));
    RecordBatch::try_new_with_options(schema, columns, &options)
}
