//! Remembers a reader's positions at each barrier until the checkpoint is committed.

use std::collections::VecDeque;

use rainstorm_core::Epoch;
use rainstorm_core::connector::{SourceReader, Split};

/// One checkpoint is in progress at a time, so older ones were aborted or have been superseded.
const UNCOMMITTED_MAX: usize = 4;

/// A reader, and its positions at the latest barriers.
pub(super) struct CheckpointedReader {
    pub(super) reader: Box<dyn SourceReader>,
    uncommitted: VecDeque<(Epoch, Vec<Split>)>,
}

impl CheckpointedReader {
    pub(super) fn new(reader: Box<dyn SourceReader>) -> Self {
        Self { reader, uncommitted: VecDeque::new() }
    }

    /// Records the positions at a barrier, or at the end of the task.
    pub(super) fn passed(&mut self, epoch: Epoch, splits: Vec<Split>) {
        if self.uncommitted.len() == UNCOMMITTED_MAX {
            self.uncommitted.pop_front();
        }
        self.uncommitted.push_back((epoch, splits));
    }

    /// Gives the reader the positions of a committed checkpoint. The positions at the end of a task
    /// belong to every later checkpoint, so the numbers need not be equal.
    pub(super) fn committed(&mut self, epoch: Epoch) {
        let covered = self.uncommitted.partition_point(|(passed, _)| *passed <= epoch);
        let newest = self.uncommitted.drain(..covered).next_back();
        if let Some((_, splits)) = newest.filter(|(_, splits)| !splits.is_empty()) {
            self.reader.checkpoint_committed(&splits);
        }
    }
}
