//! Drops and counts late rows.

use arrow::array::{Array, BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::{filter_record_batch, not, take_record_batch};
use arrow::error::ArrowError;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::hash::hash_keys;
use rainstorm_core::{Error, Result};

use super::{OperatorContext, Output};
use crate::state::Counts;
use crate::state::table::watermarks::KeyGroupWatermarks;

/// Drops the rows whose time is NULL or at or below the watermark of their key group.
pub(super) struct LateRowFilter {
    pub(super) keys: Vec<usize>,
    pub(super) time: usize,
    /// The watermark of each key group.
    pub(super) watermarks: KeyGroupWatermarks,
    pub(super) counts: Counts,
}

impl LateRowFilter {
    pub(super) fn new(keys: &[usize], time: usize, context: &OperatorContext) -> Self {
        Self {
            keys: keys.to_vec(),
            time,
            watermarks: KeyGroupWatermarks::new(
                context.key_groups.clone(),
                context.key_group_count,
            ),
            counts: Counts::default(),
        }
    }

    /// Returns the rows that are on time, and counts the others.
    pub(super) fn admit(&mut self, rows: &RecordBatch, out: &mut Output) -> Result<RecordBatch> {
        without_late_rows(rows, &self.are_on_time(rows)?, out)
    }

    /// Like [`admit`](Self::admit), for rows that may have weights.
    pub(super) fn admit_changes(&mut self, batch: &Batch, out: &mut Output) -> Result<Batch> {
        let in_time = self.are_on_time(batch.rows())?;
        let rows = without_late_rows(batch.rows(), &in_time, out)?;
        if batch.weights().is_some() { batch.filter(&in_time) } else { Ok(Batch::insert(rows)) }
    }

    fn are_on_time(&mut self, rows: &RecordBatch) -> Result<BooleanArray> {
        let times = milliseconds(rows.column(self.time))?;
        let hashes =
            if self.watermarks.is_uniform() { Vec::new() } else { hash_keys(rows, &self.keys)? };
        let hash = |row: usize| hashes.get(row).copied().unwrap_or(0);
        let in_time: BooleanArray = times
            .iter()
            .enumerate()
            .map(|(row, time)| Some(!self.watermarks.has_closed(time?, hash(row))))
            .collect();
        self.counts.late_rows += in_time.false_count() as u64;
        self.counts.untimed_rows += times.null_count() as u64;
        Ok(in_time)
    }
}

/// Returns the rows for which `in_time` is true, and reports those for which it is false.
pub(super) fn without_late_rows(
    rows: &RecordBatch,
    in_time: &BooleanArray,
    out: &mut Output,
) -> Result<RecordBatch> {
    if in_time.false_count() > 0 {
        let late = || not(in_time).and_then(|late| filter_record_batch(rows, &late));
        out.push_late(|| late().map_err(failed))?;
    }
    filter_record_batch(rows, in_time).map_err(failed)
}

/// Reports the rows with these indices as late.
pub(super) fn report_late_rows(rows: &RecordBatch, late: Vec<u32>, out: &mut Output) -> Result<()> {
    if late.is_empty() {
        return Ok(());
    }
    out.push_late(|| take_record_batch(rows, &UInt32Array::from(late)).map_err(failed))
}

fn failed(error: ArrowError) -> Error {
    Error::compute("drop late rows", error)
}
