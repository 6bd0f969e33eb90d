//! The decoder and the encoder of messages that are one datum each.

use std::sync::Arc;

use arrow::array::{BinaryArray, BinaryBuilder};
use arrow::datatypes::{DataType, TimeUnit};
use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::format::message::{CodecSpec, DecodedMessages, MessageDecoder, MessageEncoder};
use rainstorm_core::option::{OptionError, OptionResult, OptionSubject};

use super::datum::binary::Input;
use super::datum::convert::Converter;
use super::datum::json::{JsonReader, write_json};
use super::datum::types::Schema;
use super::options::{ENCODING, LEGACY_TIMESTAMPS};
use super::rows::{RowReader, RowWriter, table_schema, unwritable};

/// Decodes datums of one schema.
pub(super) struct DatumDecoder {
    converter: Converter,
    reader: RowReader,
    /// The schema of the messages, if they are JSON.
    json: Option<Arc<Schema>>,
}

impl DatumDecoder {
    /// Creates a decoder of messages that have the table's own schema.
    pub(super) fn of_table(spec: &CodecSpec) -> OptionResult<Self> {
        let (written, is_json) = message_schema(spec)?;
        let written = Arc::new(written);
        let json = is_json.then(|| Arc::clone(&written));
        Ok(Self { json, ..Self::new(written, spec)? })
    }

    /// Creates a decoder of binary datums that have the schema `written`.
    pub(super) fn new(written: Arc<Schema>, spec: &CodecSpec) -> OptionResult<Self> {
        let converter = Converter::new(written, &table_schema(spec.validated_columns().fields())?);
        Ok(Self { converter, reader: RowReader::new(spec)?, json: None })
    }
}

#[async_trait]
impl MessageDecoder for DatumDecoder {
    async fn decode(&mut self, messages: &BinaryArray) -> Result<DecodedMessages> {
        let mut binary = Vec::new();
        self.reader.read(messages, |message, out| {
            let Some(schema) = &self.json else { return self.converter.convert(message, out) };
            binary.clear();
            JsonReader::message(schema, message, &mut binary)?;
            self.converter.convert(&binary, out)
        })
    }
}

/// Encodes rows with the table's own schema.
pub(super) struct DatumEncoder {
    writer: RowWriter,
    /// The schema of the messages, if they are JSON.
    json: Option<Schema>,
}

impl DatumEncoder {
    pub(super) fn new(spec: &CodecSpec) -> OptionResult<Self> {
        let (schema, is_json) = message_schema(spec)?;
        Ok(Self { writer: RowWriter::new(spec.columns.fields())?, json: is_json.then_some(schema) })
    }
}

#[async_trait]
impl MessageEncoder for DatumEncoder {
    async fn encode(&mut self, batch: &Batch) -> Result<BinaryArray> {
        let datums = self.writer.write(batch.rows())?;
        let mut messages = BinaryBuilder::with_capacity(datums.len(), datums.bytes().len());
        let mut text = String::new();
        for datum in datums.iter() {
            if let Some(schema) = &self.json {
                text.clear();
                write_json(schema, schema.root, &mut Input::new(&datum), &mut text)
                    .map_err(unwritable)?;
                messages.append_value(&text);
            } else {
                messages.append_value(datum);
            }
        }
        Ok(messages.finish())
    }
}

/// Returns the schema of a table's messages, and whether they are JSON.
fn message_schema(spec: &CodecSpec) -> OptionResult<(Schema, bool)> {
    // Nothing in a message tells the unit. Flink refuses too, rather than guess.
    let fine = spec.columns.fields().iter().find(|it| has_fine_timestamp(it.data_type()));
    if let (true, Some(column)) = (spec.options.boolean(&LEGACY_TIMESTAMPS)?, fine) {
        let (name, key) = (column.name(), spec.options.whole_key(LEGACY_TIMESTAMPS.key));
        let message = format!(
            "column '{name}' has a timestamp with more than 3 digits, but Avro messages hold \
             milliseconds by default: declare TIMESTAMP(3), or set '{key}' = 'false'"
        );
        return Err(OptionError::new(OptionSubject::Column(name.clone()), message));
    }
    Ok((table_schema(spec.columns.fields())?, spec.options.choice(&ENCODING)? == Some("json")))
}

fn has_fine_timestamp(data_type: &DataType) -> bool {
    match data_type {
        DataType::Timestamp(unit, _) => *unit != TimeUnit::Millisecond,
        DataType::Struct(fields) => fields.iter().any(|it| has_fine_timestamp(it.data_type())),
        DataType::List(item) | DataType::Map(item, _) => has_fine_timestamp(item.data_type()),
        _ => false,
    }
}
