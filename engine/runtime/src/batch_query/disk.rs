//! Lets DataFusion spill: the files for its disk manager, and batches small enough to be merged.

use std::io::{self, Write};
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, Weak};

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::take_arrays;
use bytes::Bytes;
use datafusion::config::ConfigNonZeroUsize;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::disk_manager::{DiskManager, DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use datafusion::execution::spill_file::{self, SpillWriter, TempFileFactory};
use datafusion::prelude::SessionConfig;
use futures::Stream;
use rainstorm_core::batch::views;
use rainstorm_core::memory::{Extent, MemoryBudget, SpillDisk, SpillFile};
use rainstorm_core::sync::lock;

/// The size of the blocks in which a file is written and read.
const BLOCK_BYTES: usize = 128 << 10;

/// How DataFusion describes the files of an exchange.
const EXCHANGE_DESCRIPTION: &str = "SpillPool";
/// The batches of exchanges share files of this size. A file is freed with the last of its batches.
const EXCHANGE_FILE_BYTES: u64 = 128 << 20;

/// A merge reads one file for each such part of a partition's memory. Without a limit it would take
/// all memory, and leave none for the operators that follow it.
const BYTES_PER_MERGED_FILE: usize = 32 << 20;
/// A merge holds this many batches for each file, with its share of the output.
const BATCHES_PER_MERGED_FILE: usize = 4;

/// A partition with less memory than this works with small batches, because a merge holds a dozen.
const SMALL_PARTITION_BYTES: usize = 512 << 20;
const SMALL_BATCH_ROWS: usize = 1024;

/// Fits the buffers of a query to `memory`, and gives its runtime a disk manager.
pub(super) fn configure(
    config: &mut SessionConfig,
    memory: &MemoryBudget,
    runtime: RuntimeEnvBuilder,
) -> Result<Arc<RuntimeEnv>> {
    let bytes = memory.limit_bytes() / config.target_partitions().max(1);
    let options = &mut config.options_mut().execution;
    options.sort_spill_reservation_bytes = options.sort_spill_reservation_bytes.min(bytes / 16);
    // An exchange finishes its file after each batch. Otherwise its reader can wait for an open file
    // while the next batch is in another: https://github.com/apache/datafusion/issues/24883
    options.max_spill_file_size_bytes = ConfigNonZeroUsize::try_new(1).expect("one is not zero");
    if bytes < SMALL_PARTITION_BYTES {
        *config = config.clone().with_batch_size(SMALL_BATCH_ROWS);
    }
    let merges = Arc::new(Merges { bytes, manager: OnceLock::new() });
    let mode = memory.spill_disk().map_or(DiskManagerMode::Disabled, |disk| {
        let (disk, merges) = (Arc::clone(disk), Arc::clone(&merges));
        DiskManagerMode::Custom(Arc::new(Files { disk, exchanged: Mutex::default(), merges }))
    });
    let files = (bytes / BYTES_PER_MERGED_FILE).clamp(4, 128);
    let manager = DiskManagerBuilder::default().with_max_spill_merge_fan_in(files).with_mode(mode);
    let runtime = runtime.with_disk_manager_builder(manager).build_arc()?;
    merges.manager.get_or_init(|| Arc::downgrade(&runtime.disk_manager));
    Ok(runtime)
}

/// Divides the rows of a source if the query works with small batches. The pieces are copies, because
/// DataFusion charges shared buffers to each batch that uses them. Each is copied only when it is taken.
pub(super) fn pieces(
    rows: RecordBatch,
    rows_max: usize,
) -> impl Iterator<Item = Result<RecordBatch>> {
    let count = rows.num_rows();
    let is_whole = rows_max > SMALL_BATCH_ROWS || count <= rows_max || rows.num_columns() == 0;
    let piece = move |first: usize| {
        if is_whole {
            return Ok(rows.clone());
        }
        let places =
            UInt32Array::from_iter_values(first as u32..count.min(first + rows_max) as u32);
        let columns = take_arrays(rows.columns(), &places, None)?;
        Ok(RecordBatch::try_new(rows.schema(), columns.iter().map(views::own).collect())?)
    };
    (0..if is_whole { 1 } else { count }).step_by(rows_max).map(piece)
}

/// Limits the files of a merge by what was written to them. DataFusion does not count the strings in arrays.
struct Merges {
    /// The memory of one partition.
    bytes: usize,
    manager: OnceLock<Weak<DiskManager>>,
}

impl Merges {
    /// Notes that a batch has at least this size.
    fn fit(&self, batch_bytes: usize) {
        if let Some(manager) = self.manager.get().and_then(Weak::upgrade) {
            let files = (self.bytes / BATCHES_PER_MERGED_FILE / batch_bytes).max(2);
            if files < manager.max_spill_merge_fan_in() {
                manager.set_max_spill_merge_fan_in(files);
            }
        }
    }
}

struct Files {
    disk: Arc<SpillDisk>,
    /// Holds the latest batches of exchanges. A descriptor for each batch would be too many.
    exchanged: Mutex<Weak<Mutex<SpillFile>>>,
    merges: Arc<Merges>,
}

impl Files {
    fn create(&self) -> Result<Arc<Mutex<SpillFile>>> {
        Ok(Arc::new(Mutex::new(SpillFile::create(&self.disk)?)))
    }

    fn for_exchange(&self) -> Result<Arc<Mutex<SpillFile>>> {
        let mut latest = lock(&self.exchanged);
        let open = latest.upgrade().filter(|file| lock(file).length() < EXCHANGE_FILE_BYTES);
        let file = open.map_or_else(|| self.create(), Ok)?;
        *latest = Arc::downgrade(&file);
        Ok(file)
    }
}

impl TempFileFactory for Files {
    fn create_temp_file(&self, description: &str) -> Result<Arc<dyn spill_file::SpillFile>> {
        let is_exchange = description == EXCHANGE_DESCRIPTION;
        let file = if is_exchange { self.for_exchange()? } else { self.create()? };
        let merges = Arc::clone(&self.merges);
        Ok(Arc::new(Blocks { file, extents: Arc::default(), is_exchange, merges }))
    }
}

/// What DataFusion sees as one file. It may be read while it is still being written.
#[derive(Clone)]
struct Blocks {
    file: Arc<Mutex<SpillFile>>,
    extents: Arc<Mutex<Vec<rainstorm_core::Result<Extent>>>>,
    is_exchange: bool,
    merges: Arc<Merges>,
}

impl Blocks {
    fn append(&self, block: &[u8]) -> rainstorm_core::Result<()> {
        let extent = lock(&self.file).append(block);
        lock(&self.extents).push(extent.clone());
        // An exchange never finishes a file after a failed write, and its reader would wait for
        // that file forever. So the reader gets the error in place of the block.
        if self.is_exchange { Ok(()) } else { extent.map(drop) }
    }

    fn read(&self, block: usize) -> Option<Result<Bytes>> {
        let extent = lock(&self.extents).get(block)?.clone();
        let bytes = extent.and_then(|extent| lock(&self.file).read(extent));
        Some(bytes.map(Bytes::from).map_err(DataFusionError::from))
    }
}

impl spill_file::SpillFile for Blocks {
    fn size(&self) -> Option<u64> {
        Some(lock(&self.extents).iter().flatten().map(Extent::length).sum())
    }

    fn read_stream(&self) -> Result<Pin<Box<dyn Stream<Item = Result<Bytes>> + Send>>> {
        let blocks = self.clone();
        Ok(Box::pin(futures::stream::iter((0..).map_while(move |block| blocks.read(block)))))
    }

    fn open_writer(&self) -> Result<Box<dyn SpillWriter>> {
        Ok(Box::new(Writer { blocks: self.clone(), block: Vec::new() }))
    }
}

struct Writer {
    blocks: Blocks,
    block: Vec<u8>,
}

impl Writer {
    fn write_block(&mut self) -> rainstorm_core::Result<()> {
        if !self.block.is_empty() {
            self.blocks.append(&self.block)?;
            self.block.clear();
        }
        Ok(())
    }
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() > BLOCK_BYTES && !self.blocks.is_exchange {
            self.blocks.merges.fit(bytes.len());
        }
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
        self.write_block().map_err(DataFusionError::from)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use arrow::array::{ArrayRef, AsArray as _, Int64Array};
    use arrow::datatypes::Int64Type;
    use datafusion::datasource::memory::MemorySourceConfig;
    use datafusion::execution::memory_pool::GreedyMemoryPool;
    use datafusion::physical_plan::repartition::RepartitionExec;
    use datafusion::physical_plan::{Partitioning, collect};
    use datafusion::prelude::SessionContext;

    use super::*;

    const INPUTS: usize = 4;
    const BATCHES: usize = 50;

    /// Sends ones through an exchange that has to spill every batch, and returns their sum.
    async fn exchange(disk: &Arc<SpillDisk>) -> Result<usize> {
        let ones: ArrayRef = Arc::new(Int64Array::from(vec![1; SMALL_BATCH_ROWS]));
        let batch = RecordBatch::try_from_iter([("n", ones)])?;
        let inputs = vec![vec![batch.clone(); BATCHES]; INPUTS];
        let source = MemorySourceConfig::try_new_exec(&inputs, batch.schema(), None)?;
        let plan = RepartitionExec::try_new(source, Partitioning::RoundRobinBatch(2))?;
        let mut config = SessionConfig::new();
        let memory = MemoryBudget::new(1).spilling_early(1, Arc::clone(disk));
        let runtime = RuntimeEnvBuilder::new().with_memory_pool(Arc::new(GreedyMemoryPool::new(0)));
        let runtime = configure(&mut config, &memory, runtime)?;
        let session = SessionContext::new_with_config_rt(config, runtime);
        let rows = collect(Arc::new(plan), session.task_ctx());
        let rows = tokio::time::timeout(Duration::from_mins(1), rows).await;
        let sum = |rows: &RecordBatch| {
            rows.column(0).as_primitive::<Int64Type>().values().iter().sum::<i64>()
        };
        Ok(rows.expect("the exchange is deadlocked")?.iter().map(sum).sum::<i64>() as usize)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn an_exchange_whose_inputs_spill_at_the_same_time_delivers_every_row() {
        let disk = Arc::new(SpillDisk::new(std::env::temp_dir()));
        for _ in 0..20 {
            assert_eq!(exchange(&disk).await.unwrap(), INPUTS * BATCHES * SMALL_BATCH_ROWS);
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn an_exchange_that_fills_the_disk_fails() {
        for limit in (1..40).map(|step| step * 5000) {
            let disk = Arc::new(SpillDisk::new(std::env::temp_dir()));
            disk.set_limit(limit);
            match exchange(&disk).await {
                // Readers that keep up may free the space in time.
                Ok(sum) if limit > 5000 => assert_eq!(sum, INPUTS * BATCHES * SMALL_BATCH_ROWS),
                other => assert!(other.unwrap_err().to_string().contains("--spill-limit")),
            }
        }
    }

    #[test]
    fn a_merge_reads_fewer_files_if_their_batches_are_large() {
        let disk = Arc::new(SpillDisk::new(std::env::temp_dir()));
        let memory = MemoryBudget::new(128 << 20).spilling_early(128 << 20, disk);
        let mut config = SessionConfig::new().with_target_partitions(1);
        let runtime = configure(&mut config, &memory, RuntimeEnvBuilder::new()).unwrap();
        let manager = &runtime.disk_manager;
        let mut writer = manager.create_tmp_file("a sort").unwrap().open_writer().unwrap();
        for (mebibytes, files) in [(1, 4), (10, 3), (1, 3), (20, 2)] {
            writer.write_all(&vec![0; mebibytes << 20]).unwrap();
            assert_eq!(manager.max_spill_merge_fan_in(), files);
        }
    }
}
