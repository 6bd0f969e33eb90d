//! Turns what a reader has read into the rows that a task processes.

use arrow::array::RecordBatch;

use crate::batch::Batch;
use crate::connector::{ErrorPolicy, RejectedRow, RowDetails};
use crate::graph::SourceSpec;
use crate::task::chain::{Chain, Step};
use crate::time::TimestampMs;
use crate::{Error, Result};

/// The rows of one read, after [`Preparer::prepare`].
#[derive(Debug)]
pub(crate) struct Prepared {
    /// The rows with their weights and computed columns; `None` if no row is left.
    pub(crate) batch: Option<Batch>,
    /// The number of rows that were not rejected, which is what a pushed-down limit counts.
    pub(crate) accepted_rows: u64,
}

/// Applies a table's [`ErrorPolicy`] to the reads of one subtask, and runs
/// [`SourceSpec::prepare`] on the accepted rows.
pub(crate) struct Preparer {
    chain: Chain,
    policy: ErrorPolicy,
    rejected_rows: u64,
}

impl Preparer {
    /// Creates the preparer of a source. `chain` has the operators of [`SourceSpec::prepare`].
    pub(crate) fn new(spec: &SourceSpec, chain: Chain) -> Result<Self> {
        Ok(Self { chain, policy: ErrorPolicy::of(&spec.options)?, rejected_rows: 0 })
    }

    /// Prepares the rows of one read, of which there may be none.
    ///
    /// If rows were rejected, the driver must return an event before it waits again, so that the
    /// task publishes the counts and sends the dead letters.
    ///
    /// # Errors
    /// `MalformedRow` if the policy is to fail, and errors of expressions.
    pub(crate) fn prepare(
        &mut self,
        rows: RecordBatch,
        details: RowDetails,
        now: TimestampMs,
    ) -> Result<Prepared> {
        self.reject(details.rejected, now)?;
        let accepted_rows = rows.num_rows() as u64;
        if accepted_rows == 0 {
            return Ok(Prepared { batch: None, accepted_rows });
        }
        let batch = match details.weights {
            Some(weights) => Batch::changes(rows, weights)?,
            None => Batch::insert(rows),
        };
        Ok(Prepared { batch: self.chain.run(Step::Rows(0, batch), now)?.pop(), accepted_rows })
    }

    /// Handles the malformed input of a read that returned no batch.
    ///
    /// # Errors
    /// `MalformedRow` if the policy is to fail.
    pub(crate) fn reject(&mut self, rejected: Vec<RejectedRow>, _now: TimestampMs) -> Result<()> {
        for RejectedRow { origin, reason } in rejected {
            if self.policy.fails() {
                return Err(Error::MalformedRow { location: origin.position, reason });
            }
            self.rejected_rows += 1;
        }
        Ok(())
    }

    /// Returns the number of rows that were rejected so far.
    pub(crate) fn rejected_rows(&self) -> u64 {
        self.rejected_rows
    }

    /// Like [`rejected_rows`](Self::rejected_rows), for readers that count `skipped` rows
    /// themselves. Such a reader reports either all of these rows or none.
    pub(crate) fn rejected_rows_with(&self, skipped: u64) -> u64 {
        self.rejected_rows().max(skipped)
    }
}
