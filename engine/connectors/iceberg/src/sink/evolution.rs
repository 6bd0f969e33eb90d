//! Changes a table's schema so that it holds the columns of a sink.

use crate::columns::sql_type;
use crate::spec::Checked;
use crate::spec::schema::{Field, FieldId, Type, index_of};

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

/// Adds the `written` fields that are missing, and promotes the types that are too narrow.
pub(super) fn evolve(
    stored: &mut Vec<Field>,
    written: &[Field],
    last_id: &mut FieldId,
) -> Checked<()> {
    let mut filled = Vec::new();
    for field in written {
        let index = index_of(stored, &field.name).unwrap_or(stored.len());
        if index == stored.len() {
            stored.push(Field::new(0, &field.name, field.kind.clone(), false));
            assign_ids(&mut stored[index..], last_id);
        } else if filled.contains(&index) {
            return Err(format!("two columns would be written to '{}'", stored[index].name));
        }
        widen(&mut stored[index], &field.kind, last_id)?;
        filled.push(index);
    }
    let mut others = stored.iter().enumerate().filter(|(index, _)| !filled.contains(index));
    match others.find(|(_, field)| field.required && field.write_default.is_none()) {
        Some((_, field)) => Err(format!("the sink lacks the required column '{}'", field.name)),
        None => Ok(()),
    }
}

fn widen(stored: &mut Field, written: &Type, last_id: &mut FieldId) -> Checked<()> {
    let name = &stored.name;
    let within = |reason| format!("in column '{name}', {reason}");
    match (&mut stored.kind, written) {
        (Type::Struct(fields), Type::Struct(written)) => {
            evolve(fields, written, last_id).map_err(within)?;
        }
        (kind @ Type::List(_), Type::List(_)) | (kind @ Type::Map(_), Type::Map(_)) => {
            for (child, written) in kind.children_mut().iter_mut().zip(written.children()) {
                widen(child, &written.kind, last_id).map_err(within)?;
            }
        }
        (Type::Uuid | Type::Time, Type::String) | (Type::Fixed(_), Type::Binary) => {}
        (
            Type::Timestamp { has_zone, has_nanos: true },
            Type::Timestamp { has_zone: other, .. },
        ) if has_zone == other => {}
        (kind, _) if written.promotes_to(kind) => {}
        (kind, _) if kind.promotes_to(written) => *kind = written.clone(),
        (kind, _) => {
            return Err(format!(
                "column '{name}' is {}, but the sink writes {}",
                sql_type(kind),
                sql_type(written)
            ));
        }
    }
    Ok(())
}
