//! Adapts the catalog to `pg_dump`, which would also dump the system tables and read streams forever.

use super::dump_sql::{expression, view_query};
use super::objects::{Class, DATABASE, Object, Objects};

/// The `application_name` of the program.
pub(super) const APPLICATION: &str = "pg_dump";
/// A table that it queries once, to which the warnings are attached.
pub(super) const QUERIED_ONCE: &str = "pg_default_acl";

/// Removes what must not be dumped. Returns warnings about what the dump then lacks.
pub(super) fn adapt(
    objects: &mut Objects,
    all: &mut Vec<Object>,
    has_snapshot: bool,
) -> Vec<String> {
    objects.schemas.retain(|schema| schema.name != DATABASE);
    all.retain(|object| !object.is_system());
    let is_external = |it: &Object| {
        it.connector.as_deref().is_some_and(|it| !["filesystem", "values"].contains(&it))
    };
    let lacking = |what: &str, has_it: &dyn Fn(&Object) -> bool| {
        let names: Vec<_> = all.iter().filter(|it| has_it(it)).map(Object::full_name).collect();
        (!names.is_empty()).then(|| format!("the dump lacks {what} {}", names.join(", ")))
    };
    let warnings = [
        lacking("these tables, which have connectors:", &is_external),
        lacking("the identity of columns, but not their values, in", &|it| it.columns.iter().any(|it| it.is_identity)),
        lacking("the indexes of", &|it| it.has_indexes),
        lacking("defaults or checks that cannot be written for PostgreSQL, in", &|it| {
            let defaults = it.columns.iter().filter_map(|it| it.default.as_ref());
            defaults.chain(it.checks.iter().map(|it| &it.1)).any(|sql| expression(sql).is_none())
        }),
        (!has_snapshot).then(|| {
            "the tables are dumped at different times, because only the dialect postgres has transactions".to_owned()
        }),
    ];
    all.retain(|object| !is_external(object));
    for object in all {
        let names: Vec<_> = object.columns.iter().map(|it| it.name.as_str()).collect();
        // The program removes the last character of a query.
        object.definition = object.definition.take().map(|query| view_query(&query, &names) + ";");
        for column in &mut object.columns {
            column.default = column.default.as_deref().and_then(expression);
        }
        let checks = object.checks.drain(..);
        object.checks = checks.filter_map(|(name, sql)| Some((name, expression(&sql)?))).collect();
        if object.class != Class::Table {
            object.key.clear();
        }
    }
    warnings.into_iter().flatten().collect()
}
