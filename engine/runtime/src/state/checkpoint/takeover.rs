//! How an operator takes over the state of another, when a view is replaced.
//!
//! The instruction is a list in the checkpoint from which the new job starts. No operator writes it, so it
//! applies until the job has a checkpoint of its own.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, StringArray, UInt32Array};
use arrow::compute::take;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use super::{StateKind, StateTable};

pub(crate) const TABLE: &str = "takeover";
pub(crate) const VERSION: u16 = 1;

/// What an operator does with the state under its id.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Takeover {
    /// The columns of each state table that the operator gets. It gets other tables whole.
    pub selections: BTreeMap<String, Selection>,
    /// If there are any, the operator restores nothing. It processes the rows of these tables instead.
    pub inputs: Vec<StoredInput>,
    /// Whether the next operators get its whole result.
    pub emits: bool,
    /// The indices of its aggregates that the stored groups lack, in ascending order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub new_aggregates: Vec<usize>,
}

/// Some columns of a state table.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The first columns, as indices.
    pub columns: Vec<usize>,
    /// They are followed by the columns from this one on.
    pub rest: usize,
}

/// A state table of input rows.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredInput {
    /// The table's name.
    pub table: String,
    /// The port that gets its rows.
    pub port: usize,
    /// Whether the multiplicity of each row follows its columns.
    pub has_copies: bool,
}

impl StoredInput {
    /// The version of all such tables.
    pub const VERSION: u16 = 1;
}

impl Takeover {
    /// Returns the state table that holds it.
    ///
    /// # Errors
    /// `Internal`.
    pub fn to_table(&self) -> Result<StateTable> {
        let json = serde_json::to_string(self).map_err(|it| Error::Internal(it.to_string()))?;
        let column: ArrayRef = Arc::new(StringArray::from(vec![json]));
        let rows = RecordBatch::try_from_iter([(TABLE, column)]);
        let rows = rows.map_err(|error| Error::compute("write a takeover", error))?;
        let name = TABLE.to_owned();
        Ok(StateTable { name, version: VERSION, kind: StateKind::Full, rows, key_groups: None })
    }

    pub(super) fn of_rows(rows: &RecordBatch) -> Result<Self> {
        let column = rows.columns().first().and_then(|column| column.as_string_opt::<i32>());
        let json = column.and_then(|column| column.iter().next()?).unwrap_or_default();
        serde_json::from_str(json).map_err(|error| Error::restore("the state of a view", error))
    }
}

impl Selection {
    /// Selects the columns, and then inserts each constant at its index.
    pub(super) fn apply(
        &self,
        rows: &RecordBatch,
        constants: &[(usize, ArrayRef)],
    ) -> Result<RecordBatch> {
        let failed = |error| Error::restore("the state of a view", error);
        let columns = self.columns.iter().copied().chain(self.rest..rows.num_columns());
        let selected = rows.project(&columns.collect::<Vec<_>>()).map_err(failed)?;
        if constants.is_empty() {
            return Ok(selected);
        }
        let first_row = UInt32Array::from_value(0, rows.num_rows());
        let mut columns = selected.columns().to_vec();
        for (index, value) in constants {
            columns.insert(*index, take(value, &first_row, None).map_err(failed)?);
        }
        let named = columns
            .into_iter()
            .enumerate()
            .map(|(index, column)| (format!("c{index}"), column, true));
        RecordBatch::try_from_iter_with_nullable(named).map_err(failed)
    }
}
