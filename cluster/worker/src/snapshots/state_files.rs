//! Writes and reads state in parts, so that neither takes much memory beside the tables.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutPayload};
use rainstorm_base::threads::spawn_blocking;
use rainstorm_engine::state::file::{self, Selection};
use rainstorm_engine::state::{Merger, StateTables};
use rainstorm_engine::{Error, Result};
use rainstorm_proto::worker::StateReference;
use rainstorm_proto::worker::state_reference::Location;

/// What the rows of one file take in memory, about, in bytes.
pub(crate) const PART_BYTES: usize = 16 << 20;
/// Smaller files travel inside the report, in bytes.
const INLINE_BYTES: usize = 64 << 10;

/// Returns what the rows of tables take, in bytes.
pub(crate) fn bytes_of(tables: &StateTables) -> usize {
    tables.iter().map(|(_, table)| table.row_bytes()).sum()
}

/// Cuts tables into those of one file each, in their order.
pub(crate) fn parts(tables: StateTables) -> VecDeque<StateTables> {
    let (mut parts, mut part, mut part_bytes) = (VecDeque::new(), Vec::new(), 0);
    for (operator, table) in tables {
        let (rows, bytes) = (table.rows.num_rows(), table.row_bytes());
        let pieces = bytes.div_ceil(PART_BYTES).clamp(1, rows.max(1));
        for piece in 0..pieces {
            part.push((operator, table.slice(piece * rows / pieces..(piece + 1) * rows / pieces)));
            part_bytes += bytes / pieces;
            if part_bytes >= PART_BYTES {
                parts.push_back(std::mem::take(&mut part));
                part_bytes = 0;
            }
        }
    }
    parts.extend(Some(part).filter(|part| !part.is_empty()));
    parts
}

/// Writes files whose paths begin alike.
pub(crate) struct PartWriter {
    pub(crate) store: Arc<dyn ObjectStore>,
    /// Nobody else ever writes with it.
    pub(crate) prefix: String,
    pub(crate) written_bytes: u64,
    count: usize,
}

impl PartWriter {
    pub(crate) fn new(store: Arc<dyn ObjectStore>, prefix: String) -> Self {
        Self { store, prefix, written_bytes: 0, count: 0 }
    }

    /// Writes one file, or returns its bytes where they are few and that is allowed.
    pub(crate) async fn write(
        &mut self,
        part: StateTables,
        may_inline: bool,
    ) -> Result<StateReference> {
        let pieces =
            beside(move || file::encode(part.iter().map(|(id, table)| (*id, table)))).await?;
        let bytes = pieces.iter().map(Bytes::len).sum::<usize>();
        let location = if may_inline && bytes < INLINE_BYTES {
            Location::Inline(pieces.concat().into())
        } else {
            self.count += 1;
            let path = format!("{}{}.state", self.prefix, self.count);
            let written = self.store.put(&parse(&path)?, PutPayload::from_iter(pieces)).await;
            written.map_err(|error| Error::storage(format!("write state file {path}"), error))?;
            Location::Path(path)
        };
        self.written_bytes += bytes as u64;
        Ok(StateReference { location: Some(location), size_bytes: bytes as u64 })
    }
}

/// Reads the wanted tables of one file.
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
        None => Err(Error::Invalid("state without a place".to_owned())),
    }
}

/// Reads what stands of the wanted tables of a checkpoint. Rows that were replaced are dropped file by file.
pub(crate) async fn restore(
    store: &dyn ObjectStore,
    references: &[StateReference],
    selection: &Selection,
) -> Result<StateTables> {
    const FILES_AT_ONCE: usize = 4;
    let (mut merger, mut standing) = (Merger::default(), Vec::new());
    for some in references.rchunks(FILES_AT_ONCE) {
        let files = some.iter().map(|reference| read(store, reference, selection));
        let tables = futures::future::try_join_all(files).await?.into_iter().flatten();
        standing.push(merger.older(tables.collect())?);
    }
    Ok(standing.into_iter().rev().flatten().collect())
}

fn parse(path: &str) -> Result<Path> {
    Path::parse(path).map_err(|error| Error::Invalid(format!("state file: {error}")))
}

/// Does work on a thread that serves neither tasks nor the network.
pub(crate) async fn beside<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let done = spawn_blocking(&tokio::runtime::Handle::current(), work).await;
    done.map_err(|error| Error::Internal(format!("background work stopped: {error}")))?
}
