//! Samples the rows of a snapshot.

use std::sync::Arc;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::datatypes::SchemaRef;
use futures::TryStreamExt as _;
use rainstorm_core::Result;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_macros::boxed;

use super::{Scan, ScanSpec};
use crate::rows::columns::trimmed;
use crate::snapshot::Snapshot;

/// The most pieces and rows that are read.
const PIECES_MAX: usize = 32;
const READ_ROWS_MAX: usize = 1 << 20;
/// The size of a sample.
const SAMPLE_ROWS: usize = 64 << 10;
const SAMPLE_BYTES_MAX: usize = 16 << 20;
const BLOCK_ROWS: usize = 256;

impl Snapshot {
    /// Returns blocks of consecutive rows from all over the relation, and the number of all its rows. That
    /// number is exact for a small relation.
    ///
    /// # Errors
    /// `Storage`; `Invalid` if the columns do not fit.
    #[boxed]
    pub async fn sample(
        &self,
        columns: &SchemaRef,
        context: &ConnectorContext,
    ) -> Result<(Vec<RecordBatch>, u64)> {
        self.sample_of(READ_ROWS_MAX, columns, context).await
    }

    /// Like [`sample`](Self::sample), but reads only about as many rows as it returns. They are the first of
    /// each piece.
    ///
    /// # Errors
    /// `Storage`; `Invalid` if the columns do not fit.
    #[doc(hidden)]
    #[boxed]
    pub async fn quick_sample(
        &self,
        columns: &SchemaRef,
        context: &ConnectorContext,
    ) -> Result<(Vec<RecordBatch>, u64)> {
        self.sample_of(SAMPLE_ROWS, columns, context).await
    }

    async fn sample_of(
        &self,
        read_rows: usize,
        columns: &SchemaRef,
        context: &ConnectorContext,
    ) -> Result<(Vec<RecordBatch>, u64)> {
        let scan = Scan::new(&ScanSpec::of_columns(&self.relation, columns), self, context)?;
        let pieces = Arc::new(scan).pieces(PIECES_MAX).await?;
        let step = pieces.len().div_ceil(PIECES_MAX).max(1);
        let stride = (self.estimated_rows() as usize).clamp(1, read_rows).div_ceil(SAMPLE_ROWS);
        let (mut blocks, mut seen_blocks, mut rows, mut bytes) = (Vec::new(), 0, 0, 0);
        let (pieces, mut is_exact) = (pieces.into_iter().step_by(step), step == 1);
        for (left, mut piece) in (1..=pieces.len()).rev().zip(pieces) {
            // Each piece gets an equal share of what the earlier ones have left.
            let rows_max = rows + read_rows.saturating_sub(rows) / left;
            let bytes_max = bytes + SAMPLE_BYTES_MAX.saturating_sub(bytes) / left;
            while let Some(batch) = piece.try_next().await? {
                for first in (0..batch.num_rows()).step_by(BLOCK_ROWS) {
                    if seen_blocks % stride == 0 && bytes <= bytes_max {
                        let end = batch.num_rows().min(first + BLOCK_ROWS);
                        let block = UInt32Array::from_iter_values(first as u32..end as u32);
                        let block = trimmed(batch.take(&block)?.rows())?;
                        bytes += row_bytes(&block);
                        blocks.push(block);
                    }
                    seen_blocks += 1;
                }
                rows += batch.num_rows();
                if rows > rows_max || bytes > bytes_max {
                    is_exact = false;
                    break;
                }
            }
        }
        Ok((blocks, if is_exact { rows as u64 } else { self.estimated_rows() }))
    }
}
