//! The file of a run: blocks of consecutive rows, each read as a whole.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::{SortOptions, concat_batches, take_arrays};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::batch::{record_batch, views};
use rainstorm_core::memory::{Extent, SpillDisk, SpillFile};
use rainstorm_core::{Error, Result};

use crate::state::checkpoint::file::block;
use crate::state::memory::row_codec::RowCodec;

/// The decoded size of a block of rows and of a block of columns. Columns have a larger fixed cost.
const ROW_BLOCK_BYTES: usize = 16 << 10;
const COLUMN_BLOCK_BYTES: usize = 64 << 10;

/// The immutable part of a run, which a checkpoint may still be reading after the run is dropped.
///
/// If the compact [`RowCodec`] supports the columns, a block has the offsets of its rows and then
/// their bytes, so that only the wanted rows are decoded. Otherwise it has columns, like a
/// checkpoint.
#[derive(Debug)]
pub(super) struct Blocks {
    pub(super) file: SpillFile,
    pub(super) all: Vec<Block>,
    schema: SchemaRef,
}

#[derive(Debug, Clone)]
pub(super) struct Block {
    pub(super) rows: Range<u32>,
    /// The average size of its rows when they are decoded.
    pub(super) row_bytes: usize,
    extent: Extent,
}

impl Blocks {
    pub(super) fn create(disk: &Arc<SpillDisk>, schema: SchemaRef) -> Result<Self> {
        Ok(Self { file: SpillFile::create(disk)?, all: Vec::new(), schema })
    }

    fn codec(&self) -> Option<RowCodec> {
        let types = self.schema.fields().iter().map(|field| field.data_type().clone());
        RowCodec::compact(&types.map(|it| (it, SortOptions::default())).collect::<Vec<_>>())
    }

    /// Returns the number of rows.
    pub(super) fn len(&self) -> u32 {
        self.all.last().map_or(0, |block| block.rows.end)
    }

    /// Appends rows as several blocks.
    pub(super) fn append(&mut self, rows: &RecordBatch) -> Result<()> {
        let mut codec = self.codec();
        let block_bytes = if codec.is_some() { ROW_BLOCK_BYTES } else { COLUMN_BLOCK_BYTES };
        let count = rows.num_rows();
        let block_rows = count.div_ceil(row_bytes(rows).div_ceil(block_bytes).max(1)).max(1);
        for first in (0..count).step_by(block_rows) {
            let rows = rows.slice(first, block_rows.min(count - first));
            let bytes = match &mut codec {
                Some(codec) => encode_rows(codec, &rows),
                None => block::encode(&rows).map(|pieces| pieces.concat()),
            };
            let extent = self.file.append(&bytes.map_err(failed)?)?;
            let row_bytes = row_bytes(&rows).div_ceil(rows.num_rows());
            let rows = self.len()..self.len() + rows.num_rows() as u32;
            self.all.push(Block { rows, row_bytes, extent });
        }
        Ok(())
    }

    /// Returns the block that contains a row.
    pub(super) fn of_row(&self, row: u32) -> &Block {
        &self.all[self.all.partition_point(|block| block.rows.end <= row)]
    }

    /// Groups ascending row numbers by their blocks.
    fn by_block<'a>(&self, mut rows: &'a [u32]) -> impl Iterator<Item = (&Block, &'a [u32])> {
        std::iter::from_fn(move || {
            let block = self.of_row(*rows.first()?);
            Some((block, rows.split_off(..rows.partition_point(|row| *row < block.rows.end))?))
        })
    }

    /// Reads rows by their ascending numbers. They keep nothing else in memory.
    pub(super) fn read(&self, rows: &[u32]) -> Result<RecordBatch> {
        self.file.prefetch(self.by_block(rows).map(|(block, _)| block.extent));
        let Some(codec) = self.codec() else {
            let batches = self.by_block(rows).map(|(block, rows)| self.read_columns(block, rows));
            let batches = batches.collect::<Result<Vec<_>>>()?;
            return concat_batches(&self.schema, &batches).map_err(failed);
        };
        let (mut bytes, mut offsets) = (Vec::new(), vec![0]);
        for (block, rows) in self.by_block(rows) {
            let all = self.file.read(block.extent)?;
            let offset = |row: u32| {
                u32::from_ne_bytes(all.as_chunks().0[(row - block.rows.start) as usize]) as usize
            };
            for row in rows {
                bytes.extend_from_slice(&all[offset(*row)..offset(row + 1)]);
                offsets.push(bytes.len());
            }
        }
        let columns = codec.decode(offsets.windows(2).map(|row| &bytes[row[0]..row[1]]));
        columns.and_then(|it| record_batch(self.schema.clone(), it, rows.len())).map_err(failed)
    }

    fn read_columns(&self, block: &Block, rows: &[u32]) -> Result<RecordBatch> {
        let all = block::decode(&self.file.read(block.extent)?).map_err(failed)?;
        if rows.len() == all.num_rows() {
            return Ok(all);
        }
        let places = UInt32Array::from_iter_values(rows.iter().map(|row| row - block.rows.start));
        let columns = take_arrays(all.columns(), &places, None).map_err(failed)?;
        record_batch(all.schema(), columns.iter().map(views::own).collect(), rows.len())
            .map_err(failed)
    }
}

/// Encodes a block of rows. The file refuses one that is too large for its offsets.
fn encode_rows(codec: &mut RowCodec, rows: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
    codec.encode(rows.columns(), None)?;
    let encoded = || (0..rows.num_rows()).map(|row| codec.row(row));
    let mut end = (rows.num_rows() + 1) * size_of::<u32>();
    let mut bytes = Vec::with_capacity(end + encoded().map(<[u8]>::len).sum::<usize>());
    for length in std::iter::once(0).chain(encoded().map(<[u8]>::len)) {
        end += length;
        bytes.extend_from_slice(&(end as u32).to_ne_bytes());
    }
    encoded().for_each(|row| bytes.extend_from_slice(row));
    Ok(bytes)
}

pub(super) fn failed(error: ArrowError) -> Error {
    Error::compute("spill state", error)
}
