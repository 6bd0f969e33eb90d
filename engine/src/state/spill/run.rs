//! One run: rows of a state table in a spill file, sorted by the positions of their keys.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{BooleanBufferBuilder, RecordBatch, UInt32Array};
use arrow::buffer::BooleanBuffer;
use arrow::compute::take_arrays;
use arrow::error::ArrowError;

use super::Positions;
use super::agenda::Agenda;
use super::index::PositionIndex;
use crate::batch::{record_batch, views};
use crate::memory::{Extent, SpillFile};
use crate::state::checkpoint::file::block;
use crate::time::TimestampMs;
use crate::{Error, Result};

/// The immutable part of a run, which a checkpoint may still be reading after the run is dropped.
#[derive(Debug)]
pub(super) struct Blocks {
    pub(super) file: SpillFile,
    pub(super) all: Vec<Block>,
}

/// Consecutive rows that are read together.
#[derive(Debug, Clone)]
pub(super) struct Block {
    pub(super) rows: Range<u32>,
    /// The average size of its rows when they are decoded.
    pub(super) row_bytes: usize,
    pub(super) extent: Extent,
}

impl Blocks {
    /// Returns the block that contains a row.
    pub(super) fn of_row(&self, row: u32) -> &Block {
        &self.all[self.all.partition_point(|block| block.rows.end <= row)]
    }

    /// Reads rows of one block, by their numbers in the run. They keep nothing else in memory.
    pub(super) fn read(&self, block: &Block, rows: &[u32]) -> Result<RecordBatch> {
        let all = block::decode(&self.file.read(block.extent)?).map_err(failed)?;
        if rows.len() == all.num_rows() {
            return Ok(all);
        }
        let places = UInt32Array::from_iter_values(rows.iter().map(|row| row - block.rows.start));
        let columns = take_arrays(all.columns(), &places, None).map_err(failed)?;
        record_batch(all.schema(), columns.iter().map(views::own).collect(), rows.len())
            .map_err(failed)
    }
}

pub(super) fn failed(error: ArrowError) -> Error {
    Error::compute("spill state", error)
}

#[derive(Debug)]
pub(crate) struct Run {
    /// The number of its table in the operator's layout.
    pub(super) table: usize,
    pub(super) blocks: Arc<Blocks>,
    pub(super) index: PositionIndex,
    pub(super) agenda: Agenda,
    /// The processing time at which its last row expires.
    pub(super) expires_at: Option<TimestampMs>,
    /// The size of all its rows when they are decoded.
    pub(super) decoded_bytes: usize,
    /// Whether all its rows are to be fetched, so that it can be deleted.
    pub(super) is_retiring: bool,
    /// The slot of its first row in checkpoints.
    pub(super) first_slot: u64,
    /// The rows that were live at the last snapshot; `None` if the run is newer.
    pub(super) saved: Option<BooleanBuffer>,
    /// Whether rows have died since the last snapshot.
    pub(super) has_changed: bool,
    live: BooleanBufferBuilder,
    live_rows: usize,
}

impl Run {
    pub(super) fn new(table: usize, blocks: Blocks, index: PositionIndex, agenda: Agenda) -> Self {
        let rows = blocks.all.last().map_or(0, |block| block.rows.end as usize);
        let mut live = BooleanBufferBuilder::new(rows);
        live.append_n(rows, true);
        Self {
            table,
            decoded_bytes: blocks.all.iter().map(|it| it.row_bytes * it.rows.len()).sum(),
            blocks: Arc::new(blocks),
            index,
            agenda,
            expires_at: None,
            is_retiring: false,
            first_slot: 0,
            saved: None,
            has_changed: false,
            live,
            live_rows: rows,
        }
    }

    /// Returns the number of rows, including dead ones.
    pub(super) fn len(&self) -> usize {
        self.live.len()
    }

    pub(super) fn live_rows(&self) -> usize {
        self.live_rows
    }

    /// Returns an estimate of the decoded size of the live rows.
    pub(super) fn live_bytes(&self) -> usize {
        self.decoded_bytes / self.len() * self.live_rows
    }

    /// Returns a bit for each row, which is set if the row is live.
    pub(super) fn live(&self) -> BooleanBuffer {
        self.live.finish_cloned()
    }

    /// Returns the live rows whose keys may lie in `positions`.
    #[inline]
    pub(super) fn find(&self, positions: &Positions) -> impl Iterator<Item = usize> {
        let is_found =
            |row: &usize| self.index.confirms(*row, positions) && self.live.get_bit(*row);
        self.index.rows(positions).filter(is_found)
    }

    /// Returns the live rows in `positions` that must be fetched by `watermark` without any input
    /// for their keys.
    pub(super) fn due(
        &self,
        positions: &Positions,
        watermark: TimestampMs,
    ) -> impl Iterator<Item = usize> {
        let has_due = self.is_retiring || self.agenda.has_due(watermark);
        let rows = if has_due { self.index.rows(positions) } else { 0..0 };
        let is_due = self.agenda.due_at(watermark);
        rows.filter(move |row| (self.is_retiring || is_due(*row)) && self.live.get_bit(*row))
    }

    /// Marks a live row as dead.
    pub(super) fn remove(&mut self, row: u32) {
        self.live.set_bit(row as usize, false);
        self.live_rows -= 1;
        self.has_changed = true;
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.index.memory_bytes()
            + self.agenda.memory_bytes()
            + self.len() / 8 * (1 + usize::from(self.saved.is_some()))
            + size_of_val(&*self.blocks.all)
    }
}
