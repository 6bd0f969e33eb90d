//! Turns messages into rows: decodes keys and values, and joins them with the metadata.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BinaryArray, Int8Array, RecordBatch, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use rainstorm_core::batch::record_batch;
use rainstorm_core::connector::{ConnectorContext, Origin, Origins, RejectedRow, RowDetails};
use rainstorm_core::format::message::{CodecSpec, DecodedMessages};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::option::{OptionResult, metadata_field_name, metadata_key};
use rainstorm_core::wording::shortened;
use rainstorm_core::{Error, Result};

use super::columns::Metadata;
use super::part_decoder::PartDecoder;
use super::truncation::TruncationCheck;
use super::wrappers::Wrappers;
use crate::client::{Contents, Messages, PartitionId};
use crate::metadata::VALUE_PREFIX;
use crate::table::{KafkaTable, MessagePart, TableKind};

/// Where an output column comes from.
#[derive(Debug, Clone, Copy)]
enum Column {
    Key(usize),
    Value(usize),
    Metadata(Metadata),
}

pub(super) struct RowDecoder {
    schema: SchemaRef,
    columns: Vec<Column>,
    /// `None` if the keys do not matter.
    keys: Option<PartDecoder>,
    values: PartDecoder,
    truncations: TruncationCheck,
    contents: Contents,
    is_upsert: bool,
    /// Whether a message without a key is malformed.
    needs_key: bool,
}

/// For each output row, the indices of its message and of its decoded key and value.
struct Pairing {
    messages: UInt32Array,
    keys: UInt32Array,
    /// `None` if the rows are exactly those of the values. The index of a tombstone is NULL.
    values: Option<UInt32Array>,
}

/// The reason why each malformed message is, by its index.
type Malformed = BTreeMap<usize, String>;

impl RowDecoder {
    /// Creates a decoder that produces `schema`, a projection of the table's.
    pub(super) fn new(
        table: &KafkaTable,
        schema: &SchemaRef,
        context: &ConnectorContext,
    ) -> OptionResult<Self> {
        let is_upsert = table.kind == TableKind::Upsert;
        let key_indices = table.key.as_ref().map_or(&[][..], |key| &key.indices);
        // A column in both comes from the value, as in Flink, except that an upsert's key decides.
        let is_from_key = |index: usize| {
            key_indices.contains(&index) && (is_upsert || !table.value.indices.contains(&index))
        };
        let mut columns = vec![None; schema.fields().len()];
        let mut output = |part, is_key: bool| {
            let found = projected(table, part, schema).filter(|it| is_from_key(it.0) == is_key);
            let fields = found.enumerate().map(|(place, (_, column, field))| {
                columns[column] =
                    Some(if is_key { Column::Key(place) } else { Column::Value(place) });
                field
            });
            fields.collect::<Vec<_>>()
        };
        let key_fields = table.key.as_ref().map_or_default(|key| output(key, true));
        let mut value_fields = output(&table.value, false);
        let mut contents = Contents::default();
        for (column, field) in columns.iter_mut().zip(schema.fields()) {
            let Some(key) = metadata_key(field) else { continue };
            if let Some(own) = key.strip_prefix(VALUE_PREFIX) {
                *column = Some(Column::Value(value_fields.len()));
                value_fields.push(Field::clone(field).with_name(metadata_field_name(own)));
            } else if let Some(metadata) = Metadata::named(key) {
                metadata.request(&mut contents);
                *column = Some(Column::Metadata(metadata));
            }
        }
        let spec = |part: &MessagePart, fields: Vec<Field>| CodecSpec {
            output: Arc::new(Schema::new(fields)),
            ..part.codec_spec(context)
        };
        let is_required =
            |it: &usize| is_from_key(*it) && !table.layout.physical.field(*it).is_nullable();
        let needs_key = is_upsert || key_indices.iter().any(is_required);
        let key = table.key.as_ref().map(|key| (key, spec(key, key_fields)));
        // If errors are tolerated, the set of rows must not depend on the columns that are used.
        let key = key
            .filter(|(_, it)| needs_key || !it.output.fields().is_empty() || it.tolerates_errors());
        contents.keys = key.is_some();
        let unknown =
            || Error::Internal("a column is neither in the key nor in the value".to_owned());
        Ok(Self {
            schema: Arc::clone(schema),
            columns: columns.into_iter().collect::<Option<_>>().ok_or_else(unknown)?,
            keys: key.map(|(part, spec)| PartDecoder::new(part, &spec)).transpose()?,
            values: PartDecoder::new(&table.value, &spec(&table.value, value_fields))?,
            truncations: TruncationCheck::new(table, context),
            contents,
            is_upsert,
            needs_key,
        })
    }

