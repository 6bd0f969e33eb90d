//! Encodes rows as bytes that compare like the rows, for state in memory and in spill files.
//!
//! Rows with strings get the [compact] encoding if it supports all their columns. Others get Arrow's
//! row format, unless they ask for the compact one. Both give the same order, and neither is ever stored in a checkpoint.

mod compact;
mod lanes;

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::{SortOptions, take_arrays};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use arrow::row::{RowConverter, Rows, SortField};

use self::compact::CompactRows;

type Result<T> = std::result::Result<T, ArrowError>;

/// The type and the order of a column.
pub(crate) type CodecField = (DataType, SortOptions);

/// Encodes one batch at a time, and keeps its rows until the next.
pub(crate) enum RowCodec {
    Compact(CompactRows),
    Arrow(RowConverter, Rows),
}

impl RowCodec {
    /// Creates a codec for rows of at least one column.
    pub(crate) fn new(fields: &[CodecField]) -> Result<Self> {
        let has_strings = fields.iter().any(|(data_type, _)| *data_type == DataType::Utf8View);
        Self::compact(fields).filter(|_| has_strings).map_or_else(|| Self::arrow(fields), Ok)
    }

    /// Creates a codec with the compact encoding, if that supports the fields.
    pub(crate) fn compact(fields: &[CodecField]) -> Option<Self> {
        CompactRows::new(fields).map(Self::Compact)
    }

    /// Creates a codec for the first `fields` of this one. Its rows are prefixes of this one's.
    pub(crate) fn prefix(&self, fields: &[CodecField]) -> Result<Self> {
        match (self, Self::compact(fields)) {
            (Self::Compact(_), Some(codec)) => Ok(codec),
            _ => Self::arrow(fields),
        }
    }

    fn arrow(fields: &[CodecField]) -> Result<Self> {
        let field = |(kind, order): &CodecField| SortField::new_with_options(kind.clone(), *order);
        let converter = RowConverter::new(fields.iter().map(field).collect())?;
        let rows = converter.empty_rows(0, 0);
        Ok(Self::Arrow(converter, rows))
    }

    /// Encodes the `selected` rows of a batch, or else all of them.
    pub(crate) fn encode(&mut self, columns: &[ArrayRef], selected: Option<&[u32]>) -> Result<()> {
        match self {
            Self::Compact(rows) => rows.encode(columns, selected),
            Self::Arrow(converter, rows) => {
                rows.clear();
                let Some(selected) = selected else { return converter.append(rows, columns) };
                let selected = UInt32Array::from(selected.to_vec());
                converter.append(rows, &take_arrays(columns, &selected, None)?)
            }
        }
    }

    /// Returns one of the rows that were encoded last.
    #[inline]
    pub(crate) fn row(&self, index: usize) -> &[u8] {
        match self {
            Self::Compact(rows) => rows.row(index),
            Self::Arrow(_, rows) => rows.row(index).data(),
        }
    }

    /// Decodes rows that a codec for the same fields has encoded.
    pub(crate) fn decode<'a>(&self, rows: impl Iterator<Item = &'a [u8]>) -> Result<Vec<ArrayRef>> {
        let rows: Vec<&[u8]> = rows.collect();
        // The rows are scattered. A loop that does nothing else lets the CPU overlap the cache misses.
        let lines = rows.iter().flat_map(|row| row.iter().step_by(64).take(4));
        std::hint::black_box(lines.fold(0, |all, byte| all ^ byte));
        match self {
            Self::Compact(codec) => codec.decode(&rows),
            Self::Arrow(converter, _) => {
                let parser = converter.parser();
                converter.convert_rows(rows.iter().map(|row| parser.parse(row)))
            }
        }
    }
}

#[cfg(test)]
mod tests;
