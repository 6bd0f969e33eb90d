//! The functions that return the sizes of relations.

use super::{Body, Call, Result, describe};
use crate::pg_catalog::objects::{Class, Index, Object};
use crate::pg_catalog::value::Value;

#[rustfmt::skip]
pub(super) const BODIES: &[(&str, Body)] = &[
    ("pg_relation_size", |call| of_argument(call, true, false)),
    ("pg_table_size", |call| of_argument(call, true, false)),
    ("pg_indexes_size", |call| of_argument(call, false, true)),
    ("pg_total_relation_size", |call| of_argument(call, true, true)),
    ("pg_database_size", of_database),
    ("pg_size_pretty", |call| Ok(call.get(0).real().map(|bytes| pretty(bytes as i64)).into())),
];

/// Returns the size of the relation that the first argument names: of itself, of its indexes, or of both.
fn of_argument(call: &Call<'_>, has_itself: bool, has_indexes: bool) -> Result {
    let oid = describe::relation(call, 0)?;
    let Some(object) = call.objects().owner_of(oid) else { return Ok(Value::Null) };
    let index = object.indexes.iter().find(|index| index.oid == oid);
    let mut sizes = vec![Some(0)];
    if has_itself && (object.oid == oid || index.is_some()) {
        sizes.push(stored_bytes(call, object, index)?);
    }
    for index in object.indexes.iter().filter(|_| has_indexes && object.oid == oid) {
        sizes.push(stored_bytes(call, object, Some(index))?.or(Some(0)));
    }
    Ok(sizes.into_iter().sum::<Option<i64>>().into())
}

fn of_database(call: &Call<'_>) -> Result {
    let mut bytes = 0;
    for object in call.objects().of_users() {
        for index in object.indexes.iter().map(Some).chain([None]) {
            bytes += stored_bytes(call, object, index)?.unwrap_or(0);
        }
    }
    Ok(bytes.into())
}

/// Returns `None` for a table whose rows are in another system.
fn stored_bytes(call: &Call<'_>, object: &Object, index: Option<&Index>) -> Result<Option<i64>> {
    if object.is_system() || !matches!(object.class, Class::Table | Class::MaterializedView) {
        return Ok(Some(0));
    }
    let relation = object.table().and_then(|table| table.managed());
    let Some(relation) = relation.filter(|relation| !relation.is_log) else { return Ok(None) };
    let columns = index.map(|index| {
        let names = index.definition.columns.iter();
        names.filter_map(|name| relation.schema.index_of(name).ok()).collect::<Vec<_>>()
    });
    Ok(call.host()?.stored_bytes(&relation, columns.as_deref())?.map(u64::cast_signed))
}

/// Prints a size in the largest unit of which it has at least ten, rounded half away from zero.
fn pretty(bytes: i64) -> String {
    const UNITS: [&str; 5] = ["kB", "MB", "GB", "TB", "PB"];
    if bytes.unsigned_abs() < 10 << 10 {
        return format!("{bytes} bytes");
    }
    let mut halves = bytes / 512;
    let mut unit = 0;
    while halves.abs() >= 20 * 1024 - 1 && unit + 1 < UNITS.len() {
        halves /= 1024;
        unit += 1;
    }
    format!("{} {}", i64::midpoint(halves, halves.signum()), UNITS[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_printed_as_in_postgresql() {
        let sizes = [10_239, 10_240, 10_485_247, 10_485_248, -1_000_000, i64::MAX];
        let printed = ["10239 bytes", "10 kB", "10239 kB", "10 MB", "-977 kB", "8192 PB"];
        assert_eq!(sizes.map(pretty), printed);
    }
}
