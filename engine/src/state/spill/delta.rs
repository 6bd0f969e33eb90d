//! The rows of a new run, on their way into a checkpoint.

use std::sync::Arc;

use arrow::array::UInt64Array;
use arrow::buffer::BooleanBuffer;
use arrow::compute::concat_batches;

use super::layout::TableLayout;
use super::run::{Blocks, failed};
use crate::Result;
use crate::state::table::columns::with_column;
use crate::state::{StateKind, StateTable};

/// The number of blocks in one piece.
const PIECE_BLOCKS: usize = 32;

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
        let (mut batches, mut slots) = (Vec::new(), Vec::new());
        while batches.len() < PIECE_BLOCKS
            && let Some(block) = self.blocks.all.get(self.next_block)
        {
            let is_live = |row: &u32| self.live.value(*row as usize);
            let rows: Vec<u32> = block.rows.clone().filter(is_live).collect();
            if !rows.is_empty() {
                batches.push(self.blocks.read(block, &rows)?);
                slots.extend(rows.iter().map(|row| self.first_slot + u64::from(*row)));
            }
            self.next_block += 1;
        }
        let Some(first) = batches.first() else { return Ok(None) };
        let rows = concat_batches(first.schema_ref(), &batches).map_err(failed)?;
        Ok(Some(StateTable {
            name: self.layout.name.to_owned(),
            version: self.layout.version,
            kind: StateKind::Delta { subtask: self.subtask },
            key_groups: Some(self.layout.key_groups(&rows, self.key_group_count)?),
            rows: with_column(rows, "$slot", Arc::new(UInt64Array::from(slots)))?,
        }))
    }
}
