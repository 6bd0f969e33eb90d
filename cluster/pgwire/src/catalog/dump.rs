//! Adapts the catalog to `pg_dump`, which would also dump the system tables and read streams forever.

use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::session::Session;
use rainstorm_sql_service::sql_state;

use super::super::settings::Settings;
use super::dump_sql::{expression, view_query};
use super::objects::{Class, DATABASE, Object, Objects};

/// A table that it queries once, to which the warnings are attached. It shows them with `--verbose`.
pub(super) const QUERIED_ONCE: &str = "pg_default_acl";

pub(super) fn is_dump(session: &Session, settings: &Settings) -> bool {
    settings.get(session, "application_name") == "pg_dump"
}

/// Refuses an unbounded COPY of the program, which would wait for its end.
pub(in super::super) fn check_unbounded_copy(session: &Session, settings: &Settings) -> Result<()> {
    if !is_dump(session, settings) {
        return Ok(());
    }
    let error =
        StatementError::new(sql_state::FEATURE_NOT_SUPPORTED, "the table's rows have no end");
    Err(error.with_hint("leave them out with --exclude-table-data or --exclude-table"))
}

/// Removes what must not be dumped. Returns warnings about what the dump then lacks.
pub(super) fn adapt(
    objects: &mut Objects,
    all: &mut Vec<Object>,
    has_snapshot: bool,
) -> Vec<String> {
    objects.schemas.retain(|schema| schema.name != DATABASE);
    all.retain(|object| !object.is_system());
    let lacking = |what: &str, has_it: &dyn Fn(&Object) -> bool| {
        let names: Vec<_> = all.iter().filter(|it| has_it(it)).map(Object::full_name).collect();
        (!names.is_empty()).then(|| format!("the dump lacks {what} {}", names.join(", ")))
    };
    let warnings = [
        lacking("the identity of columns, but not their values, in", &|it| it.columns.iter().any(|it| it.is_identity)),
        lacking("the indexes of", &|it| it.has_indexes),
        (!has_snapshot).then(|| {
            "the tables are dumped at different times, because only the dialect postgres has transactions".to_owned()
        }),
    ];
    for object in all {
        let names: Vec<_> = object.columns.iter().map(|it| it.name.as_str()).collect();
        // The program removes the last character of a query.
        object.definition = object.definition.take().map(|query| view_query(&query, &names) + ";");
        let defaults = object.columns.iter_mut().filter_map(|it| it.default.as_mut());
        for sql in defaults.chain(object.checks.iter_mut().map(|it| &mut it.1)) {
            *sql = expression(sql);
        }
        if object.class != Class::Table {
            object.key.clear();
        }
    }
    warnings.into_iter().flatten().collect()
}
