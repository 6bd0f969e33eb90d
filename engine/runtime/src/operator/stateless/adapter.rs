//! Runs stateless transforms as operators.

use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::time::TimestampMs;

use crate::operator::{Operator, Output, Transform};
use crate::state::{StateReader, StateWriter};

/// A stateless operator that may [pause](Output::pause), because one batch can become many.
pub(crate) trait Expansion: Send {
    /// Starts processing a batch and emits its first results.
    fn begin(&mut self, batch: Batch, out: &mut Output) -> Result<()>;

    /// Emits more results of the same batch.
    fn resume(&mut self, out: &mut Output) -> Result<()>;

    /// See [`Operator::expect_deletions`].
    fn expect_deletions(&mut self) {}
}

impl<T: Transform> Expansion for T {
    fn begin(&mut self, batch: Batch, out: &mut Output) -> Result<()> {
        self.transform(batch, out)
    }

    fn resume(&mut self, _out: &mut Output) -> Result<()> {
        Ok(())
    }

    fn expect_deletions(&mut self) {
        Transform::expect_deletions(self);
    }
}

/// Runs a [`Transform`] or an [`Expansion`] as an [`Operator`].
pub(crate) struct TransformOperator<T>(pub(crate) T);

impl<T: Expansion> Operator for TransformOperator<T> {
    fn expect_deletions(&mut self) {
        self.0.expect_deletions();
    }

    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        self.0.begin(batch, out)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        self.0.resume(out)
    }

    fn snapshot(&mut self, _writer: &mut StateWriter) -> Result<()> {
        Ok(())
    }

    fn restore(&mut self, _state: &StateReader) -> Result<()> {
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}
