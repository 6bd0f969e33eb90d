//! The output of an operator.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use rainstorm_core::batch::Batch;
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::memory::{MemoryBudget, Reservation};
use rainstorm_core::{Error, Result};

use super::failures::Failures;

/// Emitted bytes are charged to the budget in steps of this size.
const BYTES_PER_RESERVATION: usize = 4 << 20;
/// An output is [full](Output::is_full) with this many rows, or after a batch larger than
/// `SMALL_BATCH_BYTES`.
pub(super) const FULL_ROWS: usize = 1024;
pub(super) const SMALL_BATCH_BYTES: usize = 32 << 10;

/// Collects the batches that an operator emits.
///
/// Large outputs count against the memory budget, because one call may emit an operator's whole
/// state.
#[derive(Debug, Default)]
pub struct Output {
    /// A reservation covers its own batch and the uncovered ones before it.
    pub(super) batches: VecDeque<(Batch, Option<Reservation>)>,
    /// The budget, and the consumer name that the output is charged to.
    account: Option<(Arc<MemoryBudget>, &'static str)>,
    is_paused: bool,
    unaccounted_bytes: usize,
    /// The rows that were emitted since the task last took a batch.
    pushed_rows: usize,
    /// Warnings about the input.
    pub(crate) notes: InputNotes,
    /// The late rows of the current call; `None` if they go to no table.
    late: Option<Vec<RecordBatch>>,
    /// The rows for a dead-letter table, each with its reason.
    failed: Vec<(RecordBatch, String)>,
    /// The requests that the task has yet to take.
    requests: VecDeque<RecordBatch>,
    /// The errors that the operator has put off.
    pub(crate) failures: Failures,
}

impl Output {
    /// Creates an output whose bytes are charged to `operator`.
    pub(crate) fn of(operator: &'static str, budget: Arc<MemoryBudget>) -> Self {
        Self { account: Some((budget, operator)), ..Self::default() }
    }

    /// Emits a batch; an empty one is dropped.
    ///
    /// # Errors
    /// `Memory` if the pending output exceeds the budget.
    pub fn push(&mut self, batch: Batch) -> Result<()> {
        let has_others = !self.batches.is_empty();
        if let Some((budget, operator)) = &self.account
            && has_others
            && !batch.is_empty()
        {
            self.unaccounted_bytes += batch.memory_bytes();
            if self.unaccounted_bytes > BYTES_PER_RESERVATION {
                let bytes = std::mem::take(&mut self.unaccounted_bytes);
                self.batches.push_back((batch, Some(budget.hold(operator, bytes)?)));
                return Ok(());
            }
        }
        self.push_own(batch);
        Ok(())
    }

    /// Emits rows that are moved out of the operator's state and are therefore already counted. An
    /// empty batch is dropped.
    pub fn push_own(&mut self, batch: Batch) {
        if !batch.is_empty() {
            self.pushed_rows += batch.num_rows();
            self.batches.push_back((batch, None));
        }
    }

    /// Reports rows that were dropped because they are late. `rows` is called only if late rows go
    /// to a table.
    ///
    /// # Errors
    /// Those of `rows`.
    pub fn push_late(&mut self, rows: impl FnOnce() -> Result<RecordBatch>) -> Result<()> {
        if let Some(late) = &mut self.late {
            late.push(rows()?);
        }
        Ok(())
    }

    /// Keeps late rows until they are [taken](Self::take_late).
    pub(crate) fn keep_late(&mut self) {
        self.late.get_or_insert_default();
    }

    /// Removes the late rows.
    pub(crate) fn take_late(&mut self) -> Vec<RecordBatch> {
        self.late.as_mut().map_or_default(std::mem::take)
    }

