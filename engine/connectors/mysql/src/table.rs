//! A table that is being read, and the changes of its definition that it survives.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use rainstorm_core::connector::ErrorPolicy;
use rainstorm_core::connector::upstream::{RemoteName, Revision, Subscription};
use serde::{Deserialize, Serialize};

use crate::catalog::{KeyPart, RemoteColumn, RemoteTable};
use crate::foreign_keys::Reference;
use crate::gtid::GtidSet;
use crate::sql::is_same_column;
use crate::types::{Column, ColumnType, RowBuilder};

/// What a table is at one position in the log. It is stored with that position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Definition {
    /// The columns that are read, in the order of the table's schema.
    pub(crate) columns: Vec<Column>,
    pub(crate) primary_key: Vec<KeyPart>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) references: Vec<Reference>,
}

impl Definition {
    pub(crate) fn index_of(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| is_same_column(&column.name, name))
    }
}

/// Who reads a table.
#[derive(Debug, Clone)]
pub(crate) enum Usage {
    /// A shared source. If its shape has a key, changes are upserts and deletions by that.
    Mirrored(Arc<Subscription>),
    /// A job, which has declared the columns that it reads. Changes have whole old rows.
    Declared(ErrorPolicy),
}

#[derive(Debug, Clone)]
pub(crate) struct Table {
    pub(crate) name: RemoteName,
    pub(crate) definition: Definition,
    pub(crate) schema: SchemaRef,
    /// The transactions that precede the definition. The log skips them for this table.
    pub(crate) since: GtidSet,
    pub(crate) usage: Usage,
}

pub(crate) fn retyped(column: &str) -> String {
    format!("column '{column}' has another type")
}

pub(crate) const OTHER_KEY: &str = "it has another primary key";

impl Table {
    pub(crate) fn key(&self) -> &[usize] {
        match &self.usage {
            Usage::Mirrored(subscription) => &subscription.shape.key,
            Usage::Declared(_) => &[],
        }
    }

    pub(crate) fn builder(&self) -> RowBuilder {
        let kinds = self.definition.columns.iter().map(|column| column.sql_type.kind).collect();
        let policy =
            if let Usage::Declared(policy) = &self.usage { Some(policy.clone()) } else { None };
        RowBuilder::new(self.name.to_string(), Arc::clone(&self.schema), kinds, policy)
    }

    /// Checks that the column with this index can still be read if it gets the `new` type.
    pub(crate) fn check_type(&self, index: usize, new: &ColumnType) -> Result<(), String> {
        let Column { name, sql_type: old, .. } = &self.definition.columns[index];
        let may_widen = matches!(self.usage, Usage::Declared(_));
        // The order of an ENUM is that of its labels, and a copy relies on the order of the key.
        let keeps_order = !self.key().contains(&index) || new.labels.starts_with(&old.labels);
        let is_kept = old.is_kept_by(new) || (may_widen && old.is_widened_by(new));
        if is_kept && keeps_order { Ok(()) } else { Err(retyped(name)) }
    }

    /// Returns the present form of the columns that are read, or else why the table cannot be read.
    pub(crate) fn columns_in(&self, present: &RemoteTable) -> Result<Vec<Column>, String> {
        let is_mirrored = matches!(self.usage, Usage::Mirrored(_));
        let refusal = if is_mirrored { present.refusal.clone() } else { present.refusal_of_job() };
        refusal.map_or(Ok(()), Err)?;
        if present.references != self.definition.references {
            return Err("its foreign keys or their parents have changed".to_owned());
        }
        let column = |(index, old): (usize, &Column)| {
            let name = &old.name;
            let found = present.column(name);
            let found = found.ok_or_else(|| format!("column '{name}' was dropped or renamed"))?;
            let new = found.column.clone()?;
            self.check_type(index, &new.sql_type)?;
            if new.charset == old.charset { Ok(new) } else { Err(retyped(name)) }
        };
        let columns = self.definition.columns.iter().enumerate().map(column);
        let columns = columns.collect::<Result<_, _>>()?;
        let has_same_key = present.primary_key == self.definition.primary_key;
        if has_same_key { Ok(columns) } else { Err(OTHER_KEY.to_owned()) }
    }

    /// Returns whether the catalog lacks a mirrored column, which a later statement in the log may explain.
    pub(crate) fn may_be_behind(&self, present: &RemoteTable) -> bool {
        matches!(self.usage, Usage::Mirrored(_))
            && present.refusal.is_none()
            && present.references == self.definition.references
            && self.definition.columns.iter().any(|column| present.column(&column.name).is_none())
    }

    /// Compares the table with the catalog, which may be ahead of the log.
    pub(crate) fn revision(&self, present: Option<&RemoteTable>) -> Option<Revision> {
        let Some(present) = present else {
            let reason = "it was dropped or renamed, or the user has lost the SELECT privilege";
            return Some(Revision::Incompatible(reason.to_owned()));
        };
        if let Err(reason) = self.columns_in(present) {
            return Some(Revision::Incompatible(reason));
        }
        let Usage::Mirrored(subscription) = &self.usage else { return None };
        if subscription.ignores_new_columns {
            return None;
        }
        let excluded = &subscription.selection.excluded;
        let known = self.definition.columns.iter().map(|column| &column.name).chain(excluded);
        let is_new =
            |column: &RemoteColumn| !known.clone().any(|name| is_same_column(name, &column.name));
        present.columns.iter().any(is_new).then_some(Revision::NeedsCopy)
    }
}
