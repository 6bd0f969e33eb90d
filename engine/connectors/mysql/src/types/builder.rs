//! Builds the columns of a table from the server's values.

use std::sync::Arc;

use arrow::array::{
    ArrayData, ArrayRef, BinaryBuilder, BooleanBuilder, NullBufferBuilder, StringViewBuilder,
    make_array,
};
use arrow::buffer::MutableBuffer;
use arrow::datatypes::{DataType, SchemaRef};
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::Misfit;
use rainstorm_core::connector::{ErrorPolicy, Origin, RejectedRow};
use rainstorm_core::wording::type_sql;

use super::cell::Cell;
use super::column::Kind;
use super::mapping::{Converted, convert};
use crate::error::permanent;

pub(crate) const BATCH_ROWS: usize = 8192;
const BATCH_BYTES: usize = 4 << 20;
/// How many characters of a value an error shows.
const SHOWN_CHARACTERS: usize = 80;

enum ColumnBuilder {
    Fixed { width: usize, values: MutableBuffer, nulls: NullBufferBuilder },
    Boolean(BooleanBuilder),
    Text(StringViewBuilder),
    Bytes(BinaryBuilder),
}

impl ColumnBuilder {
    fn new(data_type: &DataType) -> Self {
        match data_type {
            DataType::Boolean => Self::Boolean(BooleanBuilder::with_capacity(0)),
            DataType::Utf8View => Self::Text(StringViewBuilder::with_capacity(0)),
            DataType::Binary => Self::Bytes(BinaryBuilder::with_capacity(0, 0)),
            _ => Self::Fixed {
                width: data_type.primitive_width().unwrap_or_default(),
                values: MutableBuffer::new(0),
                nulls: NullBufferBuilder::new(0),
            },
        }
    }

    /// Appends a value that was converted to the column's type, and returns its size.
    fn push(&mut self, value: &Converted<'_>) -> usize {
        let bits = if let Converted::Bits(bits) = value { Some(*bits) } else { None };
        match (self, value) {
            (Self::Text(values), Converted::Text(text)) => {
                values.append_value(text);
                return text.len();
            }
            (Self::Bytes(values), Converted::Bytes(bytes)) => {
                values.append_value(bytes);
                return bytes.len();
            }
            (Self::Text(values), _) => values.append_null(),
            (Self::Bytes(values), _) => values.append_null(),
            (Self::Boolean(values), _) => values.append_option(bits.map(|bits| bits != 0)),
            (Self::Fixed { width, values, nulls }, _) => {
                nulls.append(bits.is_some());
                let bits = bits.unwrap_or_default();
                match *width {
                    1 => values.push(bits as i8),
                    2 => values.push(bits as i16),
                    4 => values.push(bits as i32),
                    8 => values.push(bits as i64),
                    _ => values.push(bits),
                }
            }
        }
        size_of::<i64>()
    }

    fn finish(&mut self, data_type: &DataType) -> Result<ArrayRef> {
        Ok(match std::mem::replace(self, Self::new(data_type)) {
            Self::Fixed { values, mut nulls, .. } => {
                let data = ArrayData::builder(data_type.clone()).len(nulls.len());
                let data = data.nulls(nulls.finish()).add_buffer(values.into());
                make_array(data.build().map_err(permanent)?)
            }
            Self::Boolean(mut values) => Arc::new(values.finish()),
            Self::Text(mut values) => Arc::new(values.finish()),
            Self::Bytes(mut values) => Arc::new(values.finish()),
        })
    }
}

/// The rows that a builder has collected.
#[derive(Default)]
pub(crate) struct BuiltRows {
    pub(crate) columns: Vec<ArrayRef>,
    /// The rows that the policy of a declared table has rejected.
    pub(crate) rejected: Vec<RejectedRow>,
    /// The values of a mirrored table that are NULL because they do not fit.
    pub(crate) misfits: Vec<Misfit>,
    /// The zero dates of a mirrored table, which are NULL whatever its policy is.
    pub(crate) altered: Vec<Misfit>,
}

/// Collects the rows of one table. It is not used after an error.
pub(crate) struct RowBuilder {
    /// The table's name on the server.
    table: String,
    schema: SchemaRef,
    kinds: Vec<Kind>,
    /// The policy of a declared table. A mirrored table has none.
    policy: Option<ErrorPolicy>,
    columns: Vec<ColumnBuilder>,
    rows: usize,
    bytes: usize,
    rejected: Vec<RejectedRow>,
    misfits: Vec<Misfit>,
    altered: Vec<Misfit>,
}

