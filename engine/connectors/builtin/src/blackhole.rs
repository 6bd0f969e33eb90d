//! The `blackhole` sink, which counts rows and discards them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::capability::{Delivery, Extensions};
use rainstorm_core::connector::{
    Capabilities, CommitId, Committable, Connector, ConnectorContext, Sink, SinkMode, SinkRef,
    SinkWriter, TableOptions,
};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::option::{OptionResult, OptionSpec, OptionType, Options};
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Error, Result};

const HASH_ROWS: OptionSpec = OptionSpec::new(
    "hash-rows",
    OptionType::Boolean,
    "Hash every value before discarding it, so that a benchmark has to read its whole result.",
)
.or("false");

/// The `blackhole` connector.
#[derive(Debug)]
pub(super) struct Blackhole;

impl Connector for Blackhole {
    fn name(&self) -> &'static str {
        "blackhole"
    }

    fn options(&self) -> &'static [OptionSpec] {
        &[HASH_ROWS]
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        Options::new(&table.options).boolean(&HASH_ROWS)?;
        Ok(Capabilities { sink: Some(SinkMode::Changelog), ..Capabilities::default() })
    }

    fn sink(&self, spec: &SinkSpec, _context: &ConnectorContext) -> OptionResult<SinkRef> {
        let SinkTarget::Connector { options, .. } = &spec.target else {
            return Err(Error::Internal("the client's sink is not a connector".to_owned()).into());
        };
        let hashes_rows = Options::new(options).boolean(&HASH_ROWS)?;
        Ok(Arc::new(BlackholeSink { hashes_rows, ..BlackholeSink::default() }))
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions { delivery: self, ..Extensions::default() }
    }
}

impl Delivery for Blackhole {
    fn discards_rows(&self) -> bool {
        true
    }
}

/// Counts rows and discards them.
#[derive(Debug, Default)]
pub struct BlackholeSink {
    hashes_rows: bool,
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
        let hashes = self.hashes_rows.then(Vec::new);
        Ok(Box::new(BlackholeWriter { rows: Arc::clone(&self.rows), hashes }))
    }

    async fn commit(&self, _id: &CommitId, _committables: &[Committable]) -> Result<()> {
        Ok(())
    }

    async fn roll_back(&self, _id: &CommitId) -> Result<()> {
        Ok(())
    }
}

struct BlackholeWriter {
    /// The hashes of the last batch, if rows are hashed.
    hashes: Option<Vec<u64>>,
    rows: Arc<AtomicU64>,
}

#[async_trait]
impl SinkWriter for BlackholeWriter {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        if let Some(hashes) = &mut self.hashes {
            hash_columns(batch.rows().columns(), hashes)?;
            std::hint::black_box(hashes);
        }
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
