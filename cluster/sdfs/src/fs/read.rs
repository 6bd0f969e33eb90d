//! Reading files, and what has become of them.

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

/// A range of a file, for a node that reads chunks by itself.
pub(crate) struct Lent {
    /// Where in the file the first chunk begins.
    pub(crate) start: u64,
    pub(crate) chunks: Vec<ChunkRef>,
    /// What of the range lies behind all chunks.
    pub(crate) tail: Bytes,
    /// Keep the chunks, whatever becomes of the file.
    pub(crate) pins: Pins,
}

impl Sdfs {
    /// Returns what is known of a file.
    ///
    /// # Errors
    /// `NotFound`.
    pub(crate) fn info(&self, path: &str) -> Result<FileInfo> {
        Ok((path.into(), self.table().get(path)?.0).into())
    }

    /// Returns the records at an index that has all that was written until now, and that index.
    pub(crate) async fn records(&self) -> Result<(Records, Index)> {
        self.catch_up().await?;
        Ok(self.table().records())
    }

    /// Starts reading the range of a file that `choose` makes of what is known of it.
    ///
    /// # Errors
    /// `NotFound`, and what `choose` returns.
    pub(crate) fn read<E: From<FsError>>(
        &self,
        path: &str,
        choose: impl FnOnce(&FileInfo) -> Result<Range<u64>, E>,
    ) -> Result<Reading, E> {
        let (record, pins) = self.table().get(path)?;
        let info = FileInfo::from((path.into(), Arc::clone(&record)));
        let range = choose(&info)?;
        let bytes = stream::once(self.clone().stream(record, range.clone(), pins));
        Ok(Reading { info, range, bytes: bytes.try_flatten().boxed() })
    }

    async fn stream(
        self,
        record: Arc<Record>,
        range: Range<u64>,
        pins: Pins,
    ) -> Result<BoxStream<'static, Result<Bytes>>> {
        let parts = cut(&self.chunks().resolve(&record.chunks).await?, &range);
        let pins = Arc::new(pins);
        let reads = stream::iter(parts).map(move |(id, part)| {
            let (fs, pins) = (self.clone(), Arc::clone(&pins));
            async move {
                let chunks = fs.chunks().clone();
                let threads = chunks.replicas().threads.clone();
                let bytes = threads.in_background(async move { chunks.get(id).await }).await?;
                // The file's chunks stay until all of it was read.
                drop(pins);
                Ok(bytes.slice(part))
            }
        });
        let tail = record.tail_within(&range);
        let tail = stream::iter((!tail.is_empty()).then_some(Ok(tail)));
        Ok(reads.buffered(CONCURRENT_CHUNKS).chain(tail).boxed())
    }

    /// Returns the chunks of a file's content and then its index chunks; only these where one of them is lost.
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

    /// Returns the nodes that own most of a file's bytes. One of many chunks has none: it is spread over all.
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

    /// Lends a range of a file that has this etag and any chunks.
    pub(crate) async fn lend(&self, path: &str, etag: &str, range: &Range<u64>) -> Option<Lent> {
        let (record, pins) = self.table().get(path).ok()?;
        if record.chunks.chunks.is_empty() || record.etag_text() != etag {
            return None;
        }
        let chunks = self.chunks().resolve(&record.chunks).await.ok()?;
        let (start, chunks) = within(&chunks, range);
        Some(Lent { start, chunks: chunks.to_vec(), tail: record.tail_within(range), pins })
    }

    /// Returns the changes at or below a path behind an index, as they come: pages, each with the index up to which
    /// nothing is left out. It ends with `Expired` where something would be.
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
