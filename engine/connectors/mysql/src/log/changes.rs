//! Collects the changes of one table. An error is the reason why the table cannot be read further.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::Schema;
use mysql_async::binlog::events::{RowsEventData, TableMapEvent};
use rainstorm_core::Result;
use rainstorm_core::connector::RejectedRow;
use rainstorm_core::connector::upstream::{Misfit, Revision, TransactionId};
use rainstorm_core::time::TimestampMs;

use super::bytes::Bytes;
use super::layout::Layout;
use super::statement::{Effect, Modification};
use crate::settings::Settings;
use crate::sql::is_same_column;
use crate::subscription::{table_of, with_names};
use crate::table::{OTHER_KEY, Table, retyped};
use crate::types::{BuiltRows, Cell, Kind, RowBuilder};

/// Changes of one table, in the order of the log.
#[derive(Default)]
pub(crate) struct ChangedRows {
    pub(crate) columns: Vec<ArrayRef>,
    pub(crate) is_deletion: Vec<bool>,
    pub(crate) transactions: Vec<TransactionId>,
    /// The commit time of each row.
    pub(crate) times: Vec<TimestampMs>,
    pub(crate) rejected: Vec<RejectedRow>,
    pub(crate) misfits: Vec<Misfit>,
}

pub(super) struct Changes {
    pub(super) table: Table,
    /// The last table map as the log has it, and its layout.
    layout: Option<(Vec<u8>, Layout)>,
    builder: RowBuilder,
    rows: ChangedRows,
}

/// Passes the old and the new cells of each row of an event to `take`. `width` columns are read.
pub(super) fn each_row<'a>(
    layout: Option<&'a Layout>,
    event: &'a RowsEventData<'_>,
    width: usize,
    mut take: impl FnMut(Option<&mut [Cell<'a>]>, Option<&[Cell<'a>]>) -> Result<(), String>,
) -> Result<(), String> {
    let (before, after) = (event.columns_before_image(), event.columns_after_image());
    if matches!(event, RowsEventData::PartialUpdateRowsEvent(_)) {
        return Err("a session with binlog_row_value_options = PARTIAL_JSON changed it".to_owned());
    }
    if before.into_iter().chain(after).any(|present| !present.all()) {
        return Err("a session whose binlog_row_image is not FULL changed it".to_owned());
    }
    let malformed = || "the log has a row of it that cannot be decoded".to_owned();
    let layout = layout.ok_or_else(malformed)?;
    let mut bytes = Bytes(event.rows_data());
    let mut old = vec![Cell::Null; width];
    let mut new = old.clone();
    while !bytes.0.is_empty() {
        for (image, cells) in [(before, &mut old), (after, &mut new)] {
            if image.is_some() {
                layout.decode(&mut bytes, cells).ok_or_else(malformed)?;
            }
        }
        take(before.map(|_| &mut old[..]), after.map(|_| &new[..]))?;
    }
    Ok(())
}

impl Changes {
    pub(super) fn new(table: Table) -> Self {
        Self { builder: table.builder(), table, layout: None, rows: ChangedRows::default() }
    }

    /// Takes the table map that precedes the rows of each statement.
    pub(super) fn describe(&mut self, bytes: &[u8], map: &TableMapEvent<'_>) -> Result<(), String> {
        if self.layout.as_ref().is_none_or(|(known, _)| known != bytes) {
            self.layout = Some((bytes.to_vec(), Layout::new(map, &self.table.definition.columns)?));
        }
        Ok(())
    }

    /// Takes the rows of an event.
    pub(super) fn change(
        &mut self,
        event: &RowsEventData<'_>,
        transaction: &TransactionId,
        time: TimestampMs,
    ) -> Result<(), String> {
        let key = self.table.key();
        let mut push = |cells: &[Cell<'_>], is_deletion| {
            if self.builder.push(cells, is_deletion)? {
                self.rows.is_deletion.push(is_deletion);
                self.rows.transactions.push(Arc::clone(transaction));
                self.rows.times.push(time);
            }
            Ok::<_, String>(())
        };
        let layout = self.layout.as_ref().map(|(_, layout)| layout);
        each_row(layout, event, self.table.definition.columns.len(), |old, new| {
            if let Some(old) = old
                && !new.is_some_and(|new| !key.is_empty() && key.iter().all(|i| old[*i] == new[*i]))
            {
                // With a key, a deletion has no other values.
                let unneeded = (0..old.len()).filter(|i| !key.is_empty() && !key.contains(i));
                unneeded.for_each(|index| old[index] = Cell::Null);
                push(old, true)?;
            }
            new.map_or(Ok(()), |new| push(new, false))
        })
    }

