//! `SHOW JOBS`.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringArray, TimestampSecondArray, UInt64Array};
use rainstorm_core::{Error, Result};
use rainstorm_proto::client::Job;

/// Returns a row per job.
///
/// # Errors
/// `Compute` if the columns are inconsistent, which would be a bug.
pub(crate) fn rows(jobs: &[Job]) -> Result<RecordBatch> {
    let text = |get: fn(&Job) -> &str| -> ArrayRef {
        Arc::new(StringArray::from_iter_values(jobs.iter().map(get)))
    };
    let number = |get: fn(&Job) -> u64| -> ArrayRef {
        Arc::new(UInt64Array::from_iter_values(jobs.iter().map(get)))
    };
    let started = TimestampSecondArray::from_iter_values(
        jobs.iter().map(|job| job.started_ms.div_euclid(1000)),
    );
    let users = jobs.iter().map(|job| Some(&job.user).filter(|name| !name.is_empty()));
    let columns = [
        ("job", text(|job| &job.id)),
        ("state", text(|job| &job.state)),
        ("started", Arc::new(started) as ArrayRef),
        ("rows_in", number(|job| job.rows_in)),
        ("rows_out", number(|job| job.rows_out)),
        ("epoch", number(|job| job.epoch)),
        ("error", text(|job| &job.error)),
    ];
    let columns = columns.into_iter().map(|(name, values)| (name, values, false));
    let user = ("user", Arc::new(users.collect::<StringArray>()) as ArrayRef, true);
    RecordBatch::try_from_iter_with_nullable(columns.chain([user]))
        .map_err(|error| Error::compute("list jobs", error))
}
