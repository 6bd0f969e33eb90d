//! A run: the entries that one file or one change of a relation has in one index, in their order.
//!
//! A small run is in memory. A stored one is a file of [blocks](super::block):
//!
//! ```text
//! section: block of entries …, fences
//! …
//! footer, its length in four little-endian bytes
//! ```
//!
//! A section is as much as can be sorted in memory, so the sections of unsorted rows overlap. Its fences have
//! the first key and the offset of each block, followed by the last key and the end of the last block. The
//! footer has two rows for each section: its first key with the start of its fences, and its last key with
//! their end.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{RecordBatch, UInt64Array};
use arrow::compute::concat_batches;
use bytes::Bytes;
use object_store::buffered::BufWriter;
use object_store::path::Path;
use object_store::{GetOptions, GetRange, ObjectMeta, ObjectStore};
use rainstorm_base::disk::VerifiedByReader;
use rainstorm_base::ids::unique_id;
use rainstorm_core::{Error, Result};
use tokio::io::AsyncWriteExt as _;
use zstd::bulk::Compressor;

use super::block::{Block, Sorted, pack, unpack, with_column};
use super::layout::{Layout, Name};
use crate::rows::columns::failed;

/// How much of a file's end is read in the hope that it has the whole footer.
const TAIL_BYTES: u64 = 1024;
const LENGTH_BYTES: u64 = 4;
const UPLOAD_BYTES: usize = 4 << 20;
const COMPRESSION_LEVEL: i32 = 1;

#[derive(Debug, Clone)]
pub(super) enum Run {
    InMemory(Arc<Block>),
    Stored(Arc<StoredRun>),
}

impl Run {
    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Self::InMemory(block) => block.memory_bytes(),
            Self::Stored(run) => run.footer.memory_bytes(),
        }
    }
}

/// One version of the file of a run.
#[derive(Debug)]
pub(super) struct StoredRun {
    file: RunFile,
    /// Names its blocks in the cache. Another version of the file may have other blocks.
    pub(super) name: Name,
    pub(super) footer: Block,
}

#[derive(Debug)]
struct RunFile {
    store: Arc<dyn ObjectStore>,
    meta: ObjectMeta,
}

impl StoredRun {
    /// Reads the footer. Returns `None` if the file does not exist.
    pub(super) async fn open(
        store: &Arc<dyn ObjectStore>,
        path: &Path,
        layout: &Layout,
    ) -> Result<Option<Self>> {
        let mut options =
            GetOptions { range: Some(GetRange::Suffix(TAIL_BYTES)), ..GetOptions::default() };
        options.extensions.insert(VerifiedByReader);
        let found = match store.get_opts(path, options).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            found => found.map_err(read_failed)?,
        };
        let file = RunFile { store: Arc::clone(store), meta: found.meta.clone() };
        let tail = found.bytes().await.map_err(read_failed)?;
        let in_tail = tail.split_last_chunk().and_then(|(rest, length)| {
            unpack(&rest[rest.len().checked_sub(u32::from_le_bytes(*length) as usize)?..])
        });
        let footer = match in_tail {
            Some(footer) => footer,
            None => file.read_footer(&tail).await?,
        };
        let name = unique_id().as_u128();
        Ok(Some(Self { file, name, footer: Block::new(footer, layout)? }))
    }

    pub(super) async fn read(&self, range: Range<u64>) -> Result<RecordBatch> {
        self.file.read(range).await
    }
}

impl RunFile {
    /// Reads a footer that is longer than the tail, or whose tail is damaged.
    async fn read_footer(&self, tail: &[u8]) -> Result<RecordBatch> {
        let end = self.meta.size.saturating_sub(LENGTH_BYTES);
        let range = |tail: &[u8]| {
            Some(end.checked_sub(u32::from_le_bytes(*tail.last_chunk()?).into())?..end)
        };
        if let Some(range) = range(tail)
            && let Ok(footer) = self.read(range).await
        {
            return Ok(footer);
        }
        let verified = self.get(end..self.meta.size, false).await?;
        self.read(range(&verified).ok_or_else(|| self.damaged())?).await
    }

