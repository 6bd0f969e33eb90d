//! All runs of one operator: fetching keys from them, and their part in checkpoints.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use rainstorm_core::Result;
use rainstorm_core::batch::{TARGET_BATCH_ROWS, views};
use rainstorm_core::time::TimestampMs;

use super::Positions;
use super::blocks::failed;
use super::delta::SpilledDelta;
use super::layout::{SpillLayout, TableLayout};
use super::plan::{Demand, Fetch, Wanted};
use super::run::Run;
use crate::state::table::slots::SlotSet;
use crate::state::table::ttl::take_times;
use crate::state::{StateKind, StateTable, StateWriter};

/// The slots of spilled rows start here. Those below belong to the operator in memory.
pub(crate) const FIRST_SLOT: u64 = 1 << 62;
/// A run is retired when less than this fraction of its rows is live.
const LIVE_DIVISOR: usize = 4;
/// With more runs than this, small ones are retired too, because a lookup visits each run.
const RUNS_MAX: usize = 64;

/// The spilled rows of an operator. The rows of a key in one table are fetched all together.
///
/// Runs are never merged. A run that is mostly dead is *retired* instead: its rows are fetched, and
/// go into a new run with the next eviction.
#[derive(Debug)]
pub(crate) struct SpilledState {
    layout: Arc<SpillLayout>,
    /// Oldest first.
    runs: Vec<Run>,
    next_slot: u64,
    /// By table, the slots of the saved runs that were dropped since the last snapshot.
    deleted: Vec<Vec<Range<u64>>>,
}

