//! The ids of a table's columns, which stay the same when the columns are renamed.
//!
//! Only the catalog and name resolution know a column's name. Scans and sinks are planned for the table
//! [with its ids](TableDefinition::by_ids) in place of the names. See [`stored_columns`].

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{Field, FieldRef, Fields, Schema, SchemaRef};
use rainstorm_core::connector::{Connector, stored_columns};
use serde::{Deserialize, Serialize};
use sqlparser::ast::{Expr, Ident};

use super::{Column, ColumnKind, TableDefinition};
use crate::syntax::visit::change_expressions;

/// How a column is stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StoredColumn {
    /// Its id, unless that is its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    /// The text of its value in the rows that were stored before it was added, unless that is NULL.
    #[serde(skip_serializing_if = "Option::is_none")]
    fill: Option<String>,
}

/// New names of columns, by their present names.
pub type NewNames = BTreeMap<String, String>;

/// Renames the columns in an expression over one table. Returns whether it has any of them.
pub fn rename_columns_in(expr: &mut Expr, names: &NewNames, quote: char) -> bool {
    let mut is_used = false;
    change_expressions(expr, |part| {
        let name = match part {
            Expr::Identifier(name) => Some(name),
            Expr::CompoundIdentifier(names) => names.first_mut(),
            _ => None,
        };
        if let Some(name) = name
            && let Some(new) = names.get(&name.value)
        {
            *name = Ident::with_quote(quote, new);
            is_used = true;
        }
    });
    is_used
}

fn rename_keys<T>(map: &mut BTreeMap<String, T>, names: &NewNames) {
    let entries = std::mem::take(map).into_iter();
    *map =
        entries.map(|(name, value)| (names.get(&name).cloned().unwrap_or(name), value)).collect();
}

impl TableDefinition {
    /// Returns the id of a column.
    pub fn id_of<'a>(&'a self, column: &'a str) -> &'a str {
        self.attributes.stored.get(column).and_then(|stored| stored.id.as_deref()).unwrap_or(column)
    }

    /// Returns the column with an id.
    pub fn column_with_id(&self, id: &str) -> Option<&Column> {
        self.columns.iter().find(|column| self.id_of(&column.name) == id)
    }

    /// Returns the present name of the column with an id, or else the id.
    pub fn name_of<'a>(&'a self, id: &'a str) -> &'a str {
        self.column_with_id(id).map_or(id, |column| &column.name)
    }

    /// Returns whether the id of any column differs from its name.
    pub fn has_renamed_columns(&self) -> bool {
        self.attributes.stored.values().any(|stored| stored.id.is_some())
    }

    /// Returns those ids by the names of their columns.
    pub fn ids_of_renamed(&self) -> BTreeMap<String, String> {
        let stored = self.attributes.stored.iter();
        stored.filter_map(|(name, stored)| Some((name.clone(), stored.id.clone()?))).collect()
    }

    /// Returns the text of a column's fill.
    pub fn fill_of(&self, column: &str) -> Option<&str> {
        self.attributes.stored.get(column)?.fill.as_deref()
    }

    pub fn set_fill(&mut self, column: &str, text: Option<String>) {
        self.change_stored(column, |stored| stored.fill = text);
    }

    pub fn set_id(&mut self, column: &str, id: &str) {
        self.change_stored(column, |stored| stored.id = (id != column).then(|| id.to_owned()));
    }

    fn change_stored(&mut self, column: &str, change: impl FnOnce(&mut StoredColumn)) {
        change(self.attributes.stored.entry(column.to_owned()).or_default());
        self.attributes.stored.retain(|_, stored| *stored != StoredColumn::default());
    }

    /// Returns an id for a new column that no column of the table has or has had, in any letter case.
    pub fn unused_id(&self, name: &str) -> String {
        let is_used = |id: &str| {
            let present = self.columns.iter().map(|column| self.id_of(&column.name));
            let dropped = self.attributes.dropped_columns.iter().map(String::as_str);
            present.chain(dropped).any(|used| used.eq_ignore_ascii_case(id))
        };
        let mut id = name.to_owned();
        let mut number = 1;
        while is_used(&id) {
            number += 1;
            id = format!("{name}_{number}");
        }
        id
    }

    /// Takes the ids and the fills from another definition of the same files.
    pub fn adopt_ids(&mut self, other: &Self) {
        let mut known = other.clone();
        self.attributes.stored.clear();
        for column in self.columns.clone() {
            let name = &column.name;
            if known.columns.iter().all(|own| own.name != *name) {
                known.set_id(name, &known.unused_id(name));
                known.columns.push(column.clone());
            }
            self.attributes.stored.extend(
                known.attributes.stored.get(name).map(|stored| (name.clone(), stored.clone())),
            );
        }
        self.attributes.dropped_columns.clone_from(&other.attributes.dropped_columns);
    }

