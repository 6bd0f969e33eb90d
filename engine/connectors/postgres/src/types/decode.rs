//! Builds columns from PostgreSQL's text of their values.

use std::sync::Arc;

use arrow::array::{
    ArrayData, ArrayRef, BinaryBuilder, BooleanBuilder, ListArray, NullBufferBuilder,
    StringViewBuilder, make_array,
};
use arrow::buffer::{MutableBuffer, OffsetBuffer};
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use arrow::error::ArrowError;
use rainstorm_core::Result;
use rainstorm_core::connector::{ErrorPolicy, Origin, RejectedRow};
use rainstorm_core::memory::buffer_bytes;
use rainstorm_core::wording::type_sql;

use super::{Form, parse};
use crate::copy::{BATCH_BYTES, BATCH_ROWS};
use crate::error::permanent;

/// How much of a value an error shows.
pub(super) const SHOWN_BYTES: usize = 80;

pub(super) enum Column {
    Fixed { data_type: DataType, width: usize, values: MutableBuffer, nulls: NullBufferBuilder },
    Boolean(BooleanBuilder),
    Text(StringViewBuilder),
    Bytes(BinaryBuilder),
    List { item: FieldRef, items: Box<Self>, lengths: Vec<usize>, nulls: NullBufferBuilder },
}

impl Column {
    pub(super) fn new(data_type: &DataType) -> Self {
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

    /// Returns whether [`push`](Self::push) takes a value.
    pub(super) fn fits(&self, text: &[u8]) -> bool {
        match self {
            Self::Fixed { data_type, .. } => parse::fixed(text, data_type).is_some(),
            Self::Boolean(_) | Self::Bytes(_) => true,
            Self::Text(_) => std::str::from_utf8(text).is_ok(),
            Self::List { items, .. } => {
                let fits = |item: Option<&[u8]>| item.is_none_or(|it| items.fits(it)).then_some(());
                parse::elements(text, fits).is_some()
            }
        }
    }

    /// Appends a value, unless it does not fit.
    pub(super) fn push(&mut self, text: Option<&[u8]>, form: Option<Form>) -> Option<()> {
        match self {
            Self::Fixed { data_type, width, values, nulls } => {
                let bits = match (text, form) {
                    (None, _) => 0,
                    (Some(text), Some(Form::Money)) => parse::money(text)?,
                    (Some(text), _) => parse::fixed(text, data_type)?,
                };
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
                let text = text.map(std::str::from_utf8).transpose().ok()?;
                let is_padded = form == Some(Form::Trimmed);
                values.append_option(
                    text.map(|text| if is_padded { text.trim_end_matches(' ') } else { text }),
                );
            }
            Self::Bytes(values) => match text {
                Some(text) => values.append_value(hex::decode(text.strip_prefix(b"\\x")?).ok()?),
                None => values.append_null(),
            },
            Self::List { items, lengths, nulls, .. } => {
                let mut length = 0;
                parse::elements(text.unwrap_or(b"{}"), |element| {
                    length += 1;
                    items.push(element, form)
                })?;
                lengths.push(length);
                nulls.append(text.is_some());
            }
        }
        Some(())
    }

    pub(super) fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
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
    bytes_max: usize,
    policy: ErrorPolicy,
    rejected: Vec<RejectedRow>,
}

impl RowDecoder {
    pub(crate) fn new(schema: &SchemaRef, table: &str) -> Self {
        let columns = schema.fields().iter().map(|field| Column::new(field.data_type())).collect();
        Self {
            schema: Arc::clone(schema),
            table: table.to_owned(),
            columns,
            rows: 0,
            bytes: 0,
            bytes_max: buffer_bytes(BATCH_BYTES),
            policy: ErrorPolicy::default(),
            rejected: Vec::new(),
        }
    }

    /// Makes values that do not fit NULL, or rejects their rows, if the policy says so.
    pub(crate) fn with_policy(self, policy: &ErrorPolicy) -> Self {
        Self { policy: policy.clone(), ..self }
    }

