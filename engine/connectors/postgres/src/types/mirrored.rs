//! Builds the columns of a mirrored table. A value that does not fit is reported, also if it is rounded.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::SchemaRef;
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{Misfit, Shape};
use rainstorm_core::memory::buffer_bytes;
use rainstorm_core::wording::type_sql;
use serde::{Deserialize, Serialize};

use super::column::{Column, is_rounded};
use super::decode::SHOWN_BYTES;
use crate::copy::{BATCH_BYTES, BATCH_ROWS};
use crate::error::permanent;

/// How the text of a value is read, if not as its Arrow type suggests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Form {
    /// A `char(n)`, which loses its padding.
    Trimmed,
    /// An amount with the symbols of a locale.
    Money,
    /// A plain `numeric`, whose further places are rounded.
    Rounded,
}

/// Collects the rows of one mirrored table. It is not used after an error.
pub(crate) struct MirrorDecoder {
    schema: SchemaRef,
    key: Vec<usize>,
    /// The table's name on the server.
    table: String,
    columns: Vec<Column>,
    misfits: Vec<Misfit>,
    rows: usize,
    bytes: usize,
    bytes_max: usize,
}

impl MirrorDecoder {
    pub(crate) fn new(shape: &Shape, forms: &BTreeMap<String, Form>, table: &str) -> Self {
        let fields = shape.columns.fields().iter();
        Self {
            schema: Arc::clone(&shape.columns),
            key: shape.key.clone(),
            table: table.to_owned(),
            columns: fields
                .map(|field| Column::new(field.data_type(), forms.get(field.name()).copied()))
                .collect(),
            misfits: Vec::new(),
            rows: 0,
            bytes: 0,
            bytes_max: buffer_bytes(BATCH_BYTES),
        }
    }

    /// Appends the row with these values. It fails if a value of the key does not fit.
    pub(crate) fn push<'v>(&mut self, value: impl Fn(usize) -> Option<&'v [u8]>) -> Result<()> {
        for (index, column) in self.columns.iter_mut().enumerate() {
            let Some(text) = value(index) else {
                column.push(None);
                continue;
            };
            self.bytes += text.len();
            let field = self.schema.field(index);
            let is_rounded =
                column.form != Some(Form::Money) && is_rounded(text, field.data_type());
            let may_fit = !is_rounded || column.form == Some(Form::Rounded);
            let fits = may_fit && column.push(Some(text)).is_some();
            if fits && !is_rounded {
                continue;
            }
            let value = String::from_utf8_lossy(&text[..text.len().min(SHOWN_BYTES)]).into_owned();
            if self.key.contains(&index) {
                return Err(permanent(format!(
                    "column '{}' of {} has the value '{value}', which does not fit {}, and is a part of the \
                     key; correct the value, or give the column another type with 'column-types'",
                    field.name(),
                    self.table,
                    type_sql(field.data_type())
                )));
            }
            if !fits {
                column.push(None);
            }
            self.misfits.push(Misfit { row: self.rows, column: index, value, is_rounded: fits });
        }
        self.rows += 1;
        Ok(())
    }

    pub(crate) fn is_full(&self) -> bool {
        self.rows >= BATCH_ROWS || self.bytes >= self.bytes_max
    }

    /// Takes the columns, and the values that are NULL or rounded in them because they do not fit.
    pub(crate) fn finish(&mut self) -> Result<(Vec<ArrayRef>, Vec<Misfit>)> {
        (self.rows, self.bytes) = (0, 0);
        let columns = self.columns.iter_mut().map(Column::finish);
        Ok((columns.collect::<Result<_>>()?, std::mem::take(&mut self.misfits)))
    }
}
