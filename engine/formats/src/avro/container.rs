//! Avro object container files: a header with the schema, and then blocks of datums.
//!
//! Nothing here does I/O. A reader can resume at any block, once it has read the header again.

use std::sync::Arc;

use arrow::array::{BinaryArray, BinaryBuilder, RecordBatch};
use rainstorm_base::ids::unique_id;
use rainstorm_core::Result;
use rainstorm_core::format::message::{CodecSpec, MessageDecoder};
use rainstorm_core::option::OptionResult;
use rainstorm_core::wording::shortened;

use super::codec::DatumDecoder;
use super::compression::{Codec, check_size};
use super::datum::Checked;
use super::datum::binary::{Input, utf8, write_bytes, write_long};
use super::datum::types::Schema;
use super::options::{CODEC, mapping};
use super::rows::{RowWriter, table_schema, unwritable};
use super::schema::derive::derive;
use super::schema::parse::parse_written;

const MAGIC: &[u8] = b"Obj\x01";
pub(super) const SCHEMA_KEY: &[u8] = b"avro.schema";
pub(super) const CODEC_KEY: &[u8] = b"avro.codec";

/// The longest header.
const HEADER_BYTES_MAX: usize = 16 << 20;
/// The most records in a block that is read. Each takes memory, even if it has no bytes.
const BLOCK_RECORDS_MAX: usize = 16 << 20;
/// The size at which a block that is being written ends.
const BLOCK_BYTES_TARGET: usize = 1 << 20;

/// The bytes that follow the header and each block.
type SyncMarker = [u8; 16];

/// The header of a file that is being read.
#[derive(Debug)]
pub struct Container {
    pub(super) schema: Arc<Schema>,
    codec: Codec,
    marker: SyncMarker,
}

impl Container {
    /// Checks that a table can be read from Avro files.
    pub fn check(spec: &CodecSpec) -> OptionResult<()> {
        table_schema(spec.columns.fields()).map(drop)
    }

    /// Reads the header and returns its length too, or `None` if more bytes are needed.
    pub fn open(start: &[u8]) -> Checked<Option<(Self, usize)>> {
        if !MAGIC.starts_with(&start[..start.len().min(MAGIC.len())]) {
            return Err("it is not an Avro file: it does not begin with 'Obj'".to_owned());
        }
        let mut input = Input::new(start);
        match Self::header(&mut input) {
            Ok(container) => Ok(Some((container, start.len() - input.remaining()))),
            Err(_) if input.is_truncated() && start.len() < HEADER_BYTES_MAX => Ok(None),
            Err(reason) => Err(shortened(&format!("cannot read the Avro header: {reason}"))),
        }
    }

    fn header(input: &mut Input) -> Checked<Self> {
        input.take(MAGIC.len())?;
        let (mut schema, mut codec) = (None, Codec::Null);
        while let count @ 1.. = input.block()? {
            for _ in 0..count {
                match (input.bytes(None)?, input.bytes(None)?) {
                    (SCHEMA_KEY, text) => schema = Some(utf8(text)?),
                    (CODEC_KEY, name) => codec = Codec::named(utf8(name)?)?,
                    _ => {}
                }
            }
        }
        let marker = input.array()?;
        let schema = Arc::new(parse_written(schema.ok_or("it has no schema")?, &[])?);
        Ok(Self { schema, codec, marker })
    }

    /// Creates the decoder for the messages of [`read_block`](Self::read_block).
    pub fn decoder(&self, spec: &CodecSpec) -> OptionResult<Box<dyn MessageDecoder>> {
        Ok(Box::new(DatumDecoder::new(Arc::clone(&self.schema), spec)?))
    }

    /// Reads the block at the start of `bytes`. Returns a message for each of its records and its
    /// length, or `None` if more bytes are needed.
    pub fn read_block(&self, bytes: &[u8]) -> Checked<Option<(BinaryArray, usize)>> {
        let mut input = Input::new(bytes);
        match self.block(&mut input) {
            Ok(messages) => Ok(Some((messages, bytes.len() - input.remaining()))),
            Err(_) if input.is_truncated() => Ok(None),
            Err(reason) => Err(shortened(&format!("cannot read an Avro block: {reason}"))),
        }
    }

    fn block(&self, input: &mut Input) -> Checked<BinaryArray> {
        let (count, size) = (input.length()?, input.length()?);
        if count > BLOCK_RECORDS_MAX {
            return Err(format!("it has more than the limit of {BLOCK_RECORDS_MAX} records"));
        }
        check_size(size).map_err(|error| error.to_string())?;
        let block = input.take(size)?;
        if input.array()? != self.marker {
            return Err("it does not end with the file's sync marker".to_owned());
        }
        let data = self.codec.decompress(block).map_err(|error| error.to_string())?;
        let mut records = Input::new(&data);
        let mut messages = BinaryBuilder::with_capacity(count.min(data.len()), data.len());
        for _ in 0..count {
            let start = data.len() - records.remaining();
            records.skip(&self.schema, self.schema.root)?;
            messages.append_value(&data[start..data.len() - records.remaining()]);
        }
        records.finish()?;
        Ok(messages.finish())
    }
}

/// Encodes the header of a file.
pub(super) fn write_header(metadata: &[(&[u8], &str)], marker: SyncMarker) -> Vec<u8> {
    let mut out = MAGIC.to_vec();
    write_long(metadata.len() as i64, &mut out);
    for (key, value) in metadata {
        write_bytes(key, &mut out);
        write_bytes(value.as_bytes(), &mut out);
    }
    write_long(0, &mut out);
    out.extend(marker);
    out
}

/// Writes one file: the header, and then any number of blocks.
pub struct ContainerWriter {
    writer: RowWriter,
    schema: String,
    codec_name: &'static str,
    codec: Codec,
    marker: SyncMarker,
}

impl ContainerWriter {
    pub fn new(spec: &CodecSpec) -> OptionResult<Self> {
        let codec_name = spec.options.choice(&CODEC)?.unwrap_or_default();
        Ok(Self {
            writer: RowWriter::new(spec.columns.fields())?,
            schema: derive(spec.columns.fields(), mapping(&spec.options)?)?,
            codec_name,
            codec: Codec::named(codec_name).map_err(|reason| spec.options.error(&CODEC, reason))?,
            marker: unique_id().into_bytes(),
        })
    }

    /// Returns the bytes with which the file begins.
    pub fn header(&self) -> Vec<u8> {
        write_header(&[(SCHEMA_KEY, &self.schema), (CODEC_KEY, self.codec_name)], self.marker)
    }

    /// Returns the blocks that hold these rows.
    pub fn blocks(&mut self, rows: &RecordBatch) -> Result<Vec<u8>> {
        let datums = self.writer.write(rows)?;
        let (mut offsets, mut out) = (datums.offsets(), Vec::new());
        while let [start, .., _] = *offsets {
            let below_target = offsets.partition_point(|it| it - start < BLOCK_BYTES_TARGET);
            let count = below_target.min(offsets.len() - 1);
            let data = &datums.bytes()[start..offsets[count]];
            write_long(count as i64, &mut out);
            write_bytes(&self.codec.compress(data).map_err(unwritable)?, &mut out);
            out.extend(self.marker);
            offsets = &offsets[count..];
        }
        Ok(out)
    }
}
