//! The bytes of records and summaries.
//!
//! Up to version 3, each is one JSON object, whose rows are in base64. Version 4 has three sections:
//!
//! 1. a line with that object, without its inline rows;
//! 2. a line with a JSON array that describes the streams of the third section;
//! 3. one Arrow IPC stream for each schema, with one batch for each inline part.
//!
//! The object comes first so that earlier releases find its version.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::{DataType, Field, Int8Type, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::MetadataVersion;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use bytes::Bytes;
use rainstorm_base::format::Format;
use rainstorm_core::batch::Batch;
use rainstorm_core::{Error, Result};
use rainstorm_relation::{Part, trimmed};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::state::record::{Record, VERSION_4};
use crate::state::replicated::Update;
use crate::state::summary::Summary;

const FORMAT: Format = Format::new("timeline", VERSION_4);
/// The smallest alignment of buffers that Arrow IPC allows.
const ALIGNMENT: usize = 8;
/// The most bytes of rows in a small update.
const SMALL_BYTES: u64 = 64 << 10;

/// A record, a summary, or an update for a replica.
pub(crate) trait Document: Clone + Serialize + DeserializeOwned {
    fn version(&self) -> u32;

    /// Returns all its lists of parts. Their order is part of the format.
    fn part_lists(&mut self) -> Vec<&mut Vec<Part>>;
}

impl Document for Record {
    fn version(&self) -> u32 {
        self.version
    }

    fn part_lists(&mut self) -> Vec<&mut Vec<Part>> {
        let earlier = self.earlier.iter_mut().flat_map(|(_, entries)| entries);
        earlier.chain(&mut self.entries).filter_map(|(_, entry)| entry.parts_mut()).collect()
    }
}

impl Document for Summary {
    fn version(&self) -> u32 {
        self.version
    }

    fn part_lists(&mut self) -> Vec<&mut Vec<Part>> {
        let changes = self.relations.values_mut().flat_map(|relation| &mut relation.changes);
        changes.map(|change| &mut Arc::make_mut(change).parts).collect()
    }
}

impl Document for Update {
    fn version(&self) -> u32 {
        self.version
    }

    fn part_lists(&mut self) -> Vec<&mut Vec<Part>> {
        let changes = self.relations.values_mut().flatten().flat_map(|update| &mut update.changes);
        changes.map(|change| &mut Arc::make_mut(change).parts).collect()
    }
}

impl Update {
    /// Returns whether it has so few rows that any thread may encode it.
    pub fn is_small(&self) -> bool {
        let changes = self.relations.values().flatten().flat_map(|update| &update.changes);
        let inline =
            changes.flat_map(|change| &change.parts).filter(|part| matches!(part, Part::Rows(_)));
        inline.map(Part::bytes).sum::<u64>() <= SMALL_BYTES
    }

    /// Encodes it like a record.
    ///
    /// # Errors
    /// `Internal`.
    pub fn encode(&self) -> Result<Bytes> {
        encode(self)
    }

    /// Decodes what a leader of the same version has encoded.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn decode(body: &[u8]) -> Result<Self> {
        decode(body).map_err(|reason| Error::unreadable("the leader's update", reason))
    }
}

/// Describes one Arrow IPC stream.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stream {
    bytes: usize,
    /// Whether its last column has the weights.
    has_weights: bool,
    /// The place of each batch.
    places: Vec<Place>,
}

/// The index of a list of parts, and that of a part in the list.
type Place = (usize, usize);

/// Encodes a document of the current version.
pub(crate) fn encode(document: &impl Document) -> Result<Bytes> {
    debug_assert_eq!(document.version(), VERSION_4, "earlier versions are only read");
    let mut document = document.clone();
    let (mut streams, mut rows) = (Vec::new(), Vec::new());
    for group in take_inline_parts(&mut document) {
        streams.push(write_stream(group, &mut rows)?);
    }
    let object = serde_json::to_vec(&document).map_err(unencodable)?;
    let streams = serde_json::to_vec(&streams).map_err(unencodable)?;
    Ok([object, streams, rows].join(&b'\n').into())
}

