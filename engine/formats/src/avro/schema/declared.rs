//! Matches a schema that the user declares beside a table with the table's columns.

use std::sync::Arc;

use crate::avro::datum::Checked;
use crate::avro::datum::convert::Converter;
use crate::avro::datum::types::{Schema, Type, TypeId, in_field};

/// Gives the fields of `table` the defaults and aliases of those of `declared`.
///
/// # Errors
/// If `declared` lacks a field of the table.
pub(crate) fn adopt(table: &mut Schema, declared: &Arc<Schema>) -> Checked<()> {
    adopt_at(table, table.root, declared, declared.root)
}

fn adopt_at(table: &mut Schema, id: TypeId, declared: &Arc<Schema>, other: TypeId) -> Checked<()> {
    let id = table.without_null(id);
    match (table[id].clone(), &declared[declared.without_null(other)]) {
        (Type::Array(item), Type::Array(other)) | (Type::Map(item), Type::Map(other)) => {
            adopt_at(table, item, declared, *other)?;
        }
        (Type::Record { name, mut fields }, Type::Record { fields: others, .. }) => {
            for field in &mut fields {
                let other = others.iter().find(|other| other.name == field.name);
                let other = other.ok_or_else(|| in_field(&field.name, "the schema lacks it"))?;
                adopt_at(table, field.id, declared, other.id)
                    .map_err(|reason| in_field(&field.name, &reason))?;
                field.aliases.clone_from(&other.aliases);
                if let Some(default) = &other.default {
                    let mut converter =
                        Converter::between(Arc::clone(declared), other.id, table, field.id);
                    let mut datum = Vec::new();
                    field.default = converter.convert(default, &mut datum).ok().map(|()| datum);
                }
            }
            table.types[id] = Type::Record { name, fields };
        }
        _ => {}
    }
    Ok(())
}
