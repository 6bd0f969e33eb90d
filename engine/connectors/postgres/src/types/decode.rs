//! Builds columns from PostgreSQL's text of their values.

use std::sync::Arc;

use arrow::array::{
    ArrayData, ArrayRef, BinaryBuilder, BooleanBuilder, ListArray, NullBufferBuilder,
    StringViewBuilder, make_array,
};
use arrow::buffer::{MutableBuffer, OffsetBuffer};
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use arrow::error::ArrowError;
use rainstorm_core::wording::type_sql;
use rainstorm_core::{Error, Result};

use super::parse;
use crate::copy::{BATCH_BYTES, BATCH_ROWS};
use crate::error::permanent;

/// How much of a value an error shows.
const SHOWN_BYTES: usize = 80;

enum Column {
    Fixed { data_type: DataType, width: usize, values: MutableBuffer, nulls: NullBufferBuilder },
    Boolean(BooleanBuilder),
    Text(StringViewBuilder),
    Bytes(BinaryBuilder),
    List { item: FieldRef, items: Box<Self>, lengths: Vec<usize>, nulls: NullBufferBuilder },
}

impl Column {
    fn new(data_type: &DataType) -> Self {
        let nulls = NullBufferBuilder::new(0);
        match data_type {
            DataType::Boolean => Self::Boolean(BooleanBuilder::with_capacity(0)),
            DataType::Utf8View => Self::Text(StringViewBuilder::with_capacity(0)),
            DataType::Binary => Self::Bytes(BinaryBuilder::with_capacity(0, 0)),
            DataType::List(item) => {
                let items = Box::new(Self::new(item.data_type()));
                Self::List { item: Arc::clone(item), items, lengths: Vec::new(), nulls }
            }
            _ => {
                let width = data_type.primitive_width().unwrap_or_default();
                Self::Fixed {
                    data_type: data_type.clone(),
                    width,
                    values: MutableBuffer::new(0),
                    nulls,
                }
            }
        }
    }

    /// Appends a value, unless it does not fit.
    fn push(&mut self, text: Option<&[u8]>) -> Option<()> {
        match self {
            Self::Fixed { data_type, width, values, nulls } => {
                let bits = text.map_or(Some(0), |text| parse::fixed(text, data_type))?;
                match *width {
                    1 => values.push(bits as i8),
                    2 => values.push(bits as i16),
                    4 => values.push(bits as i32),
                    8 => values.push(bits as i64),
                    _ => values.push(bits),
                }
                nulls.append(text.is_some());
            }
            Self::Boolean(values) => values.append_option(text.map(|text| text == b"t")),
            Self::Text(values) => {
                values.append_option(text.map(std::str::from_utf8).transpose().ok()?);
            }
            Self::Bytes(values) => match text {
                Some(text) => values.append_value(hex::decode(text.strip_prefix(b"\\x")?).ok()?),
                None => values.append_null(),
            },
            Self::List { items, lengths, nulls, .. } => {
                let mut length = 0;
                parse::elements(text.unwrap_or(b"{}"), |element| {
                    length += 1;
                    items.push(element)
                })?;
                lengths.push(length);
                nulls.append(text.is_some());
            }
        }
        Some(())
    }

    fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        Ok(match self {
            Self::Fixed { data_type, values, nulls, .. } => {
                let values = std::mem::replace(values, MutableBuffer::new(values.len()));
                let data = ArrayData::builder(data_type.clone()).len(nulls.len());
                make_array(data.nulls(nulls.finish()).add_buffer(values.into()).build()?)
            }
            Self::Boolean(values) => Arc::new(values.finish()),
            // A new builder starts with small blocks again.
            Self::Text(values) => {
                Arc::new(std::mem::replace(values, StringViewBuilder::with_capacity(0)).finish())
            }
            Self::Bytes(values) => Arc::new(values.finish()),
            Self::List { item, items, lengths, nulls } => {
                let offsets = OffsetBuffer::from_lengths(lengths.drain(..));
                Arc::new(ListArray::try_new(
                    Arc::clone(item),
                    offsets,
                    items.finish()?,
                    nulls.finish(),
                )?)
            }
        })
    }
}

/// Collects the rows of one table. It is not used after an error.
pub(crate) struct RowDecoder {
    schema: SchemaRef,
    /// The table's name on the server.
    table: String,
    columns: Vec<Column>,
    rows: usize,
    bytes: usize,
}

impl RowDecoder {
    pub(crate) fn new(schema: &SchemaRef, table: &str) -> Self {
        let columns = schema.fields().iter().map(|field| Column::new(field.data_type())).collect();
        Self { schema: Arc::clone(schema), table: table.to_owned(), columns, rows: 0, bytes: 0 }
    }

    /// Appends the row with these values. Unless it `is_whole`, any column may be NULL.
    pub(crate) fn push<'v>(
        &mut self,
        is_whole: bool,
        value: impl Fn(usize) -> Option<&'v [u8]>,
    ) -> Result<()> {
        for index in 0..self.columns.len() {
            let text = value(index);
            self.bytes += text.map_or(0, <[u8]>::len);
            let is_allowed = text.is_some() || !is_whole || self.schema.field(index).is_nullable();
            if !is_allowed || self.columns[index].push(text).is_none() {
                return Err(self.misfit(index, text));
            }
        }
        self.rows += 1;
        Ok(())
    }

    #[cold]
    fn misfit(&self, column: usize, text: Option<&[u8]>) -> Error {
        let field = self.schema.field(column);
        let problem = match text {
            None => "is NULL, but is declared NOT NULL or as a part of the PRIMARY KEY".to_owned(),
            Some(text) => format!(
                "has the value '{}', which does not fit {}; declare a wider type, or STRING",
                String::from_utf8_lossy(&text[..text.len().min(SHOWN_BYTES)]),
                type_sql(field.data_type())
            ),
        };
        permanent(format!("column '{}' of {} {problem}", field.name(), self.table))
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    pub(crate) fn is_full(&self) -> bool {
        self.rows >= BATCH_ROWS || self.bytes >= BATCH_BYTES
    }

    /// Takes the columns.
    pub(crate) fn finish(&mut self) -> Result<Vec<ArrayRef>> {
        (self.rows, self.bytes) = (0, 0);
        self.columns.iter_mut().map(|column| column.finish().map_err(permanent)).collect()
    }
}
