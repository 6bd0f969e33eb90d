//! `ConvertWatermark`: moves the watermark between instants and local time.

use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::ConvertWatermarkSpec;
use rainstorm_core::time::{TimestampMs, Watermark};

use crate::operator::{Operator, Output};
use crate::state::{StateReader, StateWriter};

/// Forwards rows unchanged and converts the watermark. Windows in a time zone run behind it on
/// local times, so they know nothing of zones.
///
/// State: none.
pub(crate) struct ConvertWatermark(pub(crate) ConvertWatermarkSpec);

impl Operator for ConvertWatermark {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        out.push(batch)
    }

    fn watermark(&mut self, watermark: Watermark, _out: &mut Output) -> Result<Watermark> {
        Ok(watermark.to_instants(self.0.from).to_local(self.0.to))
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
