//! State time to live (TTL): entries expire some time after their last write.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{AsArray, Int64Array, RecordBatch};
use arrow::datatypes::{Field, Int64Type, Schema};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::state::table::columns::with_column;

/// The number of sweeps for expired state per TTL period.
const SWEEPS_PER_TTL: i64 = 4;
/// The last column of a table that is saved with a time to live.
const WRITTEN: &str = "$written";

/// A TTL and the schedule of the sweeps that enforce it.
#[derive(Debug)]
pub(crate) struct Ttl {
    length_ms: i64,
    next_sweep: Option<TimestampMs>,
}

impl Ttl {
    pub(crate) fn new(ttl: Duration) -> Self {
        Self { length_ms: (ttl.as_millis() as i64).max(1), next_sweep: None }
    }

    pub(crate) fn length(&self) -> Duration {
        Duration::from_millis(self.length_ms as u64)
    }

    /// Returns the time between two sweeps.
    pub(crate) fn interval_ms(&self) -> i64 {
        (self.length_ms / SWEEPS_PER_TTL).max(1)
    }

    pub(crate) fn next_sweep(&self) -> Option<TimestampMs> {
        self.next_sweep
    }

    /// Schedules a sweep unless one is pending.
    pub(crate) fn plan(&mut self, now: TimestampMs) {
        let next = now.saturating_add(self.interval_ms());
        self.next_sweep.get_or_insert(next);
    }

    /// Begins a sweep. Entries written at or before the returned time have expired.
    pub(crate) fn sweep(&mut self, now: TimestampMs) -> TimestampMs {
        self.next_sweep = None;
        now.saturating_sub(self.length_ms)
    }
}

/// Appends the write time of each row.
pub(crate) fn with_times(
    rows: RecordBatch,
    times: impl Iterator<Item = TimestampMs>,
) -> Result<RecordBatch> {
    with_column(rows, WRITTEN, Arc::new(Int64Array::from_iter_values(times)))
}

/// Prepares rows that are saved without write times. A last user column named `$written` is
/// renamed, which is safe because columns are restored by position.
pub(crate) fn without_times(rows: RecordBatch) -> Result<RecordBatch> {
    if !ends_with_times(&rows) {
        return Ok(rows);
    }
    let mut rows = rows;
    let column = rows.remove_column(rows.num_columns() - 1);
    let mut fields = rows.schema_ref().fields().to_vec();
    fields.push(Arc::new(Field::new("", column.data_type().clone(), true)));
    RecordBatch::try_new(Arc::new(Schema::new(fields)), [rows.columns(), &[column]].concat())
        .map_err(|error| Error::compute("rename a column of state", error))
}

fn ends_with_times(rows: &RecordBatch) -> bool {
    rows.schema_ref().fields().last().is_some_and(|field| field.name() == WRITTEN)
}

/// Removes the times that [`with_times`] added.
pub(crate) fn take_times(rows: &mut RecordBatch) -> Option<Int64Array> {
    let column = ends_with_times(rows).then(|| rows.num_columns() - 1)?;
    rows.remove_column(column).as_primitive_opt::<Int64Type>().cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_of_the_user_is_not_taken_for_the_times() {
        let values = Arc::new(Int64Array::from(vec![7])) as _;
        let rows = RecordBatch::try_from_iter([(WRITTEN, values)]).unwrap();
        let mut timed = with_times(rows.clone(), [100].into_iter()).unwrap();
        assert_eq!(take_times(&mut timed), Some(Int64Array::from(vec![100])));
        assert_eq!(timed.columns(), rows.columns());
        let mut plain = without_times(rows.clone()).unwrap();
        assert_eq!(take_times(&mut plain), None);
        assert_eq!(plain.columns(), rows.columns());
    }
}