/// Removes the inline parts, and returns them in groups that can share a stream.
fn take_inline_parts(document: &mut impl Document) -> Vec<Vec<(Place, Batch)>> {
    let mut groups = Vec::<Vec<_>>::new();
    let mut group_of = HashMap::<(SchemaRef, bool), usize>::new();
    for (list, parts) in document.part_lists().into_iter().enumerate() {
        for (index, part) in std::mem::take(parts).into_iter().enumerate() {
            let has_weights = part.has_retractions();
            let Part::Rows(batch) = part else {
                parts.push(part);
                continue;
            };
            let batch = if has_weights { batch } else { Batch::insert(batch.into_parts().0) };
            let group = *group_of.entry((batch.schema(), has_weights)).or_insert_with(|| {
                groups.push(Vec::new());
                groups.len() - 1
            });
            groups[group].push(((list, index), batch));
        }
    }
    groups
}

fn write_stream(group: Vec<(Place, Batch)>, output: &mut Vec<u8>) -> Result<Stream> {
    let start = output.len();
    let has_weights = group.iter().any(|(_, batch)| batch.weights().is_some());
    let (places, batches): (Vec<_>, Vec<_>) = group.into_iter().unzip();
    let batches = batches.iter().map(with_weight_column).collect::<Result<Vec<_>>>()?;
    let schema = batches.first().map_or_else(|| Arc::new(Schema::empty()), RecordBatch::schema);
    let mut write = || {
        let options = IpcWriteOptions::try_new(ALIGNMENT, false, MetadataVersion::V5)?;
        let mut writer = StreamWriter::try_new_with_options(&mut *output, &schema, options)?;
        batches.iter().try_for_each(|batch| writer.write(batch))?;
        writer.finish()
    };
    write().map_err(unencodable)?;
    Ok(Stream { bytes: output.len() - start, has_weights, places })
}

/// Returns the rows of a batch, followed by its weights if it has any.
fn with_weight_column(batch: &Batch) -> Result<RecordBatch> {
    let rows = trimmed(batch.rows())?;
    let Some(weights) = batch.weights() else { return Ok(rows) };
    let (schema, mut columns, _) = rows.into_parts();
    let mut fields = schema.fields().to_vec();
    fields.push(Arc::new(Field::new("weight", DataType::Int8, false)));
    columns.push(Arc::new(weights.clone()));
    let schema = Schema::new_with_metadata(fields, schema.metadata().clone());
    RecordBatch::try_new(Arc::new(schema), columns).map_err(unencodable)
}

/// Decodes a document of any known version. The error is the reason why it cannot be read.
pub(crate) fn decode<T: Document>(body: &[u8]) -> Result<T, String> {
    let mut document: T = decode_object(body)?;
    if document.version() < VERSION_4 {
        return Ok(document);
    }
    let mut sections = body.splitn(3, |byte| *byte == b'\n').skip(1);
    let (streams, mut rows) = sections.next().zip(sections.next()).ok_or_else(incomplete)?;
    let mut inline = Vec::new();
    for stream in serde_json::from_slice::<Vec<Stream>>(streams).map_err(malformed)? {
        let bytes = rows.split_off(..stream.bytes).ok_or_else(incomplete)?;
        let mut batches = StreamReader::try_new(bytes, None).map_err(malformed)?;
        for place in stream.places {
            let batch = batches.next().ok_or_else(incomplete)?.map_err(malformed)?;
            inline.push((place, split_weights(batch, stream.has_weights).map_err(malformed)?));
        }
    }
    inline.sort_by_key(|(place, _)| *place);
    let mut lists = document.part_lists();
    for ((list, index), batch) in inline {
        let parts = lists.get_mut(list).filter(|parts| index <= parts.len());
        parts.ok_or_else(incomplete)?.insert(index, Part::Rows(batch));
    }
    Ok(document)
}

/// Decodes only the JSON object of a document.
pub(crate) fn decode_object<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    let object = body.split(|byte| *byte == b'\n').next().unwrap_or_default();
    FORMAT.decode(object).map_err(|error| error.to_string())
}

fn split_weights(mut rows: RecordBatch, has_weights: bool) -> Result<Batch, ArrowError> {
    if !has_weights {
        return Ok(Batch::insert(rows));
    }
    let invalid = || ArrowError::IpcError("its rows lack their weights".to_owned());
    let weights = rows.remove_column(rows.num_columns().checked_sub(1).ok_or_else(invalid)?);
    let weights = weights.as_primitive_opt::<Int8Type>().ok_or_else(invalid)?;
    Batch::changes(rows, weights.clone()).map_err(|_| invalid())
}

fn unencodable(error: impl std::fmt::Display) -> Error {
    Error::Internal(format!("encode changes: {error}"))
}

fn malformed(error: impl std::fmt::Display) -> String {
    format!("it is malformed: {error}")
}

fn incomplete() -> String {
    malformed("it lacks some of its rows")
}