impl RowBuilder {
    pub(crate) fn new(
        table: String,
        schema: SchemaRef,
        kinds: Vec<Kind>,
        policy: Option<ErrorPolicy>,
    ) -> Self {
        let columns = schema.fields().iter().map(|it| ColumnBuilder::new(it.data_type())).collect();
        Self {
            table,
            schema,
            kinds,
            policy,
            columns,
            rows: 0,
            bytes: 0,
            rejected: Vec::new(),
            misfits: Vec::new(),
            altered: Vec::new(),
        }
    }

    fn converted<'a>(&self, index: usize, cell: &'a Cell<'_>) -> Option<Converted<'a>> {
        let field = self.schema.field(index);
        let nulls_misfits = || self.policy.as_ref().is_some_and(ErrorPolicy::nulls_invalid_fields);
        let value = convert(cell, self.kinds[index], field.data_type());
        let value = value.or_else(|| nulls_misfits().then_some(Converted::Null));
        value.filter(|value| field.is_nullable() || !matches!(value, Converted::Null))
    }

    /// Appends a row, and returns `false` if the policy rejects it instead. The deletion of such a row
    /// is not reported again. Any other value that does not fit is an error, unless it is in a
    /// nullable column of a mirrored table.
    pub(crate) fn push(&mut self, cells: &[Cell<'_>], is_deletion: bool) -> Result<bool, String> {
        if self.policy.as_ref().is_some_and(|policy| !policy.fails())
            && let Some(index) = (0..cells.len()).find(|i| self.converted(*i, &cells[*i]).is_none())
        {
            if !is_deletion {
                self.reject(index, cells);
            }
            return Ok(false);
        }
        for (index, cell) in cells.iter().enumerate() {
            let value = match self.converted(index, cell) {
                Some(Converted::Null) if self.policy.is_none() && *cell != Cell::Null => {
                    self.altered.push(self.mirrored_misfit(index, cell));
                    Converted::Null
                }
                Some(value) => value,
                None if self.policy.is_none() && self.schema.field(index).is_nullable() => {
                    self.misfits.push(self.mirrored_misfit(index, cell));
                    Converted::Null
                }
                None => return Err(format!("{}; {}", self.misfit(index, cell), self.remedy())),
            };
            self.bytes += self.columns[index].push(&value);
        }
        self.rows += 1;
        Ok(true)
    }

    /// Records a rejected row as a JSON object with the text of each value.
    #[cold]
    fn reject(&mut self, column: usize, cells: &[Cell<'_>]) {
        let fields = self.schema.fields().iter().zip(cells).zip(&self.kinds);
        let fields = fields.map(|((field, cell), kind)| {
            let text = (*cell != Cell::Null).then(|| cell.text(*kind));
            (field.name().clone(), serde_json::Value::from(text))
        });
        let bytes = serde_json::Value::Object(fields.collect()).to_string().into_bytes();
        self.bytes += bytes.len();
        let origin = Origin { position: format!("table {}", self.table), bytes: Some(bytes) };
        self.rejected.push(RejectedRow { origin, reason: self.misfit(column, &cells[column]) });
    }

    fn mirrored_misfit(&self, column: usize, cell: &Cell<'_>) -> Misfit {
        Misfit { row: self.rows, column, value: self.shown(column, cell), is_rounded: false }
    }

    fn shown(&self, column: usize, cell: &Cell<'_>) -> String {
        cell.text(self.kinds[column]).chars().take(SHOWN_CHARACTERS).collect()
    }

    #[cold]
    fn misfit(&self, column: usize, cell: &Cell<'_>) -> String {
        let field = self.schema.field(column);
        let text = self.shown(column, cell);
        let value = if *cell == Cell::Null { text } else { format!("'{text}'") };
        format!(
            "column '{}' of {} has the value {value}, which does not fit {}{}",
            field.name(),
            self.table,
            type_sql(field.data_type()),
            if field.is_nullable() { "" } else { " NOT NULL" }
        )
    }

    fn remedy(&self) -> &'static str {
        if self.policy.is_some() {
            "declare a wider type or STRING, or set 'on-error' or 'dead-letter.table'"
        } else {
            "correct the value, or give the column another type with 'column-types'"
        }
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows == 0 && self.rejected.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.rows + self.rejected.len() >= BATCH_ROWS || self.bytes >= BATCH_BYTES
    }

    pub(crate) fn finish(&mut self) -> Result<BuiltRows> {
        (self.rows, self.bytes) = (0, 0);
        let columns = self.columns.iter_mut().zip(self.schema.fields());
        let columns = columns.map(|(column, field)| column.finish(field.data_type()));
        Ok(BuiltRows {
            columns: columns.collect::<Result<_>>()?,
            rejected: std::mem::take(&mut self.rejected),
            misfits: std::mem::take(&mut self.misfits),
            altered: std::mem::take(&mut self.altered),
        })
    }
}