    pub(super) fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    /// Returns the parts of messages that [`decode`](Self::decode) needs.
    pub(super) fn contents(&self) -> Contents {
        self.contents
    }

    pub(super) async fn decode(
        &mut self,
        partition: PartitionId,
        messages: Messages,
    ) -> Result<(RecordBatch, RowDetails)> {
        let locate = |error| located(error, &partition, &messages);
        let (mut values, mut notes) = self.values.decode(&messages.values).await.map_err(locate)?;
        self.truncations.check(&mut values).await?;
        let mut malformed: Malformed = std::mem::take(&mut values.malformed).into_iter().collect();
        let keys = match &mut self.keys {
            Some(decoder) => {
                let (keys, own) = decoder.decode(&messages.keys).await.map_err(locate)?;
                notes.add_of_part("in the key", own);
                Some(keys)
            }
            None => None,
        };
        let pairing = self.pair(&messages, keys.as_ref(), &values, &mut malformed);
        let rows = self.rows(&partition, &messages, keys.as_ref(), &values, &pairing);
        let (rows, weights) = rows.map_err(|it| Error::compute("make rows of messages", it))?;
        let Messages { offsets, keys, values, .. } = messages;
        let keys = self.keys.as_ref().map(|decoder| (keys, decoder.wrappers.clone()));
        let messages = pairing.messages;
        let origins = MessageOrigins { partition, offsets, keys, values, messages, notes };
        let rejected = malformed.into_iter();
        let rejected =
            rejected.map(|(index, reason)| RejectedRow { origin: origins.of(index), reason });
        let rejected = rejected.collect();
        Ok((rows, RowDetails { weights, rejected, origins: Some(Arc::new(origins)) }))
    }

    fn pair(
        &self,
        messages: &Messages,
        keys: Option<&DecodedMessages>,
        values: &DecodedMessages,
        malformed: &mut Malformed,
    ) -> Pairing {
        let bad_headers = messages.headers.as_ref().filter(|headers| headers.null_count() > 0);
        if keys.is_none() && bad_headers.is_none() {
            let keys = UInt32Array::new_null(0);
            return Pairing { messages: values.messages.clone(), keys, values: None };
        }
        for (index, reason) in keys.iter().flat_map(|keys| &keys.malformed) {
            malformed.entry(*index).or_insert_with(|| format!("in the key: {reason}"));
        }
        let key_messages = keys.map_or(&[][..], |keys| keys.messages.values());
        let (mut next_key, mut next_value) = (0, 0);
        let (mut row_messages, mut row_keys, mut row_values) = (Vec::new(), Vec::new(), Vec::new());
        for message in 0..messages.offsets.len() {
            let own_keys = rows_of(message, key_messages, &mut next_key);
            let own_values = rows_of(message, values.messages.values(), &mut next_value);
            let is_tombstone = self.is_upsert && messages.values.is_null(message);
            let problem = match own_keys.len() {
                _ if malformed.contains_key(&message) => continue,
                _ if own_values.is_empty() && !is_tombstone => continue,
                _ if bad_headers.is_some_and(|it| it.is_null(message)) => {
                    Some("the name of a header is not valid UTF-8")
                }
                0 => self.needs_key.then_some("the message has no key"),
                1 => None,
                _ => Some("the key has several rows"),
            };
            if let Some(problem) = problem {
                malformed.insert(message, problem.to_owned());
                continue;
            }
            let key = own_keys.clone().next();
            let own_values = own_values.filter(|_| !is_tombstone).map(Some);
            for value in own_values.chain(is_tombstone.then_some(None)) {
                row_messages.push(message as u32);
                row_keys.push(key);
                row_values.push(value);
            }
        }
        let is_whole = row_values.len() == values.messages.len() && !row_values.contains(&None);
        let values = (!is_whole).then(|| row_values.into());
        Pairing { messages: row_messages.into(), keys: row_keys.into(), values }
    }