    /// Follows a statement that defines the table.
    pub(super) fn alter(&mut self, effect: &Effect, settings: &Settings) -> Result<(), String> {
        self.layout = None;
        match effect {
            Effect::Break(reason) => Err((*reason).to_owned()),
            Effect::DropKey => Err(OTHER_KEY.to_owned()),
            Effect::AddCascade if !settings.logs_cascades => Err(
                "it has got a foreign key with CASCADE or SET NULL, whose changes MySQL's log omits".to_owned(),
            ),
            Effect::DropColumn(name) | Effect::RenameColumn { from: name, .. } if self.table.definition.index_of(name).is_some() => {
                Err(format!("column '{name}' was dropped or renamed"))
            }
            Effect::Modify(modification) | Effect::RenameColumn { modification: Some(modification), .. } => self.modify(modification),
            _ => Ok(()),
        }
    }

    /// Returns the revision for the columns that a statement with these effects renames or drops, if they need no copy.
    pub(super) fn follow_names(&self, effects: &[&Effect], transaction: &str) -> Option<Revision> {
        let names: Vec<_> = effects.iter().filter_map(|effect| effect.names()).collect();
        let mut new_names = names.iter().filter_map(|(_, to)| *to);
        let reuses_name = new_names.any(|to| self.table.definition.index_of(to).is_some());
        let subscription = with_names(&self.table, &names, reuses_name.then_some(transaction))?;
        // A statement that is skipped must do nothing else that matters.
        let mut renamed = Self::new(table_of(&subscription).ok()?);
        for effect in effects.iter().filter(|_| reuses_name) {
            match effect {
                Effect::RenameColumn { modification: Some(new), .. } => renamed.modify(new).ok()?,
                Effect::RenameColumn { .. } | Effect::DropColumn(_) | Effect::Other => {}
                _ => return None,
            }
        }
        let values = RecordBatch::new_empty(Arc::new(Schema::empty()));
        Some(Revision::Extended { subscription: Box::new(subscription), values })
    }

    fn modify(&mut self, new: &Modification) -> Result<(), String> {
        let name = &new.column;
        let Some(index) = self.table.definition.index_of(name) else { return Ok(()) };
        let sql_type = new.sql_type.as_ref().ok_or_else(|| retyped(name))?;
        self.table.check_type(index, sql_type)?;
        let definition = &mut self.table.definition;
        let is_key = definition.primary_key.iter().any(|part| is_same_column(&part.column, name));
        let old = &mut definition.columns[index];
        let replaces_nulls = !new.is_strict || matches!(sql_type.kind, Kind::Timestamp(_));
        if old.is_nullable && !new.is_nullable && replaces_nulls {
            return Err(format!("column '{name}' became NOT NULL, which may have replaced values"));
        }
        if new.is_auto_increment && !old.is_auto_increment {
            return Err(format!(
                "column '{name}' became AUTO_INCREMENT, which may have replaced values"
            ));
        }
        old.sql_type = sql_type.clone();
        (old.is_nullable, old.is_auto_increment) =
            (new.is_nullable && !is_key, new.is_auto_increment);
        Ok(())
    }

    pub(super) fn is_full(&self) -> bool {
        self.builder.is_full()
    }

    /// Takes the collected changes, if there are any.
    pub(super) fn take(&mut self) -> Result<Option<ChangedRows>> {
        if self.builder.is_empty() {
            return Ok(None);
        }
        let BuiltRows { columns, rejected, misfits, .. } = self.builder.finish()?;
        Ok(Some(ChangedRows { columns, rejected, misfits, ..std::mem::take(&mut self.rows) }))
    }
}
