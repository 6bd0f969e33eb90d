//! Collects the changes of a parent table that set off one foreign key of a mirrored table. An error is
//! the reason why that table cannot be read further.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use mysql_async::binlog::RowsEventFlags;
use mysql_async::binlog::events::{RowsEventData, TableMapEvent};
use rainstorm_core::Result;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::connector::upstream::{ParentChanges, TransactionId};

use super::changes::each_row;
use super::layout::Layout;
use crate::error::permanent;
use crate::foreign_keys::Reference;
use crate::table::Table;
use crate::types::{Cell, RowBuilder};

pub(super) struct Parent {
    /// The index of the referencing table among those that are followed.
    pub(super) child: usize,
    /// The index of the foreign key in that table.
    number: usize,
    reference: Reference,
    /// The last table map as the log has it, and its layout.
    layout: Option<(Vec<u8>, Layout)>,
    /// The referencing columns, unless one is left out.
    columns: Option<SchemaRef>,
    /// The old and the new values.
    values: [RowBuilder; 2],
    is_deletion: Vec<bool>,
    transactions: Vec<TransactionId>,
}

impl Parent {
    pub(super) fn new(child: usize, table: &Table, number: usize) -> Self {
        let reference = table.definition.references[number].clone();
        let field = |name: &String| {
            Some(table.schema.field_with_name(name).ok()?.clone().with_nullable(false))
        };
        let fields: Option<Vec<_>> = reference.key.columns.iter().map(field).collect();
        let columns = fields.map(|fields| Arc::new(Schema::new(fields)));
        let builder = || {
            let kinds =
                reference.parent_columns.iter().map(|column| column.sql_type.kind).collect();
            let schema = columns.clone().unwrap_or_else(|| Arc::new(Schema::empty()));
            RowBuilder::new(table.name.to_string(), schema, kinds, None)
        };
        let values = [builder(), builder()];
        Self {
            child,
            number,
            reference,
            layout: None,
            columns,
            values,
            is_deletion: Vec::new(),
            transactions: Vec::new(),
        }
    }

    /// Takes the table map that precedes the rows of each statement.
    pub(super) fn describe(&mut self, bytes: &[u8], map: &TableMapEvent<'_>) -> Result<(), String> {
        if self.layout.as_ref().is_none_or(|(known, _)| known != bytes) {
            let layout = Layout::new(map, &self.reference.parent_columns);
            self.layout = Some((bytes.to_vec(), layout.map_err(|reason| self.of_parent(&reason))?));
        }
        Ok(())
    }

    fn of_parent(&self, reason: &str) -> String {
        format!("its parent {} has changed: {reason}", self.reference.key.parent)
    }

    /// Takes the rows of an event. Returns whether one of them sets off the foreign key.
    pub(super) fn change(
        &mut self,
        event: &RowsEventData<'_>,
        transaction: &TransactionId,
    ) -> Result<bool, String> {
        let (key, count) = (&self.reference.key, self.is_deletion.len());
        let action =
            if event.columns_after_image().is_some() { key.on_update } else { key.on_delete };
        let is_checked = !event.flags().contains(RowsEventFlags::NO_FOREIGN_KEY_CHECKS);
        if action.is_none() || !is_checked || event.columns_before_image().is_none() {
            return Ok(false);
        }
        let layout = self.layout.as_ref().map(|(_, layout)| layout);
        let taken = each_row(layout, event, key.columns.len(), |old, new| {
            let Some(old) = old.filter(|old| !old.contains(&Cell::Null) && new != Some(&**old))
            else {
                return Ok(());
            };
            if self.columns.is_some() {
                self.values[0].push(old, false)?;
                self.values[1].push(new.unwrap_or(old), false)?;
            }
            self.is_deletion.push(new.is_none());
            self.transactions.push(Arc::clone(transaction));
            Ok(())
        });
        taken.map_err(|reason| self.of_parent(&reason))?;
        Ok(self.is_deletion.len() > count)
    }

    pub(super) fn is_full(&self) -> bool {
        self.values[0].is_full() || self.is_deletion.len() >= TARGET_BATCH_ROWS
    }

    /// Takes the collected changes, if there are any.
    pub(super) fn take(&mut self) -> Result<Option<ParentChanges>> {
        if self.is_deletion.is_empty() {
            return Ok(None);
        }
        let batch = |builder: &mut RowBuilder| match &self.columns {
            Some(columns) => RecordBatch::try_new(Arc::clone(columns), builder.finish()?.columns)
                .map_err(permanent),
            None => Ok(RecordBatch::new_empty(Arc::new(Schema::empty()))),
        };
        Ok(Some(ParentChanges {
            foreign_key: self.number,
            old: batch(&mut self.values[0])?,
            new: batch(&mut self.values[1])?,
            is_deletion: std::mem::take(&mut self.is_deletion),
            transactions: std::mem::take(&mut self.transactions),
        }))
    }
}
