//! Loads one stored definition.
//!
//! The objects that a definition refers to may have changed since it was stored. Such a definition
//! is kept as text, because it must neither prevent a start nor be lost.

use rainstorm_binder::context::Session;
use rainstorm_binder::hidden_options::{QUERY, record_in};
use rainstorm_catalog::{Namespace, ObjectKind, ObjectRecord, Relation, Unreadable};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::Registry;
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::syntax::{CreateTable, Statement};

use super::invalid;
use crate::define::{Definer, layer};

/// Adds the object of a CREATE statement to the session's catalog, and returns its name.
pub(super) fn define<'a>(
    functions: &Registry,
    session: &mut Session,
    statement: &'a Statement,
) -> Result<(Namespace, &'a str), SqlErrors> {
    if let Statement::CreateTable(create) = statement {
        let options = create.options.iter().map(|option| (&option.key, &option.value));
        if let Some(record) = record_in(options).map_err(invalid)? {
            return Ok(define_object(session, create, record));
        }
    }
    let definer = Definer { functions, base_directory: "/", checked: false };
    create(&definer, session, statement).or_else(|errors| {
        // A job of an earlier release may need a definition that only its semantics accept.
        session.settings.fix_semantics_version(SemanticsVersion::V1);
        let created = create(&definer, session, statement);
        session.settings.fix_semantics_version(SemanticsVersion::CURRENT);
        created.map_err(|_| errors)
    })
}

/// Adds a source, a sequence or a type, given the table that was stored for it.
pub(super) fn define_object<'a>(
    session: &mut Session,
    create: &'a CreateTable,
    record: ObjectRecord,
) -> (Namespace, &'a str) {
    let CreateTable { name, mode, comment, .. } = create;
    let object = record.into_relation(name.value.clone(), mode.temporary, comment.clone());
    layer(session, mode.temporary).put_relation(object);
    (Namespace::Relation, &name.value)
}

/// Returns the temporary sequence whose stored form a statement is.
pub(crate) fn temporary_sequence(statement: &Statement) -> Option<Relation> {
    let Statement::CreateTable(create) = statement else { return None };
    let options = create.options.iter().map(|option| (&option.key, &option.value));
    let record = create.mode.temporary.then(|| record_in(options).ok())???;
    matches!(record, ObjectRecord::Sequence(_))
        .then(|| record.into_relation(create.name.value.clone(), true, create.comment.clone()))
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
