//! The ids of a mirrored table's columns, which stay the same when the database renames them.
//!
//! A connector names columns as the database does. The leader stores them [by their ids](super::super::stored_columns).

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};

use super::{ColumnDetails, ForeignKey, Selection, Shape};
use crate::connector::stored_columns::is_widening;

fn with_field(schema: &Schema, name: &str, change: impl Fn(Field) -> Field) -> SchemaRef {
    let fields = schema.fields().iter().map(|field| Field::clone(field));
    let fields = fields.map(|field| if field.name() == name { change(field) } else { field });
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

impl Selection {
    /// Keeps the chosen type of a column under its new name.
    pub fn rename_column(&mut self, from: &str, to: &str) {
        self.types.0 = with_field(&self.types.0, from, |field| field.with_name(to));
    }

    /// Leaves out one more column. Returns whether that is a change.
    pub fn exclude(&mut self, column: &str) -> bool {
        let is_new = self.excluded.iter().all(|name| name != column);
        self.excluded.extend(is_new.then(|| column.to_owned()));
        is_new
    }
}

impl Shape {
    /// Returns the names of its columns.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.columns.fields().iter().map(|field| field.name())
    }

    /// Returns the type of the column with exactly this name.
    pub fn type_of(&self, column: &str) -> Option<&DataType> {
        self.columns.fields().find(column).map(|(_, field)| field.data_type())
    }

    /// Returns the id of a column.
    pub fn id_of<'a>(&'a self, column: &'a str) -> &'a str {
        self.details.get(column).and_then(|details| details.id.as_deref()).unwrap_or(column)
    }

    /// Changes the details of a column.
    pub fn change_details(&mut self, column: &str, change: impl FnOnce(&mut ColumnDetails)) {
        let mut details = self.details.remove(column).unwrap_or_default();
        change(&mut details);
        details.id.take_if(|id| id == column);
        self.describe(column, details);
    }

    /// Renames a column, which keeps its id.
    pub fn rename_column(&mut self, from: &str, to: &str) {
        let id = Some(self.id_of(from).to_owned());
        let details = self.details.remove(from).unwrap_or_default();
        self.change_details(to, |own| *own = ColumnDetails { id, ..details });
        self.columns = with_field(&self.columns, from, |field| field.with_name(to));
        for key in &mut self.foreign_keys {
            key.rename_column(from, to);
        }
    }

    /// Removes the column with an index, which must be outside the key.
    pub fn remove_column(&mut self, index: usize) {
        let mut fields = self.columns.fields().to_vec();
        let field = fields.remove(index);
        self.dropped_ids.push(self.id_of(field.name()).to_owned());
        self.details.remove(field.name());
        self.columns = Arc::new(Schema::new(fields));
        self.key.iter_mut().filter(|part| **part > index).for_each(|part| *part -= 1);
    }

    /// Gives a column a wider type, with its [declaration](ColumnDetails::declared).
    pub fn widen_column(&mut self, name: &str, data_type: &DataType, declared: Option<String>) {
        self.columns =
            with_field(&self.columns, name, |field| field.with_data_type(data_type.clone()));
        self.change_details(name, |details| details.declared = declared);
    }

    /// Gives a new column an id that no column has or has had, here or in an `earlier` shape.
    pub fn assign_id(&mut self, column: &str, earlier: &Self) {
        let own = self.names().filter(|name| *name != column).map(|name| self.id_of(name));
        let used = own.chain(earlier.names().map(|name| earlier.id_of(name)));
        let used: Vec<_> = used.chain(self.dropped_ids.iter().map(String::as_str)).collect();
        let mut id = column.to_owned();
        let mut number = 1;
        while used.iter().any(|used| used.eq_ignore_ascii_case(&id)) {
            number += 1;
            id = format!("{column}_{number}");
        }
        self.change_details(column, |details| details.id = Some(id));
    }

    /// Takes the ids from the shape of an earlier copy. `former_names` has the names that columns are known to have
    /// had there. Any other column takes the id of the column with its name, unless that lives on under another.
    pub fn adopt_ids(&mut self, earlier: &Self, former_names: &BTreeMap<String, String>) {
        let mut added = Vec::new();
        for field in Arc::clone(&self.columns).fields() {
            let name = field.name();
            let renamed = former_names.get(name).filter(|former| earlier.type_of(former).is_some());
            let is_free = |name: &&String| former_names.values().all(|former| former != *name);
            let known = renamed
                .or(Some(name).filter(is_free))
                .and_then(|name| Some((name, earlier.type_of(name)?)));
            let Some((former, data_type)) = known else {
                added.push(name.clone());
                continue;
            };
            // A reader that has yet to switch reads the earlier copy with these columns.
            let keeps_fill =
                data_type == field.data_type() || is_widening(data_type, field.data_type());
            let fill = earlier
                .details
                .get(former)
                .filter(|_| keeps_fill)
                .and_then(|details| details.fill.clone());
            self.change_details(name, |details| {
                details.id = Some(earlier.id_of(former).to_owned());
                details.fill = fill;
            });
        }
        self.dropped_ids.clone_from(&earlier.dropped_ids);
        for name in added {
            self.assign_id(&name, earlier);
        }
        // A history still reads the earlier copy.
        let is_dropped = |id: &&str| self.names().all(|name| self.id_of(name) != *id);
        let dropped: Vec<_> =
            earlier.names().map(|name| earlier.id_of(name)).filter(is_dropped).collect();
        self.dropped_ids.extend(dropped.into_iter().map(str::to_owned));
    }

    /// Returns one of its foreign keys with the ids of the referencing columns in place of their names.
    pub fn by_ids(&self, key: &ForeignKey) -> ForeignKey {
        let columns = key.columns.iter().map(|name| self.id_of(name).to_owned()).collect();
        ForeignKey { columns, ..key.clone() }
    }

    /// Returns whether the rows that refer to a parent by one of its foreign keys can be looked up.
    pub fn can_look_up(&self, key: &ForeignKey) -> bool {
        let is_comparable = |name: &String| {
            self.type_of(name).is_some()
                && self.details.get(name).is_none_or(|details| {
                    !details.is_virtual
                        && (details.comparison.is_none() || details.collation.is_some())
                })
        };
        let is_collated = |name: &String| {
            self.details.get(name).is_some_and(|details| details.collation.is_some())
        };
        key.is_exact || key.columns.iter().all(is_comparable) && key.columns.iter().any(is_collated)
    }
}