    /// Makes each column's name its id, for a copy of the definition that gets other files.
    pub fn forget_ids(&mut self) {
        let key = self.implementation().and_then(Connector::added_columns_option);
        if let Some((key, ids)) = key.and_then(|key| self.options.get_key_value(key)) {
            let names: Vec<_> = ids.split(';').map(|id| self.name_of(id)).collect();
            self.options.insert(key.clone(), names.join(";"));
        }
        for name in self.ids_of_renamed().into_keys() {
            self.set_id(&name, &name);
        }
        self.attributes.dropped_columns.clear();
    }

    /// Renames columns everywhere but in the SQL of its CHECK constraints. They keep their ids.
    pub fn rename_columns(&mut self, names: &NewNames) {
        let ids: Vec<_> =
            names.iter().map(|(from, to)| (to, self.id_of(from).to_owned())).collect();
        let Self {
            columns, watermark, primary_key, partitioned_by, constraints, attributes, ..
        } = self;
        let computed = columns.iter_mut().filter_map(|column| match &mut column.kind {
            ColumnKind::Computed(expr) => Some(expr),
            ColumnKind::Physical | ColumnKind::Metadata(_) => None,
        });
        for expr in computed.chain(watermark.iter_mut().map(|(_, expr)| expr)) {
            let mut renamed = Expr::clone(expr);
            rename_columns_in(&mut renamed, names, '`');
            *expr = renamed.into();
        }
        if let Some((time, _)) = watermark {
            let column = if names.contains_key(time) {
                time.as_str()
            } else {
                time.split('.').next().unwrap_or(time)
            };
            if let Some(new) = names.get(column) {
                *time = format!("{new}{}", &time[column.len()..]);
            }
        }
        let indexed = attributes
            .indexes
            .iter_mut()
            .flat_map(|index| [&mut index.columns, &mut index.included]);
        let lists = indexed
            .chain([primary_key, partitioned_by])
            .chain(attributes.declarations.foreign_keys.iter_mut().map(|key| &mut key.columns))
            .chain(&mut attributes.foreign_keys)
            .chain(attributes.pins.iter_mut().map(|pin| &mut pin.columns))
            .chain(&mut attributes.visible_columns);
        for name in lists.flatten().chain(columns.iter_mut().map(|column| &mut column.name)) {
            if let Some(new) = names.get(name) {
                name.clone_from(new);
            }
        }
        rename_keys(&mut constraints.defaults, names);
        rename_keys(&mut constraints.identities, names);
        rename_keys(&mut attributes.declarations.columns, names);
        rename_keys(&mut attributes.details, names);
        rename_keys(&mut attributes.stored, names);
        for (name, id) in ids {
            self.set_id(name, &id);
        }
    }

    /// Returns the table with its columns named by their ids.
    pub fn by_ids(self: &Arc<Self>) -> Arc<Self> {
        if self.has_renamed_columns() {
            Arc::new(self.named_as_in(&Self::default()))
        } else {
            Arc::clone(self)
        }
    }

    /// Returns the table with the names that its columns have in another definition, or else with their ids.
    #[must_use]
    pub fn named_as_in(&self, other: &Self) -> Self {
        let renamed = self.columns.iter().filter_map(|column| {
            let name = other.name_of(self.id_of(&column.name));
            (name != column.name).then(|| (column.name.clone(), name.to_owned()))
        });
        let mut table = self.clone();
        table.rename_columns(&renamed.collect());
        table
    }

    /// Returns the field of a column, with its fill.
    pub(super) fn field_of(&self, column: &Column) -> Field {
        stored_columns::with_fill(column.field(), self.fill_of(&column.name))
    }

    /// Returns the field under which a column is stored.
    fn stored_field(&self, column: &Field) -> Field {
        let name = column.name();
        let field = stored_columns::with_fill(
            column.clone().with_name(self.id_of(name)),
            self.fill_of(name),
        );
        stored_columns::with_shown_name(field, name)
    }

    /// Returns the fields under which some of its columns are stored.
    pub fn stored_fields(&self, columns: &[FieldRef]) -> Fields {
        columns.iter().map(|column| self.stored_field(column)).collect()
    }

    /// Returns the fields that its sink writes.
    pub(super) fn stored_schema(&self) -> SchemaRef {
        let fields = self.physical_columns().map(|column| {
            let is_first_of_key = self.primary_key.first() == Some(&column.name);
            let dropped = if is_first_of_key { &self.attributes.dropped_columns[..] } else { &[] };
            stored_columns::with_dropped_ids(self.stored_field(&column.field()), dropped)
        });
        Arc::new(Schema::new(fields.collect::<Vec<_>>()))
    }
}
