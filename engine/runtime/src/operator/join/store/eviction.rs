//! Evicts the rows of one side that are beyond a one-sided time bound.

use arrow::compute::max;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::graph::OneSidedBound;
use rainstorm_core::time::{TimestampMs, Watermark};

use super::side::{SideStore, StoredRows};
use crate::operator::late_rows::LateRowFilter;
use crate::operator::{OperatorContext, Output};

/// Smaller sides are not checked.
const ROWS_MIN: usize = 1 << 16;

/// Evicts rows that can no longer match, whenever the side has doubled in size. A row of the other
/// side is late only if it could have matched an evicted row.
pub(crate) struct WatermarkEviction {
    bound: OneSidedBound,
    pub(crate) late_filter: LateRowFilter,
    /// The number of rows left after the last eviction.
    kept: usize,
}

impl WatermarkEviction {
    pub(crate) fn new(
        bound: OneSidedBound,
        keys: &[Vec<usize>; 2],
        context: &OperatorContext,
    ) -> Self {
        let other = 1 - bound.side;
        Self {
            bound,
            late_filter: LateRowFilter::new(&keys[other], bound.times[other], context),
            kept: 0,
        }
    }

    /// Drops the rows that could have matched an evicted row.
    pub(crate) fn admit(&mut self, side: usize, batch: Batch, out: &mut Output) -> Result<Batch> {
        if side == self.bound.side || self.late_filter.watermarks.maximum() == TimestampMs::MIN {
            return Ok(batch);
        }
        self.late_filter.admit(batch.rows(), out).map(Batch::insert)
    }

    pub(crate) fn advance(
        &mut self,
        watermark: Watermark,
        sides: &mut [SideStore; 2],
    ) -> Result<()> {
        let OneSidedBound { side, times, reach_ms } = self.bound;
        let StoredRows::AppendOnly(appended) = &mut sides[side].rows else { return Ok(()) };
        if appended.table.len() < ROWS_MIN.max(2 * self.kept) {
            return Ok(());
        }
        let mut unreached = 0;
        for rows in appended.table.batches() {
            let last = max(&milliseconds(rows.column(times[side]))?);
            let reached_until = last.map_or(TimestampMs::MIN, |last| last.saturating_add(reach_ms));
            if reached_until > watermark.0 {
                break;
            }
            self.late_filter.watermarks.advance(reached_until);
            unreached += rows.num_rows();
        }
        appended.drop_first(unreached);
        self.kept = appended.table.len();
        Ok(())
    }
}
