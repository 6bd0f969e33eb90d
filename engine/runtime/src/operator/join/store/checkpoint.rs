//! The checkpoint format of the rows of window and interval joins.

use std::sync::Arc;

use arrow::array::{AsArray, BooleanArray, RecordBatch};
use arrow::datatypes::SchemaRef;
use rainstorm_core::hash::{hash_keys, key_group};
use rainstorm_core::{Error, Result};

use super::table::RowTable;
use crate::operator::join::probe::keys::{SharedUnit, TimeColumn};
use crate::state::spill::layout::TableLayout;
use crate::state::table::columns::with_column;
use crate::state::table::lists::AppendLists;
use crate::state::{StateReader, StateWriter};

const VERSION: u16 = 1;
const FOUND: &str = "__found";

/// The names of the sides' tables.
pub(crate) const SIDES: [&str; 2] = ["left", "right"];

/// Writes the tables of one side, each of which a watermark will drop whole.
///
/// State: the keyed table `left` or `right`, version 1, written through [`AppendLists`]. Columns:
/// those of the input, then whether the row has matched.
#[derive(Debug)]
pub(crate) struct SideWriter {
    lists: AppendLists,
    key_groups: u16,
}

impl SideWriter {
    /// Creates the writers of both sides, for a job with `key_groups` key groups.
    pub(crate) fn both(key_groups: u16) -> [Self; 2] {
        SIDES.map(|name| Self { lists: AppendLists::new(name, VERSION), key_groups })
    }

    /// Writes the unsaved rows of tables, each with its match flags. The columns `keys` determine
    /// the key groups.
    pub(crate) fn write(
        &mut self,
        mut tables: Vec<(&mut RowTable, &[bool])>,
        keys: &[usize],
        writer: &mut StateWriter,
    ) -> Result<()> {
        self.lists.begin(tables.iter_mut().map(|(table, _)| &mut table.saved), writer)?;
        for (table, marks) in tables {
            for (first, rows) in table.take_unsaved() {
                let groups = hash_keys(&rows, keys)?
                    .iter()
                    .map(|hash| key_group(*hash, self.key_groups))
                    .collect();
                let found =
                    (first..first + rows.num_rows()).map(|row| marks.get(row) == Some(&true));
                let rows =
                    with_column(rows, FOUND, Arc::new(BooleanArray::new(found.collect(), None)))?;
                self.lists.write(table.saved, rows, Some(groups), writer)?;
            }
        }
        writer.gather()
    }
}

/// Returns the layout of a side. `due` maps a row's time to the watermark that drops the row, both in
/// `unit`.
pub(crate) fn layout(
    side: usize,
    keys: &[usize],
    time: TimeColumn,
    unit: SharedUnit,
    due: impl Fn(i64) -> i64 + Send + Sync + 'static,
) -> TableLayout {
    TableLayout::new(SIDES[side], VERSION, keys.iter().copied()).due_by(move |rows, _| {
        Ok(time.values(rows)?.iter().map(|time| Some(unit.to_ms(due(*time)))).collect())
    })
}

/// Restores the rows of a side, each batch with its match flags.
///
/// # Errors
/// `Restore` if the columns do not match `schema`.
pub(crate) fn read(
    side: usize,
    schema: &SchemaRef,
    state: &StateReader,
) -> Result<Vec<(RecordBatch, Vec<bool>)>> {
    let batches = state.keyed(SIDES[side], VERSION)?;
    batches.iter().map(|rows| split_found(side, schema, rows)).collect()
}

fn split_found(
    side: usize,
    schema: &SchemaRef,
    rows: &RecordBatch,
) -> Result<(RecordBatch, Vec<bool>)> {
    let restore = |reason: String| Error::Restore {
        what: format!("the {} rows of a join", SIDES[side]),
        reason,
    };
    let columns = schema.fields().len();
    if rows.num_columns() != columns + 1 {
        return Err(restore(format!("{} columns instead of {columns}", rows.num_columns() - 1)));
    }
    let found = rows.column(columns).as_boolean().values().iter().collect();
    let rows = RecordBatch::try_new(schema.clone(), rows.columns()[..columns].to_vec())
        .map_err(|error| restore(error.to_string()))?;
    Ok((rows, found))
}
