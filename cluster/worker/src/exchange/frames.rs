//! Encodes the batches of a channel as pieces of one Arrow IPC stream.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int8Array, RecordBatch, RecordBatchOptions};
use arrow::buffer::Buffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, FieldRef, Int8Type, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamDecoder;
use arrow::ipc::writer::StreamEncoder;
use bytes::Bytes;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::views;
use rainstorm_core::graph::ChangelogMode;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::codec::{check_size, encode_streams};

/// The name of the column that carries weights.
const WEIGHT: &str = "__weight";
/// Only a batch above this size is cut into pieces.
const WHOLE_BYTES_MAX: usize = 16 << 20;

/// The columns of a stream and whether weights follow them.
#[derive(Debug)]
struct Layout {
    rows: SchemaRef,
    wire: SchemaRef,
    weighted: bool,
}

impl Layout {
    fn new(rows: &SchemaRef, changelog: ChangelogMode) -> Self {
        // A batch whose columns have no bytes has no body either, and the decoder returns such a
        // batch only when the next one has arrived: it gets weights to have a body.
        let bodiless = rows.fields().iter().all(|field| *field.data_type() == DataType::Null);
        let weighted = changelog == ChangelogMode::Retract || bodiless;
        let weight = weighted.then(|| Arc::new(Field::new(WEIGHT, DataType::Int8, false)));
        let fields: Vec<_> = rows.fields().iter().cloned().chain(weight).collect();
        Self { rows: Arc::clone(rows), wire: Arc::new(Schema::new(fields)), weighted }
    }

    /// Sends strings with offsets. They are smaller than views, and are validated in one pass.
    fn with_offsets(self) -> Self {
        let field = |field: &FieldRef| match field.data_type() {
            DataType::Utf8View => Arc::new(Field::clone(field).with_data_type(DataType::Utf8)),
            _ => Arc::clone(field),
        };
        let fields: Vec<_> = self.wire.fields().iter().map(field).collect();
        Self { wire: Arc::new(Schema::new(fields)), ..self }
    }

    fn on_wire(&self, batch: &Batch) -> Result<RecordBatch> {
        if batch.weights().is_some() && !self.weighted {
            return Err(Error::Internal("weights on an append-only channel".into()));
        }
        let failed = |error| Error::compute("encode rows for another worker", error);
        let mut columns = with_types(batch.rows().columns(), &self.wire).map_err(failed)?;
        if self.weighted {
            let weights = batch.weights().cloned();
            let ones = || Int8Array::from_value(1, batch.num_rows());
            columns.push(Arc::new(weights.unwrap_or_else(ones)));
        }
        Ok(views::compact(&RecordBatch::try_new(Arc::clone(&self.wire), columns).map_err(failed)?))
    }

    fn off_wire(&self, batch: &RecordBatch) -> Result<Batch> {
        let failed = |error| Error::compute("decode rows from another worker", error);
        let mut columns: Vec<ArrayRef> = batch.columns().to_vec();
        let weights = if self.weighted { columns.pop() } else { None };
        let columns = with_types(&columns, &self.rows).map_err(failed)?;
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        let rows = RecordBatch::try_new_with_options(Arc::clone(&self.rows), columns, &options)
            .map_err(failed)?;
        match weights {
            Some(weights) => weigh(rows, &weights),
            None => Ok(Batch::insert(rows)),
        }
    }
}

/// Converts strings between views and offsets, as a schema asks.
fn with_types(columns: &[ArrayRef], schema: &Schema) -> Result<Vec<ArrayRef>, ArrowError> {
    use DataType::{Utf8, Utf8View};
    let convert = |(index, column): (usize, &ArrayRef)| match (
        column.data_type(),
        schema.fields().get(index).map(|field| field.data_type()),
    ) {
        (Utf8, Some(kind @ Utf8View)) | (Utf8View, Some(kind @ Utf8)) => cast(column, kind),
        _ => Ok(Arc::clone(column)),
    };
    columns.iter().enumerate().map(convert).collect()
}

