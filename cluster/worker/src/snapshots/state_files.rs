//! Writes and reads state in parts of bounded size, to limit the memory needed besides the tables.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::stream::{self, Stream, StreamExt as _};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutPayload};
use rainstorm_base::threads::spawn_blocking;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::{Error, Result};
use rainstorm_proto::worker::StateReference;
use rainstorm_proto::worker::state_reference::Location;
use rainstorm_runtime::state::file::{self, Selection};
use rainstorm_runtime::state::{Merger, StateSpool, StateTables, TaskList};

/// The approximate in-memory size of the rows of one file, in bytes.
pub(crate) const PART_BYTES: usize = 16 << 20;
/// The number of files that are written at once, so that one is encoded while others wait for the
/// disk.
const WRITES_AT_ONCE: usize = 3;
/// Files below this size in bytes are sent inline in the report.
const INLINE_BYTES: usize = 64 << 10;
/// State of up to this size is handled faster than a blocking thread wakes up.
const TINY_BYTES: usize = 32 << 10;

/// Returns the in-memory size of the tables' rows, in bytes.
pub(crate) fn bytes_of(tables: &StateTables) -> usize {
    tables.iter().map(|(_, table)| table.row_bytes()).sum()
}

/// Splits tables into parts of one file each, preserving their order.
pub(crate) fn parts(tables: StateTables) -> Vec<StateTables> {
    let (mut parts, mut part, mut part_bytes) = (Vec::new(), Vec::new(), 0);
    for (operator, table) in tables {
        let (rows, bytes) = (table.rows.num_rows(), table.row_bytes());
        let pieces = bytes.div_ceil(PART_BYTES).clamp(1, rows.max(1));
        for piece in 0..pieces {
            part.push((operator, table.slice(piece * rows / pieces..(piece + 1) * rows / pieces)));
            part_bytes += bytes / pieces;
            if part_bytes >= PART_BYTES {
                parts.push(std::mem::take(&mut part));
                part_bytes = 0;
            }
        }
    }
    parts.extend(Some(part).filter(|part| !part.is_empty()));
    parts
}

/// Writes numbered files with a common path prefix.
pub(crate) struct PartWriter {
    pub(crate) store: Arc<dyn ObjectStore>,
    /// No other writer ever uses this prefix.
    pub(crate) prefix: String,
    written_bytes: AtomicU64,
    count: AtomicU64,
}

impl PartWriter {
    pub(crate) fn new(store: Arc<dyn ObjectStore>, prefix: String) -> Self {
        Self { store, prefix, written_bytes: AtomicU64::new(0), count: AtomicU64::new(0) }
    }

    pub(crate) fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Ordering::Relaxed)
    }

    /// Writes a file for each part, and returns the results in order. The last may be inline.
    pub(crate) fn write_all(
        &self,
        parts: Vec<StateTables>,
    ) -> impl Stream<Item = Result<StateReference>> {
        let count = parts.len();
        stream::iter(parts.into_iter().zip(1..))
            .map(move |(part, number)| self.write(part, number == count))
            .buffered(WRITES_AT_ONCE)
    }

    /// Writes one file, or returns it inline if it is small and `may_inline` is set.
    pub(crate) async fn write(
        &self,
        part: StateTables,
        may_inline: bool,
    ) -> Result<StateReference> {
        let row_bytes = bytes_of(&part);
        let encode = move || file::encode(part.iter().map(|(id, table)| (*id, table)));
        let pieces = run_sized(row_bytes, encode).await?;
        let bytes = pieces.iter().map(Bytes::len).sum::<usize>();
        let location = if may_inline && bytes < INLINE_BYTES {
            Location::Inline(pieces.concat().into())
        } else {
            let number = self.count.fetch_add(1, Ordering::Relaxed) + 1;
            let path = format!("{}{number}.state", self.prefix);
            let written = self.store.put(&parse(&path)?, PutPayload::from_iter(pieces)).await;
            written.map_err(|error| Error::storage(format!("write state file {path}"), error))?;
            Location::Path(path)
        };
        self.written_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        Ok(StateReference { location: Some(location), size_bytes: bytes as u64 })
    }
}

/// Reads the selected tables of one file.
pub(crate) async fn read(
    store: &dyn ObjectStore,
    reference: &StateReference,
    selection: &Selection,
) -> Result<StateTables> {
    match &reference.location {
        Some(Location::Inline(bytes)) => file::decode("inline state", bytes, selection),
        Some(Location::Path(path)) => {
            file::read(store, &parse(path)?, reference.size_bytes, selection).await
        }
        None => Err(Error::Invalid("a state reference has no location".to_owned())),
    }
}

/// The live rows of a checkpoint.
#[derive(Debug, Default)]
pub(crate) struct RestoredState {
    pub(crate) tables: StateTables,
    /// Holds the rows instead of `tables` if they are too many for the memory.
    pub(crate) spool: Option<Arc<StateSpool>>,
}

/// Reads the live rows of the selected tables of a checkpoint. Superseded rows are dropped file by
/// file. If the rest exceeds a quarter of `budget`, it goes to local disk.
pub(crate) async fn restore(
    store: &dyn ObjectStore,
    references: &[StateReference],
    selection: &Selection,
    budget: Option<&MemoryBudget>,
) -> Result<RestoredState> {
    const FILES_AT_ONCE: usize = 4;
    let (mut merger, mut live, mut bytes) = (Merger::default(), Vec::new(), 0);
    let mut spool = None;
    let mut lists = Vec::new();
    for some in references.rchunks(FILES_AT_ONCE) {
        let files = some.iter().map(|reference| read(store, reference, selection));
        let tables = futures::future::try_join_all(files).await?.into_iter().flatten();
        let mut tables = merger.older(tables.collect())?;
        lists.extend(tables.extract_if(.., |(_, table)| TaskList::includes(table)));
        bytes += bytes_of(&tables);
        live.push(tables);
        let exceeded = budget.filter(|budget| bytes > budget.limit_bytes() / 4);
        if let Some(disk) = exceeded.and_then(MemoryBudget::spill_disk) {
            let mut filling = spool.map_or_else(|| StateSpool::new(disk), Ok)?;
            let live = std::mem::take(&mut live);
            let fill = move || {
                live.into_iter().try_for_each(|tables| filling.push_older(tables)).map(|()| filling)
            };
            spool = Some(run_blocking(fill).await?);
        }
    }
    let tables = live.into_iter().rev().flatten().chain(lists).collect();
    Ok(RestoredState { tables, spool: spool.map(Arc::new) })
}

fn parse(path: &str) -> Result<Path> {
    Path::parse(path).map_err(|error| Error::Invalid(format!("state file: {error}")))
}

/// Runs `work` on state of this size: on a blocking thread, unless the state is tiny.
pub(crate) async fn run_sized<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    if bytes <= TINY_BYTES { work() } else { run_blocking(work).await }
}

/// Runs `work` on a blocking thread, so that it delays neither tasks nor the network.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let done = spawn_blocking(&tokio::runtime::Handle::current(), work).await;
    done.map_err(|error| Error::Internal(format!("background work stopped: {error}")))?
}
