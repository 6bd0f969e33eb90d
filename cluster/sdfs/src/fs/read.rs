//! Reading, listing and watching files.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream, Stream, StreamExt as _, TryStreamExt as _};
use rainstorm_raft::Index;
use uuid::Uuid;

use super::Sdfs;
use crate::chunks::index;
use crate::chunks::list::{ChunkRef, cut, within};
use crate::chunks::references::Pins;
use crate::chunks::replicas::CONCURRENT_CHUNKS;
use crate::config::FileInfo;
use crate::error::{FsError, Result};
use crate::metadata::history::Change;
use crate::metadata::map::{File, Records};
use crate::metadata::record::Record;

/// A file that is being read.
pub(crate) struct Reading {
    pub(crate) info: FileInfo,
    pub(crate) range: Range<u64>,
    pub(crate) bytes: BoxStream<'static, Result<Bytes>>,
}

/// Who verifies the bytes of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verifier {
    /// SDFS does, for which it reads whole chunks.
    Sdfs,
    /// The reader does. After a mismatch it lets SDFS verify the range, which also repairs the chunk.
    Reader,
}

/// The chunks of a byte range, for a client that fetches them from their owners.
pub(crate) struct Lent {
    /// The file offset of the first chunk.
    pub(crate) start: u64,
    pub(crate) chunks: Vec<ChunkRef>,
    /// The part of the range that is inline, after all chunks.
    pub(crate) tail: Bytes,
    /// Protect the chunks even if the file is replaced or deleted.
    pub(crate) pins: Pins,
}

impl Sdfs {
    /// Returns the metadata of a file.
    ///
    /// # Errors
    /// `NotFound`.
    pub(crate) fn info(&self, path: &str) -> Result<FileInfo> {
        Ok((path.into(), self.table().get(path)?.0).into())
    }

    /// Returns a snapshot of the records that includes all completed writes, and its index.
    pub(crate) async fn records(&self) -> Result<(Records, Index)> {
        self.catch_up().await?;
        Ok(self.table().records())
    }

    /// Starts reading the range that `choose` selects, given the file's metadata.
    ///
    /// # Errors
    /// `NotFound`, and what `choose` returns.
    pub(crate) fn read<E: From<FsError>>(
        &self,
        path: &str,
        verifier: Verifier,
        choose: impl FnOnce(&FileInfo) -> Result<Range<u64>, E>,
    ) -> Result<Reading, E> {
        let (record, pins) = self.table().get(path)?;
        let info = FileInfo::from((path.into(), Arc::clone(&record)));
        let range = choose(&info)?;
        let bytes = stream::once(self.clone().stream(record, range.clone(), pins, verifier));
        Ok(Reading { info, range, bytes: bytes.try_flatten().boxed() })
    }

    async fn stream(
        self,
        record: Arc<Record>,
        range: Range<u64>,
        pins: Pins,
        verifier: Verifier,
    ) -> Result<BoxStream<'static, Result<Bytes>>> {
        let parts = cut(&self.chunks().resolve(&record.chunks).await?, &range);
        let pins = Arc::new(pins);
        let reads = stream::iter(parts).map(move |(id, part)| {
            let (fs, pins) = (self.clone(), Arc::clone(&pins));
            async move {
                let chunks = fs.chunks().clone();
                if verifier == Verifier::Reader {
                    return chunks.get_unverified(id, part).await.inspect(|_| drop(pins));
                }
                let threads = chunks.replicas().threads.clone();
                let bytes = threads.in_background(async move { chunks.get(id).await }).await?;
                // The chunks stay pinned until the whole range is read.
                drop(pins);
                Ok(bytes.slice(part))
            }
        });
        let tail = record.tail_within(&range);
        let tail = stream::iter((!tail.is_empty()).then_some(Ok(tail)));
        Ok(reads.buffered(CONCURRENT_CHUNKS).chain(tail).boxed())
    }

    /// Returns a file's data chunks and then its index chunks, or only the latter if one of them is
    /// lost.
    ///
    /// # Errors
    /// `NotFound`.
    pub(crate) async fn chunks_of(&self, path: &str) -> Result<Vec<ChunkRef>> {
        let (record, _pins) = self.table().get(path)?;
        let mut chunks = match self.chunks().resolve(&record.chunks).await {
            Err(FsError::Corrupt { .. } | FsError::Remote { .. }) => Vec::new(),
            resolved => resolved?,
        };
        if record.chunks.is_indexed {
            chunks.extend(&record.chunks.chunks);
        }
        Ok(chunks)
    }

    /// Returns the nodes that own more than half of a file's bytes. A file with index chunks has
    /// none, because it is spread over all nodes.
    pub fn preferred_nodes(&self, path: &str) -> Vec<Uuid> {
        let Ok((record, _pins)) = self.table().get(path) else { return Vec::new() };
        let (topology, mut owned) = (self.chunks().topology(), BTreeMap::<Uuid, u64>::new());
        for chunk in record.chunks.chunks.iter().filter(|_| !record.chunks.is_indexed) {
            for owner in topology.placement.owners(chunk.id.key()) {
                *owned.entry(owner).or_default() += u64::from(chunk.length);
            }
        }
        owned
            .into_iter()
            .filter_map(|(node, bytes)| (2 * bytes > record.size).then_some(node))
            .collect()
    }

    /// Returns the pinned chunks of a range, if the file has this etag and has chunks.
    pub(crate) async fn lend(&self, path: &str, etag: &str, range: &Range<u64>) -> Option<Lent> {
        let (record, pins) = self.table().get(path).ok()?;
        if record.chunks.chunks.is_empty() || record.etag_text() != etag {
            return None;
        }
        let chunks = self.chunks().resolve(&record.chunks).await.ok()?;
        let (start, chunks) = within(&chunks, range);
        Some(Lent { start, chunks: chunks.to_vec(), tail: record.tail_within(range), pins })
    }

    /// Streams pages of the changes at or below `path` after the index `after`, each with the index
    /// up to which it is complete. Ends with `Expired` if changes would be missed.
    pub(crate) fn watch(
        &self,
        path: Arc<str>,
        after: Index,
    ) -> impl Stream<Item = Result<(Vec<Change>, Index)>> + use<> {
        stream::try_unfold(
            (self.table().history(), path, after),
            |(mut history, path, after)| async move {
                loop {
                    let (changes, until) = history.borrow_and_update().page(&path, after)?;
                    if until > after {
                        return Ok(Some(((changes, until), (history, path, until))));
                    }
                    history.changed().await.map_err(|_| FsError::NotLeading)?;
                }
            },
        )
    }
}

impl From<File> for FileInfo {
    fn from((path, record): File) -> Self {
        Self {
            path: path.to_string(),
            size: record.size,
            last_modified_ms: record.last_modified_ms,
            etag: record.etag_text(),
            attributes: record.attributes.clone(),
            chunks: index::count(&record.chunks),
        }
    }
}
