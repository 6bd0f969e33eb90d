//! The rules for names in a schema. Iceberg's Java library cannot load a table that breaks them.

use std::collections::HashMap;

use super::partition::{PartitionSpec, Transform};
use super::schema::{Schema, with_full_names};

/// The columns of the row lineage in format 3.
const RESERVED: [&str; 2] = ["_row_id", "_last_updated_sequence_number"];

/// Describes each name that a table with these specs cannot have in its schema.
pub(crate) fn invalid_names(schema: &Schema, specs: &[PartitionSpec], version: u8) -> Vec<String> {
    let mut reasons = Vec::new();
    let mut ids = HashMap::new();
    for (name, field) in with_full_names(&schema.fields) {
        if version >= 3 && RESERVED.contains(&name.as_str()) {
            reasons.push(format!("format 3 reserves the column name '{name}'"));
        }
        if ids.insert(name.clone(), field.id).is_some() {
            reasons.push(format!("two fields would have the full name '{name}'"));
        }
    }
    for field in specs.iter().flat_map(|spec| &spec.fields) {
        let may_share = matches!(field.transform, Transform::Identity | Transform::Void);
        if ids.get(&field.name).is_some_and(|id| !(may_share && *id == field.source_id)) {
            reasons
                .push(format!("column '{}' would have the name of a partition field", field.name));
        }
    }
    reasons
}