    fn rows(
        &self,
        partition: &PartitionId,
        messages: &Messages,
        keys: Option<&DecodedMessages>,
        values: &DecodedMessages,
        pairing: &Pairing,
    ) -> Result<(RecordBatch, Option<Int8Array>), ArrowError> {
        let fields = self.columns.iter().zip(self.schema.fields());
        let columns = fields.map(|(column, field)| match (*column, keys, &pairing.values) {
            (Column::Key(index), Some(keys), _) => pick(keys.batch.column(index), &pairing.keys),
            (Column::Key(_), None, _) => Err(ArrowError::ComputeError("no keys".to_owned())),
            (Column::Value(index), _, Some(rows)) => pick(values.batch.column(index), rows),
            (Column::Value(index), _, None) => Ok(Arc::clone(values.batch.column(index))),
            (Column::Metadata(metadata), ..) => {
                metadata.column(field.data_type(), partition, messages, &pairing.messages)
            }
        });
        let columns = columns.collect::<Result<_, _>>()?;
        let count = pairing.messages.len();
        let weights = match (&pairing.values, values.batch.weights()) {
            (Some(rows), _) if self.is_upsert => {
                Some(rows.iter().map(|row| if row.is_some() { 1_i8 } else { -1 }).collect())
            }
            (None, _) if self.is_upsert => Some(Int8Array::from_value(1, count)),
            (Some(rows), Some(weights)) => {
                Some(rows.values().iter().map(|row| weights.value(*row as usize)).collect())
            }
            (_, weights) => weights.cloned(),
        };
        Ok((record_batch(self.schema(), columns, count)?, weights))
    }
}

/// Returns the columns of a part that `schema` has, in the part's order: the index in the table,
/// the index in `schema`, and the field with the type in `schema` and the name in the message.
fn projected<'a>(
    table: &'a KafkaTable,
    part: &'a MessagePart,
    schema: &'a Schema,
) -> impl Iterator<Item = (usize, usize, Field)> + 'a {
    part.indices.iter().zip(part.columns.fields()).filter_map(|(index, own)| {
        let (column, field) =
            schema.column_with_name(table.layout.physical.field(*index).name())?;
        Some((*index, column, field.clone().with_name(own.name())))
    })
}

/// Returns the decoded rows of a message. They begin at `next`, which is moved past them.
fn rows_of(message: usize, messages: &[u32], next: &mut usize) -> std::ops::Range<u32> {
    let start = *next;
    *next += messages[start..].iter().take_while(|own| **own as usize == message).count();
    start as u32..*next as u32
}

/// Takes rows of a column. A NULL index gives NULL, even if the column has no rows.
fn pick(column: &ArrayRef, rows: &UInt32Array) -> Result<ArrayRef, ArrowError> {
    if column.is_empty() {
        return Ok(arrow::array::new_null_array(column.data_type(), rows.len()));
    }
    take(column, rows, None)
}

/// Adds to the failure of a schema registry which messages needed it.
fn located(error: Error, partition: &PartitionId, messages: &Messages) -> Error {
    match (error, messages.offsets.first()) {
        (Error::External { message, is_transient }, Some(offset)) => {
            let message = format!("cannot decode {partition}, from offset {offset}: {message}");
            Error::External { message, is_transient }
        }
        (error, _) => error,
    }
}

#[derive(Debug)]
struct MessageOrigins {
    partition: PartitionId,
    offsets: Vec<i64>,
    /// `None` if the keys are not read.
    keys: Option<(BinaryArray, Wrappers)>,
    values: BinaryArray,
    /// The index of each row's message.
    messages: UInt32Array,
    notes: InputNotes,
}

impl MessageOrigins {
    fn of(&self, message: usize) -> Origin {
        Origin {
            position: format!("{}, offset {}", self.partition, self.offsets[message]),
            bytes: self.values.is_valid(message).then(|| self.values.value(message).to_vec()),
        }
    }
}

impl Origins for MessageOrigins {
    fn origin(&self, row: usize) -> Origin {
        self.of(self.messages.value(row) as usize)
    }

    fn describe_key(&self, row: usize) -> Option<String> {
        let ((keys, wrappers), message) = (self.keys.as_ref()?, self.messages.value(row) as usize);
        let key = keys.is_valid(message).then(|| keys.value(message))?;
        let shown = || format!("the key is {}", shortened(&String::from_utf8_lossy(key)));
        Some(wrappers.advice(key, false).unwrap_or_else(shown))
    }

    fn notes(&self) -> InputNotes {
        self.notes.clone()
    }
}
