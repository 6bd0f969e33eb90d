//! Encodes the rows of one part file, in any format.

use arrow::array::BinaryArray;
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::format::message::{Framing, MessageEncoder};
use rainstorm_core::{Error, Result};
use rainstorm_formats::avro::ContainerWriter;
use rainstorm_formats::{Compression, Compressor, Encoder, MESSAGE_BYTES_MAX, encode_varint};
use rainstorm_macros::boxed;

use crate::file_format::FileFormat;
use crate::options::Options;

/// Turns batches into the bytes of one file.
pub enum PartEncoder {
    Native(Box<Encoder>),
    Messages(Box<FramedMessages>),
    /// An Avro container, and its header until that is written.
    Container(Box<ContainerWriter>, Vec<u8>),
}

/// Writes messages as lines, or after their lengths.
pub struct FramedMessages {
    encoder: Box<dyn MessageEncoder>,
    has_lines: bool,
    compressor: Compressor,
    /// The table's path, for errors.
    path: String,
}

impl PartEncoder {
    /// Starts a file with the columns `stored` of `table`.
    pub fn new(
        options: &Options,
        table: &SchemaRef,
        stored: &SchemaRef,
        context: &ConnectorContext,
    ) -> Result<Self> {
        let compression = options.compression.unwrap_or(Compression::None);
        let format = match options.format {
            FileFormat::Messages(format) => format,
            FileFormat::Native(format) => {
                let encoder = Encoder::new(format, &options.csv, compression, stored)?;
                let mut encoder = encoder.with_rules(options.values).with_json_values(options.json);
                if options.csv_header.is_none() {
                    encoder = encoder.with_header_detection(table, stored);
                }
                return Ok(Self::Native(Box::new(encoder)));
            }
        };
        let spec = options.codec_spec(SchemaRef::clone(stored), SchemaRef::clone(stored), context);
        if format.framing() == Framing::AvroContainer {
            let writer = ContainerWriter::new(&spec)?;
            let header = writer.header();
            return Ok(Self::Container(Box::new(writer), header));
        }
        Ok(Self::Messages(Box::new(FramedMessages {
            encoder: format.encoder(&spec)?,
            has_lines: options.format.has_lines(),
            compressor: Compressor::new(compression)?,
            path: options.path.clone(),
        })))
    }

    /// Adds rows and returns the bytes of the file that are ready.
    #[boxed]
    pub async fn encode(&mut self, batch: &Batch) -> Result<Vec<u8>> {
        match self {
            Self::Native(encoder) => encoder.encode(batch.rows()),
            Self::Messages(file) => {
                let messages = file.encoder.encode(batch).await?;
                let framed = framed(&messages, file.has_lines).map_err(|reason| {
                    Error::MalformedRow { location: file.path.clone(), reason: reason.to_owned() }
                })?;
                file.compressor.push(&framed)?;
                Ok(file.compressor.take())
            }
            Self::Container(writer, header) => {
                let mut bytes = std::mem::take(header);
                bytes.extend(writer.blocks(batch.rows())?);
                Ok(bytes)
            }
        }
    }

    /// Returns the estimated memory used by rows that have not been returned as bytes.
    pub fn held_bytes(&self) -> u64 {
        match self {
            Self::Native(encoder) => encoder.held_bytes(),
            Self::Messages(file) => file.compressor.held_bytes(),
            Self::Container(..) => 0,
        }
    }

    /// Returns the estimated memory that cannot be freed until the file ends.
    pub fn footer_bytes(&self) -> usize {
        if let Self::Native(encoder) = self { encoder.footer_bytes() } else { 0 }
    }

    /// Frees buffered data and returns its bytes. More rows may follow.
    pub fn flush(&mut self) -> Result<Vec<u8>> {
        match self {
            Self::Native(encoder) => encoder.flush(),
            Self::Messages(file) => file.compressor.pause(),
            Self::Container(..) => Ok(Vec::new()),
        }
    }

    /// Ends the file and returns its last bytes.
    pub fn finish(self) -> Result<Vec<u8>> {
        match self {
            Self::Native(encoder) => encoder.finish(),
            Self::Messages(file) => file.compressor.finish(),
            Self::Container(_, header) => Ok(header),
        }
    }
}

/// Joins messages, or returns why one of them could not be read back.
fn framed(messages: &BinaryArray, has_lines: bool) -> Result<Vec<u8>, &'static str> {
    let mut bytes = Vec::with_capacity(messages.value_data().len() + messages.offsets().len());
    for message in messages {
        let message = message.ok_or("a file of this format cannot hold NULL: use COALESCE")?;
        if message.len() > MESSAGE_BYTES_MAX {
            return Err("a row is longer than the limit of a message in a file");
        }
        if !has_lines {
            encode_varint(message.len() as u64, &mut bytes);
            bytes.extend_from_slice(message);
        } else if memchr::memchr(b'\n', message).is_some() || message.ends_with(b"\r") {
            return Err("a value contains a line break, which would end its row in this format");
        } else {
            bytes.extend_from_slice(message);
            bytes.push(b'\n');
        }
    }
    Ok(bytes)
}
