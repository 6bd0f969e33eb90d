//! The name mapping, which gives ids to the columns of files that were imported without any.

use serde::{Deserialize, Serialize};

use super::metadata::Metadata;
use super::schema::{Field, FieldId, Schema};
use super::update::Update;

pub(crate) const NAME_MAPPING: &str = "schema.name-mapping.default";

#[derive(Serialize, Deserialize)]
pub(crate) struct MappedField {
    #[serde(rename = "field-id", skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<FieldId>,
    pub(crate) names: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) fields: Vec<Self>,
}

/// Returns the mapping of a table, unless it is missing or malformed.
pub(crate) fn of(table: &Metadata) -> Option<Vec<MappedField>> {
    serde_json::from_str(table.properties.get(NAME_MAPPING)?).ok()
}

/// Returns the update that maps the new fields of the table's next schema, if it has a mapping.
pub(crate) fn update(table: &Metadata, next: &Schema) -> Option<Update> {
    let mut mapping = of(table)?;
    add_new(&mut mapping, &next.fields, table.last_column_id);
    let json = serde_json::to_string(&mapping).ok()?;
    Some(Update::SetProperties { updates: [(NAME_MAPPING.to_owned(), json)].into() })
}

fn add_new(mapping: &mut Vec<MappedField>, fields: &[Field], last_old_id: FieldId) {
    for field in fields {
        if field.id > last_old_id {
            // A dropped or renamed field may still have the name, and no name may have two ids.
            for mapped in &mut *mapping {
                mapped.names.retain(|name| *name != field.name);
            }
            let names = vec![field.name.clone()];
            mapping.push(MappedField { id: Some(field.id), names, fields: Vec::new() });
        }
        if let Some(mapped) = mapping.iter_mut().find(|mapped| mapped.id == Some(field.id)) {
            add_new(&mut mapped.fields, field.kind.children(), last_old_id);
        }
    }
}