    async fn read(&self, range: Range<u64>) -> Result<RecordBatch> {
        if let Some(rows) = unpack(&self.get(range.clone(), true).await?) {
            return Ok(rows);
        }
        // SDFS notices the damage too, and reads another replica.
        unpack(&self.get(range, false).await?).ok_or_else(|| self.damaged())
    }

    async fn get(&self, range: Range<u64>, verifies: bool) -> Result<Bytes> {
        let (range, if_match) = (Some(range.into()), self.meta.e_tag.clone());
        let mut options = GetOptions { if_match, range, ..GetOptions::default() };
        if verifies {
            options.extensions.insert(VerifiedByReader);
        }
        let found = self.store.get_opts(&self.meta.location, options).await;
        found.map_err(read_failed)?.bytes().await.map_err(read_failed)
    }

    fn damaged(&self) -> Error {
        Error::unreadable(format!("the index file '{}'", self.meta.location), "it is damaged")
    }
}

fn read_failed(error: object_store::Error) -> Error {
    Error::storage("read an index", error)
}

/// Writes the file of a run. Nothing is stored unless it is finished.
pub(super) struct RunWriter {
    file: BufWriter,
    offset: u64,
    compressor: Compressor<'static>,
    footer: Vec<RecordBatch>,
    /// The positions of the columns that sort the entries.
    sorted: Vec<usize>,
}

impl RunWriter {
    pub(super) fn new(store: &Arc<dyn ObjectStore>, path: &Path, layout: &Layout) -> Result<Self> {
        let file = BufWriter::with_capacity(Arc::clone(store), path.clone(), UPLOAD_BYTES);
        let compressor = Compressor::new(COMPRESSION_LEVEL).map_err(write_failed)?;
        let (file, sorted) = (file.with_max_concurrency(1), (0..layout.sorted).collect());
        Ok(Self { file, offset: 0, compressor, footer: Vec::new(), sorted })
    }

    /// Adds a section, with this many entries in each block.
    pub(super) async fn add(&mut self, entries: &Sorted, block_rows: usize) -> Result<()> {
        let (Some(&first), Some(&last)) = (entries.order.first(), entries.order.last()) else {
            return Ok(());
        };
        let (mut fences, mut offsets) = (Vec::new(), Vec::new());
        for block in entries.order.chunks(block_rows) {
            fences.push(block[0]);
            offsets.push(self.offset);
            self.write(&entries.take(block)?).await?;
        }
        let start = self.offset;
        fences.push(last);
        offsets.push(start);
        self.write(&self.keys(entries, &fences, offsets)?).await?;
        self.footer.push(self.keys(entries, &[first, last], vec![start, self.offset])?);
        Ok(())
    }

    fn keys(&self, entries: &Sorted, positions: &[u32], offsets: Vec<u64>) -> Result<RecordBatch> {
        let keys = entries.take(positions)?.project(&self.sorted).map_err(failed)?;
        with_column(&keys, Arc::new(UInt64Array::from(offsets)))
    }

    async fn write(&mut self, rows: &RecordBatch) -> Result<()> {
        let bytes = pack(rows, &mut self.compressor)?;
        self.offset += bytes.len() as u64;
        self.file.write_all(&bytes).await.map_err(write_failed)
    }

    pub(super) async fn finish(mut self, layout: &Layout) -> Result<()> {
        let none = self.keys(&Sorted::new(Vec::new(), layout)?, &[], Vec::new())?;
        let (footer, start) = (concat_batches(none.schema_ref(), &self.footer), self.offset);
        self.write(&footer.map_err(failed)?).await?;
        let length = ((self.offset - start) as u32).to_le_bytes();
        self.file.write_all(&length).await.map_err(write_failed)?;
        self.file.shutdown().await.map_err(write_failed)
    }
}

/// Returns the size that entries have in a stored run, with this many in each block.
pub(super) fn packed_bytes(entries: &Sorted, block_rows: usize) -> Result<usize> {
    let mut compressor = Compressor::new(COMPRESSION_LEVEL).map_err(write_failed)?;
    let size = |block: &[u32]| Ok(pack(&entries.take(block)?, &mut compressor)?.len());
    entries.order.chunks(block_rows).map(size).sum()
}

fn write_failed(error: std::io::Error) -> Error {
    Error::io("write an index", error)
}
