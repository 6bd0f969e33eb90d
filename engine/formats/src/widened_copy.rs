//! Copies a Parquet file and adds columns to it, without decoding its own columns.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{FieldRef, SchemaRef};
use bytes::buf::Reader;
use bytes::{Buf as _, Bytes};
use object_store::{ObjectMeta, ObjectStore};
use parquet::arrow::arrow_writer::{ArrowColumnWriter, ArrowRowGroupWriterFactory, compute_leaves};
use parquet::arrow::async_reader::AsyncFileReader as _;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::{
    ColumnChunkMetaData, PageIndexPolicy, ParquetMetaData, ParquetMetaDataReader,
};
use parquet::file::reader::{ChunkReader, Length};
use parquet::file::writer::{SerializedFileWriter, SerializedRowGroupWriter};
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;

use crate::encoder::{parquet_properties, parquet_writer};
use crate::parquet::column_ids::Named;
use crate::parquet::fetch::ParquetBytes;
use crate::parquet::reader::opened;

/// Writes the copy, one row group at a time.
pub struct WidenedCopy {
    source: ParquetBytes,
    /// The name of the source in errors.
    name: String,
    metadata: ParquetMetaData,
    schema: SchemaRef,
    /// The positions of the source's columns in `schema`.
    copied: Range<usize>,
    writer: SerializedFileWriter<Vec<u8>>,
    encoders: ArrowRowGroupWriterFactory,
    next_group: usize,
}

impl WidenedCopy {
    /// Starts a file with `schema`, whose columns `copied` come from a source. The other columns
    /// must not be nested. Returns `None` if the source has other columns than those.
    ///
    /// # Errors
    /// If the source cannot be read.
    #[boxed]
    pub async fn open(
        store: Arc<dyn ObjectStore>,
        file: ObjectMeta,
        schema: &SchemaRef,
        copied: Range<usize>,
    ) -> Result<Option<Self>> {
        let (name, bytes) = (file.location.to_string(), file.size);
        let mut source = ParquetBytes::new(store, file);
        let reader = ParquetMetaDataReader::new().with_page_index_policy(PageIndexPolicy::Optional);
        let metadata = reader.load_and_finish(&mut source, bytes).await;
        let metadata = metadata.map_err(|error| opened(&name, error))?;
        let named = Named::of(schema);
        let writer = parquet_writer(&named.schema, named.record(parquet_properties()))?;
        let (writer, encoders) = writer.into_serialized_writer().map_err(failed)?;
        let wanted = &writer.schema_descr().root_schema().get_fields()[copied.clone()];
        let file = metadata.file_metadata();
        let fits = wanted == file.schema().get_fields() && named.has_ids_of(file);
        let schema = Arc::clone(schema);
        Ok(fits.then_some(Self {
            source,
            name,
            metadata,
            schema,
            copied,
            writer,
            encoders,
            next_group: 0,
        }))
    }

    /// Returns the number of rows in the next row group, or `None` after the last.
    pub fn next_rows(&self) -> Option<usize> {
        self.metadata.row_groups().get(self.next_group).map(|group| group.num_rows() as usize)
    }

    /// Copies the next row group, with these values of the added columns. Returns the bytes that are ready.
    ///
    /// # Errors
    /// If the source cannot be read.
    #[boxed]
    pub async fn copy_group(&mut self, added: &[ArrayRef]) -> Result<Vec<u8>> {
        let columns = self.metadata.row_group(self.next_group).columns().iter();
        let ranges = columns.map(ColumnChunkMetaData::byte_range);
        let ranges = ranges.map(|(start, length)| start..start + length).collect();
        let chunks = self.source.get_byte_ranges(ranges).await;
        let chunks = chunks.map_err(|error| opened(&self.name, error))?;
        self.write_group(chunks, added).map_err(failed)?;
        self.next_group += 1;
        Ok(std::mem::take(self.writer.inner_mut()))
    }

    fn write_group(&mut self, chunks: Vec<Bytes>, added: &[ArrayRef]) -> ParquetResult<()> {
        let (index, fields) = (self.next_group, self.schema.fields());
        let (leading, trailing) = added.split_at(self.copied.start);
        let mut encoders = self.encoders.create_column_writers(index)?.into_iter();
        let mut group = self.writer.next_row_group()?;
        for ((field, values), encoder) in fields.iter().zip(leading).zip(&mut encoders) {
            encode(field, values, encoder, &mut group)?;
        }
        let source = self.metadata.row_group(index);
        for (leaf, (column, bytes)) in source.columns().iter().zip(chunks).enumerate() {
            let closed = ColumnCloseResult {
                bytes_written: bytes.len() as u64,
                rows_written: source.num_rows() as u64,
                metadata: column.clone(),
                bloom_filter: None,
                column_index: self.metadata.column_index().map(|all| all[index][leaf].clone()),
                offset_index: self.metadata.offset_index().map(|all| all[index][leaf].clone()),
            };
            group.append_column(&Chunk { start: column.byte_range().0, bytes }, closed)?;
        }
        let trailing = fields[self.copied.end..].iter().zip(trailing);
        for ((field, values), encoder) in trailing.zip(encoders.skip(source.num_columns())) {
            encode(field, values, encoder, &mut group)?;
        }
        group.close().map(drop)
    }

    /// Ends the file and returns its last bytes.
    ///
    /// # Errors
    /// If the footer cannot be encoded.
    pub fn finish(self) -> Result<Vec<u8>> {
        self.writer.into_inner().map_err(failed)
    }
}

fn encode(
    field: &FieldRef,
    values: &ArrayRef,
    mut encoder: ArrowColumnWriter,
    group: &mut SerializedRowGroupWriter<'_, Vec<u8>>,
) -> ParquetResult<()> {
    for leaf in compute_leaves(field, values)? {
        encoder.write(&leaf)?;
    }
    encoder.close()?.append_to_row_group(group)
}

/// The bytes of a column chunk, at their offset in the source.
struct Chunk {
    start: u64,
    bytes: Bytes,
}

impl Length for Chunk {
    fn len(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }
}

impl ChunkReader for Chunk {
    type T = Reader<Bytes>;

    fn get_read(&self, start: u64) -> ParquetResult<Self::T> {
        Ok(self.bytes.slice((start - self.start) as usize..).reader())
    }

    fn get_bytes(&self, start: u64, length: usize) -> ParquetResult<Bytes> {
        self.bytes.get_bytes(start - self.start, length)
    }
}

fn failed(error: ParquetError) -> Error {
    Error::compute("copy the columns of a file", arrow::error::ArrowError::from(error))
}
