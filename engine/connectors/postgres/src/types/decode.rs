//! Builds the rows of a declared table from PostgreSQL's text of their values.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::SchemaRef;
use rainstorm_core::Result;
use rainstorm_core::connector::{ErrorPolicy, Origin, RejectedRow};
use rainstorm_core::memory::buffer_bytes;
use rainstorm_core::wording::type_sql;

use super::column::Column;
use crate::copy::{BATCH_BYTES, BATCH_ROWS};
use crate::error::permanent;

/// How much of a value an error shows.
pub(super) const SHOWN_BYTES: usize = 80;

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
        let columns =
            schema.fields().iter().map(|field| Column::new(field.data_type(), None)).collect();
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
            if !is_allowed || self.columns[index].push(text).is_none() {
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
        self.columns.iter_mut().map(Column::finish).collect()
    }
}
