//! Collects the dead letters of the operators of a chain.

use arrow::array::RecordBatch;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::graph::{OperatorNode, OperatorSpec};
use rainstorm_core::{OperatorId, Result};

use super::Chain;
use crate::operator::skipped_rows;
use crate::reject::{DeadLetter, late_letters, letters_of};

/// Returns the id under which an operator reports errors. `Materialize` retracts those of the
/// non-deterministic call before it, so the two share an id.
pub(super) fn origin_of(node: &OperatorNode) -> OperatorId {
    match &node.spec {
        OperatorSpec::PythonCall(call) if !call.repeats => OperatorId(0),
        OperatorSpec::Materialize(_) => OperatorId(0),
        _ => node.id,
    }
}

impl Chain {
    /// Sets whether the error of a row says that `ON ERROR SKIP` would avoid it.
    pub(crate) fn suggest_skipping(&mut self, suggests: bool) {
        self.links.iter_mut().for_each(|link| link.output.failures.suggests_skipping = suggests);
    }

    /// Returns the rows that the operators have skipped since the last call, as input for `CollectErrors`.
    pub(crate) fn take_skipped(&mut self) -> Result<Vec<RecordBatch>> {
        let mut batches = Vec::new();
        for link in &mut self.links {
            for skipped in
                std::mem::take(&mut link.output.failures.skipped).chunks(TARGET_BATCH_ROWS)
            {
                batches.push(skipped_rows(link.origin, link.name, skipped)?);
            }
        }
        Ok(batches)
    }

    /// Makes the operators keep their late rows until they are [taken](Self::take_late_letters).
    pub(crate) fn keep_late_rows(&mut self) {
        self.links.iter_mut().for_each(|link| link.output.keep_late());
    }

    /// Returns a dead letter for each late row since the last call.
    pub(crate) fn take_late_letters(&mut self) -> Result<Vec<DeadLetter>> {
        let mut letters = Vec::new();
        for link in &mut self.links {
            for rows in link.output.take_late() {
                letters.extend(late_letters(link.name, &rows)?);
            }
        }
        Ok(letters)
    }

    /// Returns a dead letter for each row on which a function has failed since the last call.
    pub(crate) fn take_failed_letters(&mut self) -> Result<Vec<DeadLetter>> {
        let mut letters = Vec::new();
        for link in &mut self.links {
            for (rows, reason) in link.output.take_failed() {
                letters.extend(letters_of(link.name, &rows, &reason)?);
            }
        }
        Ok(letters)
    }
}
