//! Binds a new view to the types and sequences that it names, by writing their schemas into its query.
//!
//! Otherwise the search path and the temporary objects of each reader would decide what those names mean.

use std::borrow::Cow;

use rainstorm_catalog::syntax::objects::{ObjectUse, each_object};
use rainstorm_catalog::{PUBLIC, Relation, ViewDefinition, full_name};
use rainstorm_core::sql_type::SqlType;
use rainstorm_parser::error::{SqlErrors, unsupported};
use rainstorm_parser::parse::names::with_object_names;
use rainstorm_parser::syntax::{ParsedStatement, Statement};
use sqlparser::ast::Query;

use super::types::named_type;
use crate::context::{SearchPath, Session, created_view};

/// Does that for a statement that defines a view.
///
/// # Errors
/// If a stored view names a temporary sequence.
pub fn bind_objects(
    session: &Session,
    parsed: &mut Cow<'_, ParsedStatement>,
) -> Result<(), SqlErrors> {
    if !matches!(parsed.statement, Statement::CreateView(_) | Statement::Materialized(_)) {
        return Ok(());
    }
    let view = created_view(&mut parsed.to_mut().statement);
    let Some(view) = view else { return Ok(()) };
    let is_postgres = view.is_postgres(&session.settings);
    let mut errors = Vec::new();
    let mut has_changed = false;
    let path = SearchPath::of(session, session.client.user_schema());
    let is_stored = !view.mode.temporary;
    each_object(&mut *view.query, is_postgres, &mut |used| {
        if is_stored && is_temporary_sequence(session, used) {
            let name = used.parts.join(".");
            let message = format!("a stored view cannot use the temporary sequence '{name}'");
            errors.push(unsupported(used.span, message));
        }
        qualified(session, &path, used).inspect(|_| has_changed = true)
    });
    if has_changed {
        view.query_sql = with_object_names(&view.query_sql, is_postgres, &mut |used| {
            qualified(session, &path, used)
        })?;
    }
    SqlErrors::check(errors)
}

/// Returns the text of a stored view that is not bound yet, if binding changes it. The search path of its creator is
/// unknown, so it prefers its own schema, and then `public`.
pub fn with_bound_objects(session: &Session, view: &ViewDefinition) -> Option<String> {
    let mut has_names = false;
    each_object(&mut Query::clone(&view.query), view.is_postgres(), &mut |_| {
        has_names = true;
        None
    });
    has_names.then_some(())?;
    let mut schemas = vec![session.catalog.split(&view.name).0, PUBLIC];
    schemas.extend(session.catalog.schema_names());
    let path = SearchPath::with_schemas(session, schemas);
    let text = with_object_names(&view.query_sql, view.is_postgres(), &mut |used| {
        qualified(session, &path, used)
    });
    text.ok().filter(|text| *text != view.query_sql)
}

fn is_temporary_sequence(session: &Session, used: &ObjectUse) -> bool {
    let is_of_identity = || {
        let found = session.identity_with_sequence(&used.parts.join("."));
        used.parts.len() == 1 && found.is_some_and(|(table, _)| table.temporary)
    };
    used.is_sequence
        && (session.named_relation(&used.parts).is_some_and(Relation::is_temporary)
            || is_of_identity())
}

/// Returns the schema and the name of a stored object that is named without its schema. A sequence that does
/// not exist is in the first schema of the search path.
fn qualified(session: &Session, path: &SearchPath<'_>, used: &ObjectUse) -> Option<[String; 2]> {
    let [name] = &used.parts[..] else { return None };
    if !used.is_sequence {
        (named_type(name) == SqlType::Other).then_some(())?;
        let found = session.relation(&path.find(name))?.as_enum()?;
        return Some(<[&str; 2]>::from(session.catalog.split(&found.name)).map(str::to_owned));
    }
    (!is_temporary_sequence(session, used)).then_some(())?;
    let has_it = |schema: &&&str| {
        let full = full_name(schema, name);
        session.relation(&full).is_some() || session.identity_with_sequence(&full).is_some()
    };
    let schema = path.schemas().iter().find(has_it).or(path.schemas().first())?;
    Some([(*schema).to_owned(), name.clone()])
}
