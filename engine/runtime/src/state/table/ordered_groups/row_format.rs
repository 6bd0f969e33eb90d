//! Encodes rows as bytes that compare in sort order.

use arrow::array::{ArrayRef, RecordBatch, new_null_array};
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, SchemaRef};
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::record_batch;
use rainstorm_core::{Error, Result};

use crate::state::memory::row_codec::RowCodec;

/// Encodes the rows of a group: first the sort key, then the other columns. The group key is
/// omitted because all rows share it.
pub(super) struct RowFormat {
    schema: SchemaRef,
    /// The location of each column, in schema order.
    sources: Vec<Source>,
    /// The columns that are encoded, in their order.
    encoded: Vec<usize>,
    codec: RowCodec,
    order: OrderFormat,
    /// Whether peers must be identifiable. If so, each row ends with the length of its sort key.
    has_peers: bool,
}

/// Encodes only the sort key, which is a prefix of the full encoding.
struct OrderFormat {
    columns: Vec<usize>,
    codec: RowCodec,
}

/// An encoded length.
type Length = [u8; 4];

#[derive(Debug, Clone, Copy)]
enum Source {
    /// A key of the group.
    Key(usize),
    /// Within the row's bytes.
    Row(usize),
}

impl RowFormat {
    /// Creates the format for `schema`.
    ///
    /// # Errors
    /// `Invalid` if a column's type has no order.
    pub(super) fn new(order: &super::Order<'_>, schema: &SchemaRef) -> Result<Self> {
        let field = |column: usize, options| (schema.field(column).data_type().clone(), options);
        let mut encoded = Vec::new();
        let mut fields = Vec::new();
        for key in order.by {
            if !encoded.contains(&key.column) {
                encoded.push(key.column);
                let options =
                    SortOptions { descending: key.descending, nulls_first: key.nulls_first };
                fields.push(field(key.column, options));
            }
        }
        let order_columns = encoded.clone();
        let mut sources = Vec::new();
        for column in 0..schema.fields().len() {
            let key = order.keys.iter().position(|key| *key == column);
            let key = key.filter(|_| is_kept_by_groups(schema.field(column).data_type()));
            sources.push(match (encoded.iter().position(|known| *known == column), key) {
                (Some(place), _) => Source::Row(place),
                (None, Some(key)) => Source::Key(key),
                (None, None) => {
                    encoded.push(column);
                    fields.push(field(column, SortOptions::default()));
                    Source::Row(encoded.len() - 1)
                }
            });
        }
        if fields.is_empty() {
            // Arrow counts rows by their first column.
            fields.push((DataType::Boolean, SortOptions::default()));
        }
        let unfit = |error| Error::Invalid(format!("cannot order rows by these columns: {error}"));
        let codec = RowCodec::new(&fields).map_err(unfit)?;
        let prefix = codec.prefix(&fields[..order_columns.len()]).map_err(unfit)?;
        let has_peers = order.has_peers;
        let order = OrderFormat { columns: order_columns, codec: prefix };
        Ok(Self { schema: schema.clone(), sources, encoded, codec, order, has_peers })
    }

    /// Encodes the sort keys of a batch for [`order`](Self::order). Returns false if there is no
    /// sort key.
    pub(super) fn encode_order(
        &mut self,
        batch: &RecordBatch,
        selected: Option<&[u32]>,
    ) -> Result<bool> {
        let OrderFormat { columns, codec } = &mut self.order;
        if columns.is_empty() {
            return Ok(false);
        }
        let columns: Vec<ArrayRef> =
            columns.iter().map(|column| batch.column(*column).clone()).collect();
        codec.encode(&columns, selected).map_err(failed)?;
        Ok(true)
    }

    /// Returns the encoded sort key of a row of the batch.
    #[inline]
    pub(super) fn order(&self, row: usize) -> &[u8] {
        self.order.codec.row(row)
    }

    /// Encodes the `selected` rows of a batch, or else all, for [`row`](Self::row).
    pub(super) fn encode(&mut self, batch: &RecordBatch, selected: Option<&[u32]>) -> Result<()> {
        let mut columns: Vec<ArrayRef> =
            self.encoded.iter().map(|column| batch.column(*column).clone()).collect();
        if columns.is_empty() {
            columns.push(new_null_array(&DataType::Boolean, batch.num_rows()));
        }
        self.codec.encode(&columns, selected).map_err(failed)?;
        if self.has_peers {
            self.encode_order(batch, selected)?;
        }
        Ok(())
    }

    /// Returns an encoded row of the batch, possibly assembled in `buffer`.
    #[inline]
    pub(super) fn row<'a>(&'a self, row: usize, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        if !self.has_peers {
            return self.codec.row(row);
        }
        let length = if self.order.columns.is_empty() { 0 } else { self.order(row).len() };
        buffer.clear();
        buffer.extend_from_slice(self.codec.row(row));
        buffer.extend_from_slice(&(length as u32).to_le_bytes());
        buffer
    }

    /// Returns the sort-key prefix of an encoded row, or the whole row if peers are not tracked.
    pub(super) fn order_of<'a>(&self, row: &'a [u8]) -> &'a [u8] {
        match row.split_last_chunk::<{ size_of::<Length>() }>() {
            Some((row, length)) if self.has_peers => &row[..u32::from_le_bytes(*length) as usize],
            _ => row,
        }
    }

    /// Creates a batch of encoded rows, given the keys of their groups.
    pub(super) fn decode<'a>(
        &self,
        keys: &[ArrayRef],
        rows: impl Iterator<Item = &'a [u8]>,
        count: usize,
    ) -> Result<RecordBatch> {
        let behind = if self.has_peers { size_of::<Length>() } else { 0 };
        let rows = self.codec.decode(rows.map(|row| &row[..row.len() - behind]));
        let rows = rows.map_err(failed)?;
        let columns = self.sources.iter().zip(self.schema.fields()).map(|(source, field)| {
            let column = match *source {
                Source::Key(key) => &keys[key],
                Source::Row(place) => &rows[place],
            };
            cast_to_field(column.clone(), field)
        });
        let columns = columns.collect::<Result<_>>()?;
        record_batch(self.schema.clone(), columns, count).map_err(failed)
    }
}

/// Returns whether a group table returns keys of this type unchanged. It normalises the sign of
/// zero.
fn is_kept_by_groups(data_type: &DataType) -> bool {
    !data_type.is_nested() && !data_type.is_floating()
}

fn failed(error: arrow::error::ArrowError) -> Error {
    Error::compute("order rows", error)
}
