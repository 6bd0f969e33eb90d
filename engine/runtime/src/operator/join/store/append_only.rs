//! The stored rows of an append-only input, in arrival order.

use std::collections::VecDeque;
use std::time::Duration;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::table::RowTable;
use crate::state::table::slots::ChangedSlots;
use crate::state::table::ttl::{Ttl, take_times, with_times, without_times};

/// The rows of an append-only side. Dropping the oldest rows renumbers the others.
pub(crate) struct AppendOnlyRows {
    pub(crate) table: RowTable,
    pub(crate) changed: ChangedSlots,
    ttl: Option<Ttl>,
    /// With a TTL, the arrival times in runs: the time of a run's first row, and the row number
    /// after its last. A run spans less than one sweep interval.
    runs: VecDeque<(TimestampMs, usize)>,
}

impl AppendOnlyRows {
    pub(crate) fn new(ttl: Option<Duration>) -> Self {
        let (table, changed, runs) = Default::default();
        Self { table, changed, ttl: ttl.map(Ttl::new), runs }
    }

    /// Appends rows with the hashes of their keys.
    pub(crate) fn push(
        &mut self,
        rows: &RecordBatch,
        hashes: &[u64],
        now: TimestampMs,
    ) -> Result<()> {
        self.table.push(rows, hashes)?;
        if let (Some(ttl), Some((first, end))) = (&mut self.ttl, self.runs.back_mut())
            && now < first.saturating_add(ttl.interval_ms())
        {
            *end = self.table.len();
            ttl.plan(now);
        } else {
            self.end_run(now);
        }
        Ok(())
    }

    /// Closes a run over the rows that do not belong to one yet.
    pub(crate) fn end_run(&mut self, first: TimestampMs) {
        if let Some(ttl) = &mut self.ttl {
            self.runs.push_back((first, self.table.len()));
            ttl.plan(first);
        }
    }

    /// Drops all rows.
    pub(crate) fn clear(&mut self) {
        self.changed.drop_first(std::mem::take(&mut self.table).len());
        self.runs.clear();
    }

    pub(crate) fn ttl(&self) -> Option<Duration> {
        self.ttl.as_ref().map(Ttl::length)
    }

    pub(crate) fn next_sweep(&self) -> Option<TimestampMs> {
        self.ttl.as_ref()?.next_sweep()
    }

    /// Drops the expired rows, and returns their number.
    pub(crate) fn sweep(&mut self, now: TimestampMs) -> usize {
        let Some(ttl) = &mut self.ttl else { return 0 };
        let old = ttl.sweep(now).saturating_sub(ttl.interval_ms());
        let last_old = self.runs.iter().take_while(|(first, _)| *first <= old).last();
        let dropped = last_old.map_or(0, |(_, end)| *end);
        self.drop_first(dropped);
        if let Some(ttl) = self.ttl.as_mut().filter(|_| self.table.len() > 0) {
            ttl.plan(now);
        }
        dropped
    }

    /// Drops the first `count` rows.
    pub(crate) fn drop_first(&mut self, count: usize) {
        if count > 0 {
            self.table.drop_first(count);
        }
        self.runs.retain(|(_, end)| *end > count);
        self.runs.iter_mut().for_each(|(_, end)| *end -= count);
        self.changed.drop_first(count);
    }

    /// Appends the start time of each row's run, if known. `numbers` must be ascending.
    pub(crate) fn with_times(&self, rows: RecordBatch, numbers: &[u32]) -> Result<RecordBatch> {
        let run = |number: &u32| self.runs.partition_point(|(_, end)| *end <= *number as usize);
        if numbers.last().is_none_or(|last| run(last) == self.runs.len()) {
            return without_times(rows);
        }
        with_times(rows, numbers.iter().map(|number| self.runs[run(number)].0))
    }
}

/// Splits restored rows into runs by arrival time, oldest first. Rows without a time come last.
pub(crate) fn runs_of(saved: Vec<RecordBatch>) -> Result<Vec<(Option<TimestampMs>, RecordBatch)>> {
    let mut runs = Vec::new();
    for mut rows in saved {
        let Some(times) = take_times(&mut rows) else {
            runs.push((None, rows));
            continue;
        };
        for time in times.values().iter().collect::<std::collections::BTreeSet<_>>() {
            let run = filter_record_batch(
                &rows,
                &BooleanArray::from_unary(&times, |other| other == *time),
            );
            runs.push((
                Some(*time),
                run.map_err(|error| Error::compute("order rows by their age", error))?,
            ));
        }
    }
    runs.sort_by_key(|(time, _)| time.unwrap_or(TimestampMs::MAX));
    Ok(runs)
}