impl ForeignKey {
    /// Renames a referencing column.
    pub fn rename_column(&mut self, from: &str, to: &str) {
        self.columns.iter_mut().filter(|name| *name == from).for_each(|name| to.clone_into(name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shape(names: &[&str]) -> Shape {
        let fields = names.iter().map(|name| Field::new(*name, DataType::Int32, true));
        Shape::new(Arc::new(Schema::new(fields.collect::<Vec<_>>())), vec![names.len() - 1])
    }

    fn ids(shape: &Shape) -> Vec<&str> {
        shape.names().map(|name| shape.id_of(name)).collect()
    }

    #[test]
    fn a_column_keeps_its_id_under_any_name() {
        let mut table = shape(&["a", "b", "id"]);
        table.rename_column("b", "c");
        table.remove_column(0);
        assert_eq!((ids(&table), &table.key[..]), (vec!["b", "id"], &[1][..]));
        table.rename_column("c", "b");
        assert!(table.details.is_empty());
    }

    #[test]
    fn a_new_copy_follows_renamed_columns_first_and_then_names() {
        let mut earlier = shape(&["a", "b", "c", "gone", "again", "id"]);
        earlier.rename_column("a", "first");
        let former =
            [("second", "b"), ("old_c", "c")].map(|(new, old)| (new.to_owned(), old.to_owned()));
        let mut copy = shape(&["first", "second", "old_c", "c", "a", "again", "id"]);
        copy.adopt_ids(&earlier, &former.into());
        assert_eq!(ids(&copy), ["a", "b", "c", "c_2", "a_2", "again", "id"]);
        assert_eq!(copy.dropped_ids, ["gone"]);
    }
}
