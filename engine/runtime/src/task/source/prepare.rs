//! Turns what a reader has read into the rows that a task processes.

use arrow::array::RecordBatch;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::{RejectedRow, RowDetails};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::time::TimestampMs;

use crate::reject::{DeadLetter, RowFilter};
use crate::task::chain::{Chain, Step};

/// The rows of one read, after [`Preparer::prepare`].
#[derive(Debug)]
pub(crate) struct Prepared {
    /// The rows with their weights and computed columns; `None` if no row is left.
    pub(crate) batch: Option<Batch>,
    /// The number of rows that were not rejected, which is what a pushed-down limit counts.
    pub(crate) accepted_rows: u64,
}

/// Removes the rejected rows from the reads of one subtask, and runs [`SourceSpec::steps`] on the
/// others. An error in those steps belongs to the query, and fails the job.
pub(crate) struct Preparer {
    row_filter: RowFilter,
    chain: Chain,
}

impl Preparer {
    /// Creates the preparer of a source. `chain` has the operators of [`SourceSpec::steps`].
    pub(crate) fn new(spec: &SourceSpec, mut chain: Chain) -> Result<Self> {
        chain.expect_deletions(|_| spec.deletes_by_key());
        Ok(Self { row_filter: RowFilter::new(spec)?, chain })
    }

    /// Keeps a dead letter for each rejected row. The task takes them after each event.
    pub(crate) fn keep_dead_letters(&mut self) {
        self.row_filter.keep_letters();
    }

    /// Returns the dead letters since the last call.
    pub(crate) fn take_dead_letters(&mut self) -> Vec<DeadLetter> {
        self.row_filter.take_letters()
    }

    /// Returns the rows that a view has skipped since the last call.
    pub(crate) fn take_skipped(&mut self) -> Result<Vec<RecordBatch>> {
        self.chain.take_skipped()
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
        let batch = self.row_filter.admit(rows, details, now)?;
        let accepted_rows = batch.num_rows() as u64;
        if accepted_rows == 0 {
            return Ok(Prepared { batch: None, accepted_rows });
        }
        Ok(Prepared { batch: self.chain.run(Step::Rows(0, batch), now)?.pop(), accepted_rows })
    }

    /// Handles the malformed input of a read that returned no batch.
    ///
    /// # Errors
    /// `MalformedRow` if the policy is to fail.
    pub(crate) fn reject(&mut self, rejected: Vec<RejectedRow>, now: TimestampMs) -> Result<()> {
        self.row_filter.reject(rejected, now)
    }

    /// Returns the number of rows that were rejected so far.
    pub(crate) fn rejected_rows(&self) -> u64 {
        self.rejected_rows_with(0)
    }

    /// Like [`rejected_rows`](Self::rejected_rows), for readers that count `skipped` rows
    /// themselves. Such a reader reports either all of these rows or none.
    pub(crate) fn rejected_rows_with(&self, skipped: u64) -> u64 {
        self.row_filter.rejected_rows(skipped)
    }
}
