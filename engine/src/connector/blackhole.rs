//! The `blackhole` sink, which counts rows and discards them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;

use super::{
    Capabilities, CommitId, Committable, Connector, ConnectorContext, Sink, SinkMode, SinkRef,
    SinkWriter, TableOptions,
};
use crate::batch::Batch;
use crate::graph::SinkSpec;
use crate::option::{OptionResult, OptionSpec};
use crate::time::Watermark;
use crate::{Epoch, Result};

/// The `blackhole` connector.
#[derive(Debug)]
pub(super) struct Blackhole;

impl Connector for Blackhole {
    fn name(&self) -> &'static str {
        "blackhole"
    }

    fn options(&self) -> &'static [OptionSpec] {
        &[]
    }

    fn describe(&self, _table: &TableOptions) -> OptionResult<Capabilities> {
        Ok(Capabilities { sink: Some(SinkMode::Changelog), ..Capabilities::default() })
    }

    fn sink(&self, _spec: &SinkSpec, _context: &ConnectorContext) -> OptionResult<SinkRef> {
        Ok(Arc::new(BlackholeSink::default()))
    }
}

/// Counts rows and discards them.
#[derive(Debug, Default)]
pub struct BlackholeSink {
    rows: Arc<AtomicU64>,
}

impl BlackholeSink {
    /// Returns the number of rows written to this sink, including retractions.
    #[must_use]
    pub fn rows(&self) -> u64 {
        self.rows.load(Ordering::Relaxed)
    }
}

#[async_trait]
impl Sink for BlackholeSink {
    async fn writer(&self, _subtask: usize, _attempt: &str) -> Result<Box<dyn SinkWriter>> {
        Ok(Box::new(BlackholeWriter { rows: Arc::clone(&self.rows) }))
    }

    async fn commit(&self, _id: &CommitId, _committables: &[Committable]) -> Result<()> {
        Ok(())
    }

    async fn roll_back(&self, _id: &CommitId) -> Result<()> {
        Ok(())
    }
}

struct BlackholeWriter {
    rows: Arc<AtomicU64>,
}

#[async_trait]
impl SinkWriter for BlackholeWriter {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        self.rows.fetch_add(batch.num_rows() as u64, Ordering::Relaxed);
        Ok(())
    }

    async fn prepare(&mut self, _: Epoch, _: Option<Watermark>) -> Result<Vec<Committable>> {
        Ok(Vec::new())
    }

    fn memory_bytes(&self) -> usize {
        0
    }

    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
