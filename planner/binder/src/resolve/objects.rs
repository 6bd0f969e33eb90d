//! Binds a new view to the types and sequences that it names, by writing their schemas into its query.
//!
//! Otherwise the search path and the temporary objects of each reader would decide what those names mean.

use std::borrow::Cow;

use rainstorm_catalog::syntax::objects::{ObjectUse, each_object};
use rainstorm_catalog::{Relation, full_name};
use rainstorm_core::sql_type::SqlType;
use rainstorm_parser::error::{SqlErrors, unsupported};
use rainstorm_parser::parse::names::with_object_names;
use rainstorm_parser::syntax::{ParsedStatement, Statement};

use super::types::named_type;
use crate::context::{SearchPath, Session, created_view};

/// Does that for a statement that defines a view in PostgreSQL's dialect.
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
    let Some(view) = view.filter(|view| view.is_postgres(&session.settings)) else { return Ok(()) };
    let mut errors = Vec::new();
    let mut has_changed = false;
    let is_stored = !view.mode.temporary;
    each_object(&mut *view.query, &mut |used| {
        if is_stored && is_temporary_sequence(session, used) {
            let name = used.parts.join(".");
            let message = format!("a stored view cannot use the temporary sequence '{name}'");
            errors.push(unsupported(used.span, message));
        }
        qualified(session, used).inspect(|_| has_changed = true)
    });
    if has_changed {
        view.query_sql = with_object_names(&view.query_sql, &mut |used| qualified(session, used))?;
    }
    SqlErrors::check(errors)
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
fn qualified(session: &Session, used: &ObjectUse) -> Option<[String; 2]> {
    let [name] = &used.parts[..] else { return None };
    if !used.is_sequence {
        (named_type(name) == SqlType::Other).then_some(())?;
        let found = session.named_relation(&used.parts)?.as_enum()?;
        return Some(<[&str; 2]>::from(session.catalog.split(&found.name)).map(str::to_owned));
    }
    (!is_temporary_sequence(session, used)).then_some(())?;
    let has_it = |schema: &&&str| {
        let full = full_name(schema, name);
        session.relation(&full).is_some() || session.identity_with_sequence(&full).is_some()
    };
    let path = SearchPath::of(session, session.client.user_schema());
    let schema = path.schemas().iter().find(has_it).or(path.schemas().first())?;
    Some([(*schema).to_owned(), name.clone()])
}
