//! One run: rows of a state table in a spill file, sorted by the positions of their keys.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;
use rainstorm_core::Result;
use rainstorm_core::time::TimestampMs;

use super::Positions;
use super::agenda::Agenda;
use super::blocks::Blocks;
use super::index::{PositionIndex, StoredIndex};

#[derive(Debug)]
pub(crate) struct Run {
    /// The number of its table in the operator's layout.
    pub(super) table: usize,
    pub(super) blocks: Arc<Blocks>,
    /// `None` once it has been dropped to save memory. Each use then reads it from the file.
    pub(super) index: Option<PositionIndex>,
    stored_index: StoredIndex,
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
    pub(super) fn new(
        table: usize,
        mut blocks: Blocks,
        index: PositionIndex,
        agenda: Agenda,
    ) -> Result<Self> {
        let rows = blocks.len() as usize;
        let mut live = BooleanBufferBuilder::new(rows);
        live.append_n(rows, true);
        Ok(Self {
            table,
            stored_index: index.store(&mut blocks.file)?,
            decoded_bytes: blocks.all.iter().map(|it| it.row_bytes * it.rows.len()).sum(),
            blocks: Arc::new(blocks),
            index: Some(index),
            agenda,
            expires_at: None,
            is_retiring: false,
            first_slot: 0,
            saved: None,
            has_changed: false,
            live,
            live_rows: rows,
        })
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

    #[inline]
    pub(super) fn is_live(&self, row: usize) -> bool {
        self.live.get_bit(row)
    }

    /// Returns an index that answers at least for the positions in `span`.
    pub(super) fn index(&self, span: &Positions) -> Result<Cow<'_, PositionIndex>> {
        match &self.index {
            Some(index) => Ok(Cow::Borrowed(index)),
            None => self.stored_index.load(&self.blocks.file, span).map(Cow::Owned),
        }
    }

    /// Returns whether rows may have to be fetched by `watermark` without any input for their keys.
    pub(super) fn has_due(&self, watermark: TimestampMs) -> bool {
        self.is_retiring || self.agenda.has_due(watermark)
    }

    /// Returns the live rows in `span` that are due at `watermark`.
    pub(super) fn due(
        &self,
        index: &PositionIndex,
        span: &Positions,
        watermark: TimestampMs,
    ) -> impl Iterator<Item = usize> {
        let reached = if self.is_retiring { usize::MAX } else { self.agenda.reached(watermark) };
        index.rows(span).filter(move |row| index.level(*row) < reached && self.is_live(*row))
    }

    /// Marks a live row as dead.
    pub(super) fn remove(&mut self, row: u32) {
        self.live.set_bit(row as usize, false);
        self.live_rows -= 1;
        self.has_changed = true;
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.index.as_ref().map_or(0, PositionIndex::memory_bytes)
            + self.agenda.memory_bytes()
            + self.len() / 8 * (1 + usize::from(self.saved.is_some()))
            + size_of_val(&*self.blocks.all)
    }
}
