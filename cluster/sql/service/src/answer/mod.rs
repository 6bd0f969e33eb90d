//! The final rows of a bounded result. Retractions, ORDER BY and LIMIT are applied within the memory
//! limit of the process.

pub(crate) mod consolidate;

use arrow::array::{AsArray as _, Int8Array, RecordBatch};
use arrow::datatypes::{Int8Type, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT};
use rainstorm_core::{Error, Result, spawn_blocking};
use rainstorm_proto::client::{Rows, RowsStarted};
use tokio::runtime::Handle;

use self::consolidate::Consolidator;

/// The key in the metadata of a subscription's schema that has the origin of its positions.
pub(crate) const ORIGIN: &str = "rainstorm.origin";

/// Returns the position of a subscriber as a client gets it.
pub(crate) fn position_text(at: u64, origin: &str) -> String {
    format!("{at}@{origin}")
}

/// The name of the result in errors about memory.
const MEMORY_HOLDER: &str = "the result of the query";

/// A result whose rows are known only at its end.
pub(crate) struct PendingRows {
    started: RowsStarted,
    /// The number of columns, with those that only sort.
    width: usize,
    consolidator: Consolidator,
    memory: MemoryBudget,
}

/// The final rows of a result. They count towards the memory limit until this value is dropped.
pub(crate) struct FinalRows {
    rows: RecordBatch,
    /// A doubt about the rows.
    pub(crate) warning: Option<String>,
    _memory: MemoryBudget,
}

/// Returns whether a result has LIMIT or OFFSET left to apply.
pub(crate) fn is_limited(started: &RowsStarted) -> bool {
    started.limit.is_some() || started.offset > 0
}

/// Reads the schema of an Arrow IPC stream.
pub(crate) fn schema_of(ipc: &[u8]) -> Result<SchemaRef> {
    Ok(StreamReader::try_new(ipc, None).map_err(failed)?.schema())
}

/// Splits off the weights, which follow the first `width` columns if rows may be retracted.
pub(crate) fn split_weights(
    batch: &RecordBatch,
    width: usize,
) -> Result<(RecordBatch, Option<&Int8Array>), ArrowError> {
    let weights = batch.columns().get(width).and_then(|it| it.as_primitive_opt::<Int8Type>());
    Ok((batch.project(&(0..width).collect::<Vec<_>>())?, weights))
}

fn failed(error: ArrowError) -> Error {
    Error::compute("convert the result", error)
}

impl PendingRows {
    /// Begins a result. Returns `None` if it is unbounded, or if its rows are final as they come.
    pub(crate) fn of(started: &RowsStarted) -> Result<Option<Self>> {
        let waits = started.retracts || is_limited(started) || !started.order_by.is_empty();
        if !(started.bounded && waits) {
            return Ok(None);
        }
        let schema = schema_of(&started.schema)?;
        let width = schema.fields().len();
        let consolidator = Consolidator::new(schema, started.retracts).map_err(failed)?;
        let memory = MemoryBudget::in_process(NO_JOB_LIMIT);
        Ok(Some(Self { started: started.clone(), width, consolidator, memory }))
    }

    /// Adds changes. This takes long enough to need a thread that serves no connections.
    ///
    /// # Errors
    /// `ProcessMemory` if the result no longer fits.
    pub(crate) fn push(&mut self, rows: &Rows) -> Result<()> {
        for batch in StreamReader::try_new(&*rows.batches, None).map_err(failed)? {
            let batch = batch.map_err(failed)?;
            let (rows, weights) = split_weights(&batch, self.width).map_err(failed)?;
            self.consolidator.push(rows, weights).map_err(failed)?;
        }
        // The final rows are a second copy.
        self.memory.resize(
            MEMORY_HOLDER,
            self.memory.held_bytes(),
            2 * self.consolidator.memory_bytes(),
        )
    }

    /// Ends the result.
    pub(crate) async fn finish(self) -> Result<FinalRows> {
        on_blocking_thread(move || {
            let Self { started, consolidator, memory, .. } = self;
            let rows = consolidator.result(&started).map_err(failed)?;
            Ok(FinalRows { rows, warning: consolidator.warning(), _memory: memory })
        })
        .await
    }
}

impl FinalRows {
    pub(crate) fn batches(&self) -> impl Iterator<Item = RecordBatch> {
        let count = self.rows.num_rows();
        let batch = move |offset| self.rows.slice(offset, TARGET_BATCH_ROWS.min(count - offset));
        (0..count).step_by(TARGET_BATCH_ROWS).map(batch)
    }
}

/// Runs work on a result without delaying the connections of this runtime.
pub(crate) async fn on_blocking_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let done = spawn_blocking(&Handle::current(), work).await;
    done.map_err(|error| Error::Internal(error.to_string()))?
}
