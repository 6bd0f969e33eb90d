//! Tells lost chunks from those that repair only missed because they were deleted.

use std::collections::BTreeSet;

use super::id::ChunkId;
use crate::error::FsError;

/// The chunks that the previous repair pass found on no node.
#[derive(Debug, Default)]
pub(crate) struct Lost(BTreeSet<ChunkId>);

impl Lost {
    /// Returns the failures of a pass that are worth a warning. A chunk that no node has may belong
    /// to a file that was just deleted, or that a restarted master does not yet know to be deleted,
    /// so it counts only in the second pass in a row.
    pub(super) fn confirm(&mut self, failed: Vec<(ChunkId, FsError)>) -> Vec<FsError> {
        let before = std::mem::take(&mut self.0);
        let mut confirmed = Vec::new();
        for (id, error) in failed {
            let is_lost = matches!(error, FsError::Corrupt { .. });
            self.0.extend(is_lost.then_some(id));
            confirmed.extend((!is_lost || before.contains(&id)).then_some(error));
        }
        confirmed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_chunk_is_reported_from_the_second_pass_and_other_failures_at_once() {
        let id = ChunkId::of_hash([7; 32]);
        let on_no_node = || vec![(id, FsError::corrupt("chunk", "no node has an intact replica"))];
        let mut lost = Lost::default();
        let passes = [on_no_node(), Vec::new(), on_no_node(), on_no_node(), on_no_node()];
        assert_eq!(passes.map(|failed| lost.confirm(failed).len()), [0, 0, 0, 1, 1]);
        let unreachable = vec![(id, FsError::unavailable("nodes do not answer".to_owned()))];
        assert_eq!(Lost::default().confirm(unreachable).len(), 1);
    }
}