impl SpilledState {
    pub(crate) fn new(layout: &Arc<SpillLayout>) -> Self {
        let deleted = vec![Vec::new(); layout.tables.len()];
        Self { layout: Arc::clone(layout), runs: Vec::new(), next_slot: FIRST_SLOT, deleted }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Adds new runs, and returns the decoded size of their rows.
    pub(crate) fn add(&mut self, runs: Vec<Run>) -> usize {
        let bytes = runs.iter().map(Run::live_bytes).sum();
        for mut run in runs {
            run.first_slot = self.next_slot;
            self.next_slot += run.len() as u64;
            self.runs.push(run);
        }
        bytes
    }

    /// Returns whether rows may be due at `watermark`.
    pub(crate) fn has_due(&self, watermark: TimestampMs) -> bool {
        self.runs.iter().any(|run| run.agenda.has_due(watermark))
    }

    /// See [`Fetch::plan`].
    pub(crate) fn plan(&self, demand: &Demand, span: Positions, bytes_max: usize) -> Result<Fetch> {
        Fetch::plan(&self.runs, &self.layout, demand, span, bytes_max)
    }

    /// Removes the rows of a plan, and returns those that have not expired by `now`. Nothing may
    /// have changed the runs since the plan was made, except for adding new ones.
    pub(crate) fn fetch(&mut self, plan: &Fetch, now: TimestampMs) -> Result<Vec<StateTable>> {
        let mut tables = Vec::new();
        for (run, candidates) in self.runs.iter_mut().zip(&plan.candidates) {
            let layout = &self.layout.tables[run.table];
            let planned = candidates.iter().take_while(|it| (it.1 as usize) < plan.wanted.len());
            let numbers: Vec<u32> = planned.map(|(row, _)| *row).collect();
            for numbers in numbers.chunks(TARGET_BATCH_ROWS) {
                tables.push(StateTable {
                    name: layout.name.to_owned(),
                    version: layout.version,
                    kind: StateKind::Full,
                    rows: take(run, layout, numbers, &plan.wanted, now)?,
                    key_groups: None,
                });
            }
        }
        Ok(tables)
    }

    /// Records that the rows due at `watermark` have been fetched, and drops the empty runs. Runs
    /// smaller than `small_bytes` may be retired.
    pub(crate) fn tidy(&mut self, watermark: TimestampMs, small_bytes: usize) {
        self.drop_runs(|run| run.live_rows() == 0);
        let mut excess = self.runs.len().saturating_sub(RUNS_MAX);
        let mut room = small_bytes;
        for run in &mut self.runs {
            run.agenda.complete(watermark);
            let is_small = excess > 0 && run.live_bytes() <= room;
            if is_small {
                (excess, room) = (excess - 1, room - run.live_bytes());
            }
            run.is_retiring = is_small || run.live_rows() < run.len() / LIVE_DIVISOR;
        }
    }

    /// Drops indexes from memory, oldest first, until the runs take at most `bytes_max`.
    pub(crate) fn limit_memory(&mut self, bytes_max: usize) {
        let mut excess = self.memory_bytes().saturating_sub(bytes_max);
        for run in &mut self.runs {
            let index = run.index.take_if(|_| excess > 0);
            excess = excess.saturating_sub(index.map_or(0, |index| index.memory_bytes()));
        }
    }

    /// Returns when [`expire`](Self::expire) should next be called.
    pub(crate) fn next_expiry(&self) -> Option<TimestampMs> {
        self.runs.iter().filter_map(|run| run.expires_at).min()
    }

    /// Drops the runs whose rows have all expired.
    pub(crate) fn expire(&mut self, now: TimestampMs) {
        self.drop_runs(|run| run.expires_at.is_some_and(|time| time <= now));
    }

    pub(crate) fn clear(&mut self) {
        self.drop_runs(|_| true);
    }

    fn drop_runs(&mut self, is_dropped: impl Fn(&Run) -> bool) {
        for run in self.runs.extract_if(.., |run| is_dropped(run)) {
            if run.saved.is_some() {
                self.deleted[run.table].push(run.first_slot..run.first_slot + run.len() as u64);
            }
        }
    }

    /// Writes the changes since the last snapshot: tombstones for the rows that have left the disk,
    /// and the new runs. Older runs are not read.
    pub(crate) fn snapshot(&mut self, writer: &mut StateWriter, key_groups: u16) -> Result<()> {
        for run in self.runs.iter_mut().filter(|run| run.has_changed || run.saved.is_none()) {
            let (live, first_slot) = (run.live(), run.first_slot);
            run.has_changed = false;
            if let Some(saved) = run.saved.replace(live.clone()) {
                let slot = |row: usize| first_slot + row as u64;
                let dead = &saved ^ &live;
                self.deleted[run.table].extend(dead.set_slices().map(|(a, b)| slot(a)..slot(b)));
                continue;
            }
            writer.spilled(SpilledDelta {
                layout: self.layout.tables[run.table].clone(),
                blocks: Arc::clone(&run.blocks),
                live,
                first_slot,
                subtask: writer.subtask(),
                key_group_count: key_groups,
                next_block: 0,
            });
        }
        for (table, deleted) in self.layout.tables.iter().zip(&mut self.deleted) {
            writer.tombstones(table.name, table.version, &SlotSet::of(std::mem::take(deleted)))?;
        }
        Ok(())
    }

    /// Returns the size of the files.
    pub(crate) fn disk_bytes(&self) -> u64 {
        self.runs.iter().map(|run| run.blocks.file.length()).sum()
    }

    /// Returns an estimate of the decoded size of the live rows.
    pub(crate) fn live_bytes(&self) -> usize {
        self.runs.iter().map(Run::live_bytes).sum()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.runs.iter().map(Run::memory_bytes).sum()
    }
}

/// Reads candidate rows of a run, and removes those whose keys are `wanted`. Returns them, unless
/// they have expired.
fn take(
    run: &mut Run,
    layout: &TableLayout,
    numbers: &[u32],
    wanted: &[Wanted],
    now: TimestampMs,
) -> Result<RecordBatch> {
    let rows = run.blocks.read(numbers)?;
    let times = layout.lifetime_ms.zip(take_times(&mut rows.clone()));
    let has_expired = |row: usize| {
        times.as_ref().is_some_and(|(lifetime, times)| {
            times.value(row) != TimestampMs::MIN
                && times.value(row).saturating_add(*lifetime) <= now
        })
    };
    let mut is_kept = Vec::with_capacity(numbers.len());
    for (row, position) in layout.positions(&rows)?.into_iter().enumerate() {
        let next = wanted.get(wanted.partition_point(|it| it.last < position));
        let is_wanted = next.is_some_and(|it| it.first <= position);
        if is_wanted {
            run.remove(numbers[row]);
        }
        is_kept.push(is_wanted && !has_expired(row));
    }
    let kept = filter_record_batch(&rows, &BooleanArray::from(is_kept)).map_err(failed)?;
    Ok(views::compact(&kept))
}
