//! Turns rows into records.

use std::sync::Arc;

use arrow::array::{
    Array, AsArray, BinaryArray, BooleanArray, Int8Array, MapArray, RecordBatch, StringViewArray,
    TimestampMillisecondArray,
};
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::format::message::MessageEncoder;
use rainstorm_core::option::OptionResult;
use rainstorm_core::{Error, Result};

use super::definition::SinkTable;
use super::record::Record;
use crate::metadata;
use crate::table::{MessagePart, TableKind};

/// Encodes the keys and values of a table.
pub(super) struct RecordEncoder {
    table: Arc<SinkTable>,
    key: Option<Box<dyn MessageEncoder>>,
    value: Box<dyn MessageEncoder>,
}

impl RecordEncoder {
    pub(super) fn new(table: &Arc<SinkTable>) -> OptionResult<Self> {
        let encoder = |part: &MessagePart| part.format.encoder(&part.codec_spec(&table.context));
        let key = table.kafka.key.as_ref().map(encoder).transpose()?;
        Ok(Self { table: Arc::clone(table), key, value: encoder(&table.kafka.value)? })
    }

    pub(super) async fn encode(&mut self, batch: &Batch) -> Result<Records> {
        let kafka = &self.table.kafka;
        let mut keys = None;
        if let Some((encoder, part)) = self.key.as_mut().zip(kafka.key.as_ref()) {
            keys = Some(encoder.encode(&Batch::insert(columns_of(part, batch)?)).await?);
        }
        let rows = columns_of(&kafka.value, batch)?;
        let deletions = batch.weights().filter(|_| kafka.kind == TableKind::Upsert).cloned();
        let rows = match &deletions {
            // A deleted row may have only its key, which the value's format might refuse.
            Some(weights) => {
                Batch::insert(rows).filter(&BooleanArray::from_unary(weights, |it| it > 0))?
            }
            None => batch.with_rows(rows)?,
        };
        let column = |key| kafka.layout.index_of(key).map(|index| batch.column(index));
        // As in Flink, a table with one topic ignores the column.
        let topics = column(metadata::TOPIC).filter(|_| kafka.topics.single().is_none());
        Ok(Records {
            keys,
            values: self.value.encode(&rows).await?,
            next_value: 0,
            weights: deletions,
            topics: topics.map(|it| it.as_string_view().clone()),
            timestamps: column(metadata::TIMESTAMP).map(|it| it.as_primitive().clone()),
            headers: column(metadata::HEADERS).map(|it| it.as_map().clone()),
            encoded_headers: Vec::new(),
        })
    }
}

fn columns_of(part: &MessagePart, batch: &Batch) -> Result<RecordBatch> {
    let columns = part.indices.iter().map(|index| Arc::clone(batch.column(*index))).collect();
    record_batch(Arc::clone(&part.columns), columns, batch.num_rows())
        .map_err(|error| Error::compute("select the columns of a message", error))
}

/// The records of one batch.
pub(super) struct Records {
    keys: Option<BinaryArray>,
    /// The values of the rows that are not tombstones.
    values: BinaryArray,
    next_value: usize,
    /// In an upsert table, a negative weight makes a tombstone.
    weights: Option<Int8Array>,
    topics: Option<StringViewArray>,
    timestamps: Option<TimestampMillisecondArray>,
    headers: Option<MapArray>,
    encoded_headers: Vec<u8>,
}

impl Records {
    /// Returns the record of a row. It is called once for each row, in order.
    pub(super) fn take(&mut self, row: usize) -> Record<'_> {
        self.encoded_headers.clear();
        if let Some(map) = self.headers.as_ref().filter(|map| map.is_valid(row)) {
            let (names, values) = (map.keys().as_string_view(), map.values().as_binary());
            for entry in map.value_offsets()[row]..map.value_offsets()[row + 1] {
                let key = Some(names.value(entry as usize).as_bytes());
                let header =
                    Record { key, value: bytes(values, entry as usize), ..Record::default() };
                header.encode(&mut self.encoded_headers);
            }
        }
        let has_value = self.weights.as_ref().is_none_or(|weights| weights.value(row) > 0);
        let value = if has_value { bytes(&self.values, self.next_value) } else { None };
        self.next_value += usize::from(has_value);
        let timestamps = self.timestamps.as_ref().filter(|it| it.is_valid(row));
        Record {
            topic: self.topics.as_ref().filter(|it| it.is_valid(row)).map(|it| it.value(row)),
            key: self.keys.as_ref().and_then(|keys| bytes(keys, row)),
            value,
            timestamp_ms: timestamps.map(|it| it.value(row)),
            headers: Some(self.encoded_headers.as_slice()).filter(|it| !it.is_empty()),
        }
    }
}

fn bytes(array: &BinaryArray, index: usize) -> Option<&[u8]> {
    array.is_valid(index).then(|| array.value(index))
}