    /// Appends the row with these values, and returns `false` if the row is rejected instead. Unless
    /// it `is_whole`, any column may be NULL.
    pub(crate) fn push<'v>(
        &mut self,
        is_whole: bool,
        value: impl Fn(usize) -> Option<&'v [u8]>,
    ) -> Result<bool> {
        if let Some(column) = self.rejecting_column(is_whole, &value) {
            self.reject(column, &value);
            return Ok(false);
        }
        let nulls_misfits = self.policy.nulls_invalid_fields();
        for index in 0..self.columns.len() {
            let text = value(index).filter(|it| !nulls_misfits || self.columns[index].fits(it));
            self.bytes += text.map_or(0, <[u8]>::len);
            let is_allowed = text.is_some() || !is_whole || self.schema.field(index).is_nullable();
            if !is_allowed || self.columns[index].push(text, None).is_none() {
                return Err(permanent(
                    self.misfit(index, text) + ", or set 'on-error' or 'dead-letter.table'",
                ));
            }
        }
        self.rows += 1;
        Ok(true)
    }

    /// Returns whether [`push`](Self::push) would reject a whole row.
    pub(crate) fn rejects<'v>(&self, value: impl Fn(usize) -> Option<&'v [u8]>) -> bool {
        self.rejecting_column(true, &value).is_some()
    }

    fn rejecting_column<'v>(
        &self,
        is_whole: bool,
        value: &impl Fn(usize) -> Option<&'v [u8]>,
    ) -> Option<usize> {
        if self.policy.fails() {
            return None;
        }
        (0..self.columns.len()).find(|index| {
            let is_nullable = self.schema.field(*index).is_nullable();
            match value(*index) {
                None => is_whole && !is_nullable,
                Some(_) if is_nullable && self.policy.nulls_invalid_fields() => false,
                Some(text) => !self.columns[*index].fits(text),
            }
        })
    }

    /// Records a rejected row as a JSON object with PostgreSQL's text of each value.
    #[cold]
    fn reject<'v>(&mut self, column: usize, value: &impl Fn(usize) -> Option<&'v [u8]>) {
        let fields = self.schema.fields().iter().enumerate().map(|(index, field)| {
            let text = value(index).map(|text| String::from_utf8_lossy(text).into_owned());
            (field.name().clone(), serde_json::Value::from(text))
        });
        let bytes = serde_json::Value::Object(fields.collect()).to_string().into_bytes();
        self.bytes += bytes.len();
        let origin = Origin { position: format!("table {}", self.table), bytes: Some(bytes) };
        let reason = self.misfit(column, value(column));
        self.rejected.push(RejectedRow { origin, reason });
    }

    #[cold]
    fn misfit(&self, column: usize, text: Option<&[u8]>) -> String {
        let field = self.schema.field(column);
        let problem = match text {
            None => "is NULL, but is declared NOT NULL or as a part of the PRIMARY KEY; correct the declaration".to_owned(),
            Some(text) => format!(
                "has the value '{}', which does not fit {}; declare a wider type, or STRING",
                String::from_utf8_lossy(&text[..text.len().min(SHOWN_BYTES)]),
                type_sql(field.data_type())
            ),
        };
        format!("column '{}' of {} {problem}", field.name(), self.table)
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    pub(crate) fn is_full(&self) -> bool {
        self.rows + self.rejected.len() >= BATCH_ROWS || self.bytes >= self.bytes_max
    }

    /// Takes the rows that were rejected.
    pub(crate) fn take_rejected(&mut self) -> Vec<RejectedRow> {
        if self.rows == 0 {
            self.bytes = 0;
        }
        std::mem::take(&mut self.rejected)
    }

    /// Takes the columns.
    pub(crate) fn finish(&mut self) -> Result<Vec<ArrayRef>> {
        (self.rows, self.bytes) = (0, 0);
        self.columns.iter_mut().map(|column| column.finish().map_err(permanent)).collect()
    }
}