/// Drops the weights if all rows are insertions, which is the fast path of most operators.
fn weigh(rows: RecordBatch, weights: &ArrayRef) -> Result<Batch> {
    let weights = weights
        .as_primitive_opt::<Int8Type>()
        .ok_or_else(|| Error::Invalid(format!("weights of type {}", weights.data_type())))?;
    if weights.values().iter().all(|weight| *weight == 1) {
        return Ok(Batch::insert(rows));
    }
    Batch::changes(rows, weights.clone())
}

/// Encodes the batches of one channel.
pub(crate) struct Encoder {
    layout: Layout,
    stream: StreamEncoder,
}

impl Encoder {
    /// Creates an encoder of batches with these columns.
    ///
    /// # Errors
    /// `Compute` if Arrow has no encoding for one of the types.
    pub(crate) fn new(rows: &SchemaRef, changelog: ChangelogMode) -> Result<Self> {
        let layout = Layout::new(rows, changelog).with_offsets();
        let stream = StreamEncoder::try_new(&layout.wire)
            .map_err(|error| Error::compute("encode a channel's schema", error))?;
        Ok(Self { layout, stream })
    }

    /// Encodes a batch as the next pieces of the stream. Each piece keeps the buffers of its columns,
    /// and names its rows.
    ///
    /// # Errors
    /// `Compute` if the batch has other columns; `Invalid` if a row is too large.
    pub(crate) fn encode_buffers(
        &mut self,
        batch: &Batch,
    ) -> Result<Vec<(Range<usize>, Vec<Buffer>)>> {
        let (mut rest, mut encoded) = (vec![(0, batch.clone())], Vec::new());
        while let Some((start, piece)) = rest.pop() {
            let (count, bytes) = (piece.num_rows(), piece.memory_bytes());
            if bytes > WHOLE_BYTES_MAX && count > 1 {
                let half = count / 2;
                rest.push((start + half, piece.slice(half, count - half)));
                rest.push((start, piece.slice(0, half)));
            } else if count > 0 {
                check_size(bytes)?;
                encoded.push((start..start + count, self.buffers(&self.layout.on_wire(&piece)?)?));
            }
        }
        Ok(encoded)
    }

    fn buffers(&mut self, rows: &RecordBatch) -> Result<Vec<Buffer>> {
        let buffers = self
            .stream
            .encode(rows)
            .map_err(|error| Error::compute("encode rows for the wire", error))?;
        check_size(buffers.iter().map(Buffer::len).sum())?;
        Ok(buffers)
    }
}

/// Decodes the batches of one channel.
#[derive(Debug)]
pub(crate) struct Decoder {
    layout: Layout,
    stream: StreamDecoder,
}

impl Decoder {
    /// Creates a decoder of batches with these columns.
    pub(crate) fn new(rows: &SchemaRef, changelog: ChangelogMode) -> Self {
        Self { layout: Layout::new(rows, changelog), stream: StreamDecoder::new() }
    }

    /// Decodes the next piece of the stream. The columns share the buffer if it is aligned.
    ///
    /// # Errors
    /// `Compute` or `Invalid` if the piece does not hold one batch of these columns.
    pub(crate) fn decode_buffer(&mut self, mut piece: Buffer) -> Result<Batch> {
        // Arrow panics if the metadata names bytes outside the body.
        let batch = catch_unwind(AssertUnwindSafe(|| self.stream.decode(&mut piece)))
            .map_err(|_| Error::Invalid("an exchange frame is damaged".into()))?
            .map_err(|error| Error::compute("decode rows from the wire", error))?;
        match batch {
            Some(batch) if piece.is_empty() => self.layout.off_wire(&batch),
            _ => Err(Error::Invalid("an exchange frame does not hold one batch".into())),
        }
    }
}

/// Encodes a batch as Arrow IPC streams, each small enough for one message. If the changelog has
/// weights, they are the last column.
///
/// # Errors
/// `Compute` if the batch has other columns; `Invalid` if a row is too large.
pub(crate) fn encode_rows(
    schema: &SchemaRef,
    changelog: ChangelogMode,
    batch: &Batch,
) -> Result<Vec<Bytes>> {
    let layout = Layout::new(schema, changelog);
    encode_streams(&layout.on_wire(batch)?)
}
