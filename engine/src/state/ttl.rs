//! State that is dropped some time after it was last written.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{AsArray, Int64Array, RecordBatch};
use arrow::datatypes::Int64Type;

use super::with_column;
use crate::Result;
use crate::time::TimestampMs;

/// How often old state is looked for within its time to live.
const SWEEPS_PER_TTL: i64 = 4;
/// The last column of a table that is saved with a time to live.
const WRITTEN: &str = "$written";

/// A time to live, and when to look for what has outlived it.
#[derive(Debug)]
pub(crate) struct Ttl {
    length_ms: i64,
    next_sweep: Option<TimestampMs>,
}

impl Ttl {
    pub(crate) fn new(ttl: Duration) -> Self {
        Self { length_ms: (ttl.as_millis() as i64).max(1), next_sweep: None }
    }

    /// Returns the time between two sweeps.
    pub(crate) fn interval_ms(&self) -> i64 {
        (self.length_ms / SWEEPS_PER_TTL).max(1)
    }

    pub(crate) fn next_sweep(&self) -> Option<TimestampMs> {
        self.next_sweep
    }

    /// Makes sure that another sweep comes.
    pub(crate) fn plan(&mut self, now: TimestampMs) {
        let next = now.saturating_add(self.interval_ms());
        self.next_sweep.get_or_insert(next);
    }

    /// Begins a sweep. Returns the time up to which what was written is old.
    pub(crate) fn sweep(&mut self, now: TimestampMs) -> TimestampMs {
        self.next_sweep = None;
        now.saturating_sub(self.length_ms)
    }
}

/// Adds when each row was written.
pub(crate) fn with_times(
    rows: RecordBatch,
    times: impl Iterator<Item = TimestampMs>,
) -> Result<RecordBatch> {
    with_column(rows, WRITTEN, Arc::new(Int64Array::from_iter_values(times)))
}

/// Takes that out again, where it was added.
pub(crate) fn take_times(rows: &mut RecordBatch) -> Option<Int64Array> {
    let column = rows.schema_ref().index_of(WRITTEN).ok()?;
    rows.remove_column(column).as_primitive_opt::<Int64Type>().cloned()
}
