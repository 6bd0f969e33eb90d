//! The rows of a new run, on their way into a checkpoint.

use std::sync::Arc;

use arrow::array::UInt64Array;
use arrow::buffer::BooleanBuffer;
use rainstorm_core::Result;

use super::blocks::Blocks;
use super::layout::TableLayout;
use crate::state::table::columns::with_column;
use crate::state::{StateKind, StateTable};

/// The decoded size of a piece.
const PIECE_BYTES: usize = 2 << 20;

/// A delta whose rows are on local disk. It is read piece by piece, so it may exceed the memory.
///
/// No tombstone of the same or an earlier snapshot names its slots, so it may precede them.
#[derive(Debug, Clone)]
pub struct SpilledDelta {
    pub(super) layout: TableLayout,
    pub(super) blocks: Arc<Blocks>,
    /// The rows that were live at the barrier.
    pub(super) live: BooleanBuffer,
    pub(super) first_slot: u64,
    pub(super) subtask: u32,
    pub(super) key_group_count: u16,
    pub(super) next_block: usize,
}

impl SpilledDelta {
    /// Reads the next piece, of a few megabytes; `None` after the last. It blocks the thread.
    ///
    /// # Errors
    /// `External` if the disk fails.
    pub fn next_piece(&mut self) -> Result<Option<StateTable>> {
        let (mut numbers, mut bytes) = (Vec::new(), 0);
        while bytes < PIECE_BYTES
            && let Some(block) = self.blocks.all.get(self.next_block)
        {
            let before = numbers.len();
            numbers.extend(block.rows.clone().filter(|row| self.live.value(*row as usize)));
            bytes += (numbers.len() - before) * block.row_bytes;
            self.next_block += 1;
        }
        if numbers.is_empty() {
            return Ok(None);
        }
        let rows = self.blocks.read(&numbers)?;
        let slots: Vec<u64> = numbers.iter().map(|row| self.first_slot + u64::from(*row)).collect();
        Ok(Some(StateTable {
            name: self.layout.name.to_owned(),
            version: self.layout.version,
            kind: StateKind::Delta { subtask: self.subtask },
            key_groups: Some(self.layout.key_groups(&rows, self.key_group_count)?),
            rows: with_column(rows, "$slot", Arc::new(UInt64Array::from(slots)))?,
        }))
    }
}
