//! Sorts the rows of state tables into runs.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::{interleave_record_batch, max, min};
use rainstorm_core::Result;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::memory::SpillDisk;
use rainstorm_core::time::TimestampMs;

use super::agenda::Agenda;
use super::blocks::{Blocks, failed};
use super::index::PositionIndex;
use super::layout::{SpillLayout, TableLayout};
pub(crate) use super::run::Run;
use crate::state::checkpoint::narrow::widen;
use crate::state::table::ttl::take_times;

/// Rows of this size are gathered at once, because that has a cost for each input batch.
const GATHERED_BYTES: usize = 2 << 20;
/// Rows of this size get a more exact index.
const WIDE_ROW_BYTES: usize = 64;
/// The memory that sorting takes for each row.
const SORT_BYTES: usize = 32;
/// Bounds on the memory that the rows of one run take while they are sorted.
const BUFFER_BYTES: (usize, usize) = (32 << 20, 1 << 30);

/// Buffers rows, and writes them as runs. The rows of a key keep their order.
#[derive(Debug)]
pub(crate) struct RunWriter {
    layout: Arc<SpillLayout>,
    disk: Arc<SpillDisk>,
    /// The watermark that the operator has reached.
    passed: TimestampMs,
    buffer_bytes_max: usize,
    /// The rows of each table, all with the same schema.
    buffers: Vec<Vec<RecordBatch>>,
    buffer_bytes: usize,
    runs: Vec<Run>,
}

impl RunWriter {
    /// Creates a writer that buffers about `buffer_bytes`.
    pub(crate) fn new(
        layout: &Arc<SpillLayout>,
        disk: &Arc<SpillDisk>,
        passed: TimestampMs,
        buffer_bytes: usize,
    ) -> Self {
        Self {
            layout: Arc::clone(layout),
            disk: Arc::clone(disk),
            passed,
            buffer_bytes_max: buffer_bytes.clamp(BUFFER_BYTES.0, BUFFER_BYTES.1),
            buffers: vec![Vec::new(); layout.tables.len()],
            buffer_bytes: 0,
            runs: Vec::new(),
        }
    }

    pub(crate) fn layout(&self) -> &SpillLayout {
        &self.layout
    }

    /// Adds rows of the table with this number in the layout.
    pub(crate) fn push(&mut self, table: usize, rows: &RecordBatch) -> Result<()> {
        if rows.num_rows() == 0 {
            return Ok(());
        }
        let rows = widen(rows).map_err(failed)?;
        let is_unlike = self.buffers[table].last().is_some_and(|it| it.schema() != rows.schema());
        if is_unlike || self.buffer_bytes > self.buffer_bytes_max {
            self.flush()?;
        }
        self.buffer_bytes += row_bytes(&rows) + rows.num_rows() * SORT_BYTES;
        self.buffers[table].push(rows);
        Ok(())
    }

    /// Returns the runs, oldest first.
    pub(crate) fn finish(mut self) -> Result<Vec<Run>> {
        self.flush()?;
        Ok(self.runs)
    }

    fn flush(&mut self) -> Result<()> {
        self.buffer_bytes = 0;
        for table in 0..self.buffers.len() {
            let batches = std::mem::take(&mut self.buffers[table]);
            if !batches.is_empty() {
                self.runs.push(self.write(table, &batches)?);
            }
        }
        Ok(())
    }

    fn write(&self, table: usize, batches: &[RecordBatch]) -> Result<Run> {
        let layout = &self.layout.tables[table];
        let order = sort(layout, batches)?;
        let is_wide = batches.iter().map(row_bytes).sum::<usize>() >= order.len() * WIDE_ROW_BYTES;
        let (agenda, levels) = match &layout.due {
            None => Default::default(),
            Some(due) => {
                let times = batches.iter().map(|rows| due(rows, self.passed));
                let times = times.collect::<Result<Vec<_>>>()?;
                let sorted = order.iter().map(|it| times[it.batch as usize][it.row as usize]);
                Agenda::new(sorted.collect(), self.passed)
            }
        };
        let index = PositionIndex::new(order.iter().map(|row| row.position), is_wide, levels);
        let mut run = Run::new(table, self.write_blocks(batches, &order)?, index, agenda)?;
        run.expires_at = layout.lifetime_ms.and_then(|lifetime| expiry(batches, lifetime));
        Ok(run)
    }

    fn write_blocks(&self, batches: &[RecordBatch], order: &[SortedRow]) -> Result<Blocks> {
        let bytes: usize = batches.iter().map(row_bytes).sum();
        let rows_at_once = (GATHERED_BYTES / bytes.div_ceil(order.len()).max(1)).max(1);
        let mut blocks = Blocks::create(&self.disk, batches[0].schema())?;
        let batches: Vec<&RecordBatch> = batches.iter().collect();
        for some in order.chunks(rows_at_once) {
            let places: Vec<_> = some.iter().map(|it| (it.batch as _, it.row as _)).collect();
            blocks.append(&interleave_record_batch(&batches, &places).map_err(failed)?)?;
        }
        Ok(blocks)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SortedRow {
    position: u64,
    batch: u32,
    row: u32,
}

fn sort(layout: &TableLayout, batches: &[RecordBatch]) -> Result<Vec<SortedRow>> {
    let mut order = Vec::with_capacity(batches.iter().map(RecordBatch::num_rows).sum());
    for (batch, rows) in (0..).zip(batches) {
        let positions = (0..).zip(layout.positions(rows)?);
        order.extend(positions.map(|(row, position)| SortedRow { position, batch, row }));
    }
    order.sort_unstable();
    Ok(order)
}

/// Returns when all rows have expired; `None` if the age of any is unknown.
fn expiry(batches: &[RecordBatch], lifetime_ms: i64) -> Option<TimestampMs> {
    let mut latest = TimestampMs::MIN;
    for rows in batches {
        let times = take_times(&mut rows.clone())?;
        min(&times).filter(|time| *time != TimestampMs::MIN)?;
        latest = latest.max(max(&times)?);
    }
    Some(latest.saturating_add(lifetime_ms))
}
