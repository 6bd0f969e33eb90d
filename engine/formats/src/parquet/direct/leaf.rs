//! Reads the pages of one leaf column in one row group.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanBufferBuilder};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::DataType;
use bytes::buf::Reader;
use bytes::{Buf, Bytes};
use parquet::basic::Encoding;
use parquet::column::page::{Page, PageReader};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::reader::{ChunkReader, Length};
use parquet::file::serialized_reader::SerializedPageReader;

use super::placement::Placement;
use super::runs::{self, Indexes};
use super::values::{Encoded, Values};

/// Returns whether an encoding that a column chunk lists is supported.
#[expect(deprecated, reason = "writers list BIT_PACKED for levels that are not stored")]
pub(super) fn is_supported(encoding: Encoding) -> bool {
    use Encoding as E;
    matches!(encoding, E::PLAIN | E::PLAIN_DICTIONARY | E::RLE_DICTIONARY | E::RLE | E::BIT_PACKED)
}

pub(super) struct Leaf {
    pages: SerializedPageReader<Chunk>,
    data_type: DataType,
    level_max: usize,
    /// The rows of the row group that follow the current page.
    later_rows: usize,
    has_dictionary: bool,
    /// The definition levels and the values of the current page.
    levels: Vec<BooleanBuffer>,
    encoded: Encoded,
    /// The next row of the current page, and its number of rows.
    row: usize,
    rows: usize,
    values: Values,
}

impl Leaf {
    pub(super) fn new(
        column: &ColumnChunkMetaData,
        bytes: Bytes,
        rows: usize,
        data_type: &DataType,
    ) -> Option<Self> {
        let chunk = Arc::new(Chunk { start: column.byte_range().0, bytes });
        Some(Self {
            pages: SerializedPageReader::new(chunk, column, rows, None).ok()?,
            data_type: data_type.clone(),
            level_max: usize::try_from(column.column_descr().max_def_level()).ok()?,
            later_rows: rows,
            has_dictionary: false,
            levels: Vec::new(),
            encoded: Encoded::Plain(Bytes::new()),
            row: 0,
            rows: 0,
            values: Values::new(column.column_type(), data_type)?,
        })
    }

    /// Returns the selected ones of the next rows, and the [levels](runs::levels) of all of them.
    pub(super) fn read(
        &mut self,
        rows: usize,
        selected: Option<&BooleanBuffer>,
    ) -> Option<(ArrayRef, Vec<BooleanBuffer>)> {
        let mut levels: Vec<_> =
            (0..self.level_max).map(|_| BooleanBufferBuilder::new(rows)).collect();
        let mut left = rows;
        while left > 0 {
            while self.row == self.rows {
                self.next_page()?;
            }
            let here = left.min(self.rows - self.row);
            for (batch, page) in levels.iter_mut().zip(&self.levels) {
                batch.append_buffer(&page.slice(self.row, here));
            }
            let valid = self.levels.last().map(|valid| valid.slice(self.row, here));
            let count = valid.map_or(here, |valid| valid.count_set_bits());
            if count > 0 {
                self.values.append(&mut self.encoded, count)?;
            }
            (self.row, left) = (self.row + here, left - here);
            if self.row == self.rows
                && matches!(&self.encoded, Encoded::Plain(it) if !it.is_empty())
            {
                return None;
            }
        }
        let levels: Vec<_> = levels.iter_mut().map(BooleanBufferBuilder::finish).collect();
        let valid = levels.last().cloned().unwrap_or_else(|| BooleanBuffer::new_set(rows));
        Some((self.values.finish(&self.data_type, Placement { valid: &valid, selected })?, levels))
    }

    fn next_page(&mut self) -> Option<()> {
        let page = self.pages.get_next_page().ok()??;
        let (count, encoding) = (page.num_values() as usize, page.encoding());
        let mut nulls = None;
        let (levels, data) = match page {
            Page::DictionaryPage { buf, .. } => {
                let is_plain = matches!(encoding, Encoding::PLAIN | Encoding::PLAIN_DICTIONARY);
                (is_plain && !self.has_dictionary && self.rows == 0).then_some(())?;
                self.has_dictionary = true;
                return self.values.set_dictionary(buf, count);
            }
            Page::DataPage { buf, .. } if self.level_max == 0 => (Bytes::new(), buf),
            Page::DataPage { mut buf, def_level_encoding: Encoding::RLE, .. } => {
                let length = buf.try_get_u32_le().ok()?;
                split(buf, length)?
            }
            Page::DataPageV2 {
                buf,
                num_nulls,
                def_levels_byte_len,
                rep_levels_byte_len: 0,
                ..
            } => {
                nulls = Some(num_nulls as usize);
                split(buf, def_levels_byte_len)?
            }
            Page::DataPage { .. } | Page::DataPageV2 { .. } => return None,
        };
        self.later_rows = self.later_rows.checked_sub(count)?;
        if self.level_max > 0 {
            self.levels = runs::levels(&levels, self.level_max, count)?;
        }
        let valid = self.levels.last().map_or(count, BooleanBuffer::count_set_bits);
        (count > 0 && nulls.is_none_or(|nulls| nulls == count - valid)).then_some(())?;
        self.encoded = match encoding {
            Encoding::PLAIN => Encoded::Plain(data),
            Encoding::PLAIN_DICTIONARY | Encoding::RLE_DICTIONARY if self.has_dictionary => {
                Encoded::Dictionary(Indexes::new(data)?)
            }
            _ => return None,
        };
        (self.row, self.rows) = (0, count);
        Some(())
    }
}

fn split(mut bytes: Bytes, length: u32) -> Option<(Bytes, Bytes)> {
    (length as usize <= bytes.len()).then(|| (bytes.split_to(length as usize), bytes))
}

/// The bytes of a column chunk, addressed by their offsets in the file.
struct Chunk {
    start: u64,
    bytes: Bytes,
}

impl Chunk {
    fn slice(&self, start: u64, length: Option<usize>) -> Result<Bytes> {
        let slice = || {
            let rest = self.bytes.get(usize::try_from(start.checked_sub(self.start)?).ok()?..)?;
            Some(self.bytes.slice_ref(rest.get(..length.unwrap_or(rest.len()))?))
        };
        slice().ok_or_else(|| ParquetError::EOF("a page is outside its column chunk".to_owned()))
    }
}

impl Length for Chunk {
    fn len(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }
}

impl ChunkReader for Chunk {
    type T = Reader<Bytes>;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        Ok(self.slice(start, None)?.reader())
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        self.slice(start, Some(length))
    }
}
