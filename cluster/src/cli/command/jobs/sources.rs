//! The rows that jobs have read, accepted and rejected, and their lag, for each source table.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ListArray, RecordBatch, StringArray, StructArray, UInt64Array,
};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::Field;
use arrow::error::ArrowError;
use rainstorm_proto::client::Job;
use rainstorm_proto::monitor::SourceCounts;

/// Returns one row for each source.
pub(super) fn table(sources: &[SourceCounts]) -> Result<RecordBatch, ArrowError> {
    let number = |of: fn(&SourceCounts) -> u64| -> ArrayRef {
        Arc::new(UInt64Array::from_iter_values(sources.iter().map(of)))
    };
    let names = StringArray::from_iter_values(sources.iter().map(|source| &source.table));
    let lags: UInt64Array = sources.iter().map(|source| source.lag_records).collect();
    let retained: UInt64Array = sources.iter().map(|source| source.retained_bytes).collect();
    RecordBatch::try_from_iter([
        ("source", Arc::new(names) as ArrayRef),
        ("rows_read", number(SourceCounts::read_rows)),
        ("rows_accepted", number(|source| source.accepted_rows)),
        ("rows_rejected", number(|source| source.rejected_rows)),
        ("lag_records", Arc::new(lags) as ArrayRef),
        ("retained_bytes", Arc::new(retained) as ArrayRef),
    ])
}

/// Returns the [`table`] of each job as an array of rows.
pub(super) fn lists(jobs: &[Job]) -> Result<ArrayRef, ArrowError> {
    let all: Vec<_> = jobs.iter().flat_map(|job| job.sources.iter().cloned()).collect();
    let rows = StructArray::from(table(&all)?);
    let element = Arc::new(Field::new_list_field(rows.data_type().clone(), true));
    let offsets = OffsetBuffer::from_lengths(jobs.iter().map(|job| job.sources.len()));
    Ok(Arc::new(ListArray::try_new(element, offsets, Arc::new(rows), None)?))
}

/// Returns the total lag of each job, over the sources that know theirs.
pub(super) fn lags(jobs: &[Job]) -> ArrayRef {
    let lag = |job: &Job| job.sources.iter().filter_map(|it| it.lag_records).reduce(|a, b| a + b);
    Arc::new(jobs.iter().map(lag).collect::<UInt64Array>())
}

/// Adds up one count over the sources of a job.
pub(super) fn sum(job: &Job, count: fn(&SourceCounts) -> u64) -> u64 {
    job.sources.iter().map(count).sum()
}
