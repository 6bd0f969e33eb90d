//! What every stateless operator has in common.

use crate::Result;
use crate::batch::Batch;
use crate::operator::{Operator, Output, Transform};
use crate::state::{Counts, StateReader, StateWriter};
use crate::time::{TimestampMs, Watermark};

/// A stateless operator that may [pause](Output::pause), because one batch can become many.
pub(crate) trait Expansion: Send {
    /// Takes a batch and emits the first of its results.
    fn begin(&mut self, batch: Batch, out: &mut Output) -> Result<()>;

    /// Emits more of them.
    fn resume(&mut self, out: &mut Output) -> Result<()>;
}

impl<T: Transform> Expansion for T {
    fn begin(&mut self, batch: Batch, out: &mut Output) -> Result<()> {
        self.transform(batch, out)
    }

    fn resume(&mut self, _out: &mut Output) -> Result<()> {
        Ok(())
    }
}

/// Runs a [`Transform`] or an [`Expansion`] as an [`Operator`]: watermarks pass through and there is
/// nothing to keep.
pub(crate) struct TransformOperator<T>(pub(crate) T);

impl<T: Expansion> Operator for TransformOperator<T> {
    fn accepts(&self, _port: usize) -> bool {
        true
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

    fn watermark(&mut self, watermark: Watermark, _out: &mut Output) -> Result<Watermark> {
        Ok(watermark)
    }

    fn processing_time(
        &mut self,
        _now: TimestampMs,
        _out: &mut Output,
    ) -> Result<Option<Watermark>> {
        Ok(None)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        None
    }

    fn end(&mut self, _port: usize, _out: &mut Output) -> Result<()> {
        Ok(())
    }

    fn flush(&mut self, _out: &mut Output) -> Result<()> {
        Ok(())
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        self.0.resume(out)
    }

    fn is_satisfied(&self) -> bool {
        false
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

    fn counts(&self) -> Counts {
        Counts::default()
    }
}