    /// Checks that the budget has room for a result of `bytes`, before it is computed.
    ///
    /// # Errors
    /// `Memory` if it does not.
    pub fn expect(&self, bytes: usize) -> Result<()> {
        match &self.account {
            Some((budget, operator)) if bytes > BYTES_PER_RESERVATION => {
                budget.hold(operator, bytes).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Signals that the current call has more to emit.
    ///
    /// The task forwards the pending batches and then calls [`Operator::resume`](super::Operator::resume), with no other
    /// input in between. A fan-out of any size therefore needs little memory.
    pub fn pause(&mut self) {
        self.is_paused = true;
    }

    /// Asks the task for a lookup or a call. The operator gets the [answers](super::Operator::answer) in the
    /// order of its requests, and meanwhile more rows.
    pub(super) fn request(&mut self, rows: RecordBatch) {
        self.requests.push_back(rows);
    }

    /// Removes the oldest request.
    pub(crate) fn take_request(&mut self) -> Option<RecordBatch> {
        self.requests.pop_front()
    }

    /// Reports rows on which a function has failed, for its dead-letter table.
    pub(super) fn push_failed(&mut self, rows: RecordBatch, reason: String) {
        self.failed.push((rows, reason));
    }

    /// Removes the rows on which a function has failed.
    pub(crate) fn take_failed(&mut self) -> Vec<(RecordBatch, String)> {
        std::mem::take(&mut self.failed)
    }

    /// Returns whether an operator that emits many batches, which may be tiny, should pause now.
    pub(super) fn is_full(&self) -> bool {
        let is_large = |(batch, _): &(Batch, _)| batch.memory_bytes() > SMALL_BATCH_BYTES;
        self.pushed_rows >= FULL_ROWS || self.batches.back().is_some_and(is_large)
    }

    /// Unites the small batches of insertions with which the output begins.
    ///
    /// # Errors
    /// `Compute` if Arrow's kernel fails.
    pub(super) fn coalesce(&mut self) -> Result<()> {
        let is_small = |batch: &Batch| batch.weights().is_none() && batch.num_rows() < FULL_ROWS;
        let count = self.batches.iter().take_while(|(batch, _)| is_small(batch)).count();
        if count > 1 {
            let small: Vec<_> =
                self.batches.drain(..count).map(|(batch, _)| batch.into_parts().0).collect();
            let rows = concat_batches(small[0].schema_ref(), &small)
                .map_err(|error| Error::compute("unite small batches", error))?;
            self.put_back(Batch::insert(rows));
        }
        Ok(())
    }

    /// Moves the batches of another output here, after [uniting](Self::coalesce) the small ones.
    ///
    /// # Errors
    /// Those of [`coalesce`](Self::coalesce) and [`push`](Self::push).
    pub(super) fn append_united(&mut self, other: &mut Self) -> Result<()> {
        other.coalesce()?;
        other.drain().try_for_each(|batch| self.push(batch))
    }

    /// Clears the pause flag. If it was set, the caller must resume the operator.
    pub(crate) fn take_pause(&mut self) -> bool {
        std::mem::take(&mut self.is_paused)
    }

    /// Removes the emitted batches, in order.
    pub fn drain(&mut self) -> impl Iterator<Item = Batch> + '_ {
        self.unaccounted_bytes = 0;
        self.pushed_rows = 0;
        std::iter::from_fn(|| self.batches.pop_front().map(|(batch, _)| batch))
    }

    /// Puts rows that were removed back in front.
    pub(crate) fn put_back(&mut self, batch: Batch) {
        self.batches.push_front((batch, None));
    }

    /// Returns whether there are no pending batches or requests, and the operator is not paused.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.requests.is_empty() && !self.is_paused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_emitted_at_once_counts_until_it_is_handed_on() {
        let megabytes = |count: usize| {
            let numbers = arrow::array::Int64Array::from(vec![7; count << 17]);
            let columns = [("a", Arc::new(numbers) as arrow::array::ArrayRef)];
            Batch::insert(arrow::array::RecordBatch::try_from_iter(columns).unwrap())
        };
        let budget = Arc::new(MemoryBudget::new(20 << 20));
        let mut output = Output::of("Sort", Arc::clone(&budget));
        output.push(megabytes(30)).unwrap();
        assert_eq!(budget.held_bytes(), 0, "one batch is what every operator emits");
        output.push(megabytes(3)).unwrap();
        output.push(megabytes(3)).unwrap();
        assert_eq!(budget.held_bytes(), 6 << 20);
        output.push_own(megabytes(30));
        assert_eq!(budget.held_bytes(), 6 << 20);
        let refused = output.push(megabytes(15)).unwrap_err().to_string();
        assert!(refused.starts_with("Sort (others 0 bytes) holds"), "{refused}");
        assert_eq!(output.drain().count(), 4);
        assert_eq!(budget.held_bytes(), 0);
    }
}
