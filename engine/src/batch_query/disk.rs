//! Lets DataFusion spill: the files for its disk manager, and batches small enough to be merged.

use std::io::{self, Write};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::take_arrays;
use bytes::Bytes;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::spill_file::{self, SpillWriter, TempFileFactory};
use datafusion::prelude::SessionConfig;
use futures::Stream;

use crate::batch::views;
use crate::memory::{Extent, MemoryBudget, SpillDisk, SpillFile};

/// The size of the blocks in which a file is written and read.
const BLOCK_BYTES: usize = 128 << 10;

/// A merge reads one file for each such part of a partition's memory. Without a limit it would take
/// all memory, and leave none for the operators that follow it.
const BYTES_PER_MERGED_FILE: usize = 32 << 20;

/// A partition with less memory than this works with small batches, because a merge holds a dozen.
const SMALL_PARTITION_BYTES: usize = 512 << 20;
const SMALL_BATCH_ROWS: usize = 1024;

/// Fits the buffers of a query to `memory`, and returns its disk manager.
pub(super) fn configure(config: &mut SessionConfig, memory: &MemoryBudget) -> DiskManagerBuilder {
    let bytes = memory.limit_bytes() / config.target_partitions().max(1);
    let options = &mut config.options_mut().execution;
    options.sort_spill_reservation_bytes = options.sort_spill_reservation_bytes.min(bytes / 16);
    if bytes < SMALL_PARTITION_BYTES {
        *config = config.clone().with_batch_size(SMALL_BATCH_ROWS);
    }
    let files = (bytes / BYTES_PER_MERGED_FILE).clamp(4, 128);
    DiskManagerBuilder::default().with_max_spill_merge_fan_in(files).with_mode(
        match memory.spill_disk() {
            Some(disk) => DiskManagerMode::Custom(Arc::new(Files(Arc::clone(disk)))),
            None => DiskManagerMode::Disabled,
        },
    )
}

/// Divides the rows of a source if the query works with small batches. The pieces are copies, because
/// DataFusion charges shared buffers to each batch that uses them.
pub(super) fn pieces(rows: RecordBatch, rows_max: usize) -> Vec<Result<RecordBatch>> {
    let count = rows.num_rows();
    if rows_max > SMALL_BATCH_ROWS || count <= rows_max || rows.num_columns() == 0 {
        return vec![Ok(rows)];
    }
    let piece = |first: usize| {
        let places =
            UInt32Array::from_iter_values(first as u32..count.min(first + rows_max) as u32);
        let columns = take_arrays(rows.columns(), &places, None)?;
        Ok(RecordBatch::try_new(rows.schema(), columns.iter().map(views::own).collect())?)
    };
    (0..count).step_by(rows_max).map(piece).collect()
}

fn external(error: crate::Error) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

struct Files(Arc<SpillDisk>);

impl TempFileFactory for Files {
    fn create_temp_file(&self, _description: &str) -> Result<Arc<dyn spill_file::SpillFile>> {
        let file = SpillFile::create(&self.0).map_err(external)?;
        Ok(Arc::new(SharedFile(Arc::new(Mutex::new((file, Vec::new()))))))
    }
}

/// A file and its blocks. It may be read while it is still being written.
#[derive(Clone)]
struct SharedFile(Arc<Mutex<(SpillFile, Vec<Extent>)>>);

impl SharedFile {
    fn lock(&self) -> MutexGuard<'_, (SpillFile, Vec<Extent>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read(&self, block: usize) -> Option<Result<Bytes>> {
        let (file, blocks) = &*self.lock();
        Some(file.read(*blocks.get(block)?).map(Bytes::from).map_err(external))
    }
}

impl spill_file::SpillFile for SharedFile {
    fn size(&self) -> Option<u64> {
        Some(self.lock().0.length())
    }

    fn read_stream(&self) -> Result<Pin<Box<dyn Stream<Item = Result<Bytes>> + Send>>> {
        let file = self.clone();
        Ok(Box::pin(futures::stream::iter((0..).map_while(move |block| file.read(block)))))
    }

    fn open_writer(&self) -> Result<Box<dyn SpillWriter>> {
        Ok(Box::new(Writer { file: self.clone(), block: Vec::new() }))
    }
}

struct Writer {
    file: SharedFile,
    block: Vec<u8>,
}

impl Writer {
    fn write_block(&mut self) -> crate::Result<()> {
        if !self.block.is_empty() {
            let (file, blocks) = &mut *self.file.lock();
            blocks.push(file.append(&self.block)?);
            self.block.clear();
        }
        Ok(())
    }
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.block.len() == BLOCK_BYTES {
            self.flush()?;
        }
        let length = bytes.len().min(BLOCK_BYTES - self.block.len());
        self.block.extend_from_slice(&bytes[..length]);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.write_block().map_err(io::Error::other)
    }
}

impl SpillWriter for Writer {
    fn finish(&mut self) -> Result<()> {
        self.write_block().map_err(external)
    }
}
