//! Binds the columns of a sink to the fields of its table, and changes the schema so that it holds them.
//!
//! A *bound* column is a field with the sink's name and type, and with the id of the table's field.

use crate::columns::sql_type;
use crate::spec::Checked;
use crate::spec::metadata::Metadata;
use crate::spec::schema::{Field, FieldId, Type, find, index_of};

/// The id of a column that is not bound yet. No field has it.
const UNBOUND: FieldId = 0;

/// Numbers new fields, level by level, as catalogs do.
pub(super) fn assign_ids(fields: &mut [Field], last_id: &mut FieldId) {
    for field in &mut *fields {
        *last_id += 1;
        field.id = *last_id;
    }
    for field in fields {
        assign_ids(field.kind.children_mut(), last_id);
    }
}

/// Gives columns the ids to which they were bound `earlier`, and leaves the others unbound.
pub(super) fn recall(columns: &mut [Field], earlier: &[Field]) {
    for column in columns {
        let same = earlier.iter().find(|field| field.name == column.name);
        column.id = same.map_or(UNBOUND, |field| field.id);
        recall(column.kind.children_mut(), same.map_or(&[], |field| field.kind.children()));
    }
}

/// Describes the bound columns that another writer has renamed or dropped.
pub(super) fn differences(columns: &[Field], stored: &[Field]) -> Vec<String> {
    let mut all = Vec::new();
    for Field { id, name, kind, .. } in columns {
        let Some(field) = stored.iter().find(|field| field.id == *id) else {
            all.push(format!("column '{name}' was dropped, so its values are not written"));
            continue;
        };
        if !field.name.eq_ignore_ascii_case(name) {
            all.push(format!("column '{name}' was renamed, and is written to '{}'", field.name));
        }
        all.extend(differences(kind.children(), field.kind.children()));
    }
    all
}

pub(super) struct Evolution<'a> {
    /// The table before the change.
    pub(super) table: &'a Metadata,
    pub(super) last_id: FieldId,
    /// Whether an unbound column is bound to a dropped field of its name, instead of being added.
    pub(super) omits_dropped: bool,
}

impl Evolution<'_> {
    /// Binds `columns` to the `stored` members of a struct, or of the table if there is no `parent`. It
    /// adds the fields that are missing, and promotes the types that are too narrow.
    pub(super) fn evolve(
        &mut self,
        stored: &mut Vec<Field>,
        columns: &mut [Field],
        parent: Option<FieldId>,
    ) -> Checked<()> {
        for column in columns.iter_mut().filter(|column| column.id == UNBOUND) {
            column.id = index_of(stored, &column.name).map_or(UNBOUND, |index| stored[index].id);
        }
        let taken: Vec<_> = columns.iter().map(|column| column.id).collect();
        let mut filled = Vec::new();
        for column in columns {
            if column.id == UNBOUND {
                let former = self.former_id(&column.name, parent, stored);
                let former = former.filter(|id| !taken.contains(id) && !filled.contains(id));
                column.id = former.unwrap_or_else(|| self.find_or_add(stored, column));
            }
            let Some(field) = stored.iter_mut().find(|field| field.id == column.id) else {
                continue;
            };
            if filled.contains(&field.id) {
                return Err(format!("two columns would be written to '{}'", field.name));
            }
            filled.push(field.id);
            self.widen(field, &mut column.kind)?;
        }
        let mut others = stored.iter().filter(|field| !filled.contains(&field.id));
        match others.find(|field| field.required && field.write_default.is_none()) {
            Some(field) => Err(format!("the sink lacks the required column '{}'", field.name)),
            None => Ok(()),
        }
    }

    /// Returns the field that last had a name, if it was renamed, or was dropped and stays omitted.
    fn former_id(&self, name: &str, parent: Option<FieldId>, stored: &[Field]) -> Option<FieldId> {
        let id = self.table.recent_schemas().find_map(|schema| {
            let members = match parent {
                Some(parent) => find(&schema.fields, &|field| field.id == parent)?.kind.children(),
                None => &schema.fields,
            };
            Some(members[index_of(members, name)?].id)
        })?;
        (self.omits_dropped || stored.iter().any(|field| field.id == id)).then_some(id)
    }

    /// Adds a field for a column. It may have been added already, for a name in another case.
    fn find_or_add(&mut self, stored: &mut Vec<Field>, column: &Field) -> FieldId {
        let index = index_of(stored, &column.name).unwrap_or(stored.len());
        if index == stored.len() {
            stored.push(Field::new(UNBOUND, &column.name, column.kind.clone(), false));
            assign_ids(&mut stored[index..], &mut self.last_id);
        }
        stored[index].id
    }

    fn widen(&mut self, stored: &mut Field, written: &mut Type) -> Checked<()> {
        let name = &stored.name;
        let within = |reason| format!("in column '{name}', {reason}");
        match (&mut stored.kind, written) {
            (Type::Struct(fields), Type::Struct(written)) => {
                self.evolve(fields, written, Some(stored.id)).map_err(within)?;
            }
            (Type::List(element), Type::List(written)) => {
                written.id = element.id;
                self.widen(element, &mut written.kind).map_err(within)?;
            }
            (Type::Map(entry), Type::Map(written)) => {
                let key = entry[0].clone();
                for (child, written) in entry.iter_mut().zip(written.iter_mut()) {
                    written.id = child.id;
                    self.widen(child, &mut written.kind).map_err(within)?;
                }
                if entry[0] != key {
                    return Err(within("the type of a map's key cannot change".to_owned()));
                }
            }
            (Type::Uuid | Type::Time, Type::String) | (Type::Fixed(_), Type::Binary) => {}
            (
                Type::Timestamp { has_zone, has_nanos: true },
                Type::Timestamp { has_zone: other, .. },
            ) if has_zone == other => {}
            (kind, written) if written.promotes_to(kind) => {}
            (kind, written) if kind.promotes_to(written) => *kind = written.clone(),
            (kind, written) => {
                return Err(format!(
                    "column '{name}' is {}, but the sink writes {}",
                    sql_type(kind),
                    sql_type(written)
                ));
            }
        }
        Ok(())
    }
}
