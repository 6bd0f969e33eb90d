//! The small lists that a task, and not one of its operators, reads from a checkpoint.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use rainstorm_core::Result;

use super::columns::{int64_column, unnamed_batch};
use crate::state::{StateKind, StateReader, StateTable};

const VERSION: u16 = 1;

/// A list of numbers with one row for each subtask, under the id of an operator or a source.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskList {
    /// The late and the partly late rows of an operator since the job first started.
    LateRows,
    /// Present while a source holds its watermark until the stored rows are read.
    HeldWatermark,
    /// The time at which the operator was told to forget its watermark. Only the master adds this list.
    WatermarkReset,
}

impl TaskList {
    fn name(self) -> &'static str {
        match self {
            Self::LateRows => "late rows",
            Self::HeldWatermark => "held watermark",
            Self::WatermarkReset => "watermark reset",
        }
    }

    /// Returns whether a table is such a list. A restore must keep it in memory.
    #[must_use]
    pub fn includes(table: &StateTable) -> bool {
        [Self::LateRows, Self::HeldWatermark, Self::WatermarkReset]
            .iter()
            .any(|list| list.name() == table.name)
    }

    /// Returns the list with one row.
    ///
    /// # Errors
    /// `Compute`.
    pub fn table(self, row: &[i64]) -> Result<StateTable> {
        let columns = row.iter().map(|value| Arc::new(Int64Array::from(vec![*value])) as ArrayRef);
        let rows = unnamed_batch(columns.collect(), 1)?;
        Ok(StateTable {
            name: self.name().to_owned(),
            version: VERSION,
            kind: StateKind::Full,
            rows,
            key_groups: None,
        })
    }

    /// Returns the sum of a column over all subtasks, or `None` if the list is missing.
    pub(crate) fn sum(self, state: &StateReader, column: usize) -> Result<Option<i64>> {
        let mut sum = None;
        for rows in state.list(self.name(), VERSION)? {
            *sum.get_or_insert(0) += int64_column(&rows, column)?.values().iter().sum::<i64>();
        }
        Ok(sum)
    }
}
