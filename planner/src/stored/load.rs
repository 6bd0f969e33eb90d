//! Loads one stored definition.
//!
//! The objects that a definition refers to may have changed since it was stored. Such a definition
//! is kept as text, because it must neither prevent a start nor be lost.

use rainstorm_binder::context::Session;
use rainstorm_binder::hidden_options::QUERY;
use rainstorm_catalog::{Namespace, ObjectKind, Unreadable};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::Registry;
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::syntax::Statement;

use super::invalid;
use crate::define::Definer;

/// Adds the object of a CREATE statement to the session's catalog, and returns its name.
pub(super) fn define<'a>(
    functions: &Registry,
    session: &mut Session,
    statement: &'a Statement,
) -> Result<(Namespace, &'a str), SqlErrors> {
    let definer = Definer { functions, base_directory: "/", checked: false };
    create(&definer, session, statement).or_else(|errors| {
        // A job of an earlier release may need a definition that only its semantics accept.
        session.settings.fix_semantics_version(SemanticsVersion::V1);
        let created = create(&definer, session, statement);
        session.settings.fix_semantics_version(SemanticsVersion::CURRENT);
        created.map_err(|_| errors)
    })
}

fn create<'a>(
    definer: &Definer<'_>,
    session: &mut Session,
    statement: &'a Statement,
) -> Result<(Namespace, &'a str), SqlErrors> {
    let (created, namespace, name) = match statement {
        Statement::CreateTable(it) => {
            (definer.create_table(session, it), Namespace::Relation, &it.name)
        }
        Statement::CreateView(it) => {
            (definer.create_view(session, it), Namespace::Relation, &it.name)
        }
        Statement::CreateFunction(it) => {
            (definer.create_function(session, it), Namespace::Function, &it.name)
        }
        _ => return Err(invalid("it is not the stored form of a table, view or function".into())),
    };
    created.map(|_| (namespace, name.value.as_str()))
}

/// Keeps a definition that could not be loaded.
pub(super) fn unreadable(
    kind: ObjectKind,
    name: String,
    sql: String,
    errors: &SqlErrors,
) -> Unreadable {
    let is_materialized_view = sql.contains(&format!("'{QUERY}'"));
    Unreadable { kind, name, sql, reason: reason(errors), details: None, is_materialized_view }
}

/// Returns why a definition could not be loaded.
pub(super) fn reason(errors: &SqlErrors) -> String {
    errors.0.iter().map(|error| error.message.as_str()).collect::<Vec<_>>().join("; ")
}
