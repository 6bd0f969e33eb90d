//! Reads the statements from which the catalog is derived, with the rights of the session.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, StructArray};
use arrow::util::display::array_value_to_string;
use rainstorm_planner::prepared::{StatementText, Value};
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::rows::Output;
use rainstorm_sql_service::service::session::{SEARCH_PATH, Session};
use rainstorm_sql_service::sql_state;
use sqlparser::tokenizer::Token;

use super::super::settings::Settings;
use super::context::Snapshot;
use super::objects::{OWNER, Objects, PUBLIC};
use super::privileges::Privileges;
use super::roles::{self, Role, Roles};
use super::{dump, functions, rows};

/// Reads the parts of the catalog that a query names. Drivers ask for the version and for types when they
/// connect, which needs none. Also returns the warnings for the client.
pub(super) async fn read(
    sql: &StatementText,
    values: &[Value],
    session: &mut Session,
    settings: &Settings,
) -> Result<(Snapshot, Vec<String>)> {
    let words = sql.tokens().filter_map(|it| {
        if let Token::Word(it) = it { Some(it.value.to_lowercase()) } else { None }
    });
    let words: BTreeSet<_> = words.collect();
    let names = |any: &[&str]| any.iter().any(|word| words.contains(*word));
    let (user, is_dump) = (settings.user.clone(), dump::is_dump(session, settings));
    let asks_privileges = words.iter().any(|word| word.ends_with("_privilege"));
    let needs_roles =
        asks_privileges || names(&["pg_roles", "pg_auth_members", "pg_get_userbyid", "acldefault"]);
    let needs_objects = needs_roles
        || words.iter().any(|it| rows::reads_objects(it) || functions::reads_objects(it));
    let (mut objects, mut privileges, mut warnings) =
        (Objects::default(), Privileges::default(), Vec::new());
    if needs_objects
        || names(&["pg_namespace", "schemata", "regnamespace", "current_schema", "current_schemas"])
    {
        let path = settings.get(session, SEARCH_PATH);
        objects.read_schemas(session, &path, &user).await?;
    }
    if needs_objects {
        let mut all = Objects::read_relations(session).await?;
        if is_dump {
            warnings = dump::adapt(&mut objects, &mut all, session.is_postgres());
            warnings.retain(|_| names(&[dump::QUERIED_ONCE]));
        }
        objects.add(all);
    }
    let roles =
        if needs_roles { roles::read(session, &user, &objects).await? } else { Roles::new() };
    if names(&["relacl", "nspacl"])
        || sql.tokens().any(|token| *token == Token::Mul) && names(&["pg_class", "pg_namespace"])
    {
        privileges.read_grants(session).await?;
    }
    if asks_privileges {
        privileges.read_user(session, &user, false).await?;
        let is_admin = roles.get(&user).is_some_and(|it| it.is_admin);
        let is_shown = |name: &String| {
            let is_own = |role: &Role| role.members.contains(&user);
            let is_role = roles
                .get(name)
                .is_some_and(|it| is_admin && (it.can_log_in || name != OWNER.1) || is_own(it));
            *name != user && (is_role || is_admin && name == PUBLIC)
        };
        for other in strings(sql, values).into_iter().filter(is_shown) {
            privileges.read_user(session, &other, true).await?;
        }
    }
    let mut sessions = Vec::new();
    if names(&["pg_terminate_backend"]) {
        let id = |rows: &_, row| string(rows, "session_id", row)?.parse().ok();
        sessions = rows_of(session, "SELECT session_id FROM rainstorm.sessions", id).await?;
    }
    let (backend, settings) = (settings.backend, settings.all(session));
    Ok((Snapshot { objects, roles, privileges, backend, sessions, user, settings }, warnings))
}

/// Returns the strings in a query and in its parameters, in lower case.
fn strings(sql: &StatementText, values: &[Value]) -> BTreeSet<String> {
    let literals = sql
        .tokens()
        .filter_map(|it| if let Token::SingleQuotedString(text) = it { Some(text) } else { None });
    let given = values
        .iter()
        .filter_map(|it| if let Value::Scalar(_, text) = it { text.as_ref() } else { None });
    literals.chain(given).map(|text| text.to_lowercase()).collect()
}

/// Runs a statement and converts each row. `convert` gets an array of rows and a position.
pub(super) async fn rows_of<T>(
    session: &mut Session,
    sql: &str,
    convert: fn(&ArrayRef, usize) -> Option<T>,
) -> Result<Vec<T>> {
    let malformed =
        || StatementError::new(sql_state::INTERNAL_ERROR, format!("{sql} has a malformed row"));
    let statement = StatementText::split(sql)?.pop().ok_or_else(malformed)?;
    let (mut execution, mut all) = (session.execute(&statement, &[]).await?, Vec::new());
    while let Some(output) = execution.next().await? {
        let Output::Rows(rows) = output else { continue };
        let rows: ArrayRef = Arc::new(StructArray::from(rows));
        for row in 0..rows.len() {
            all.push(convert(&rows, row).ok_or_else(malformed)?);
        }
    }
    Ok(all)
}

fn field<'a>(rows: &'a ArrayRef, name: &str) -> Option<&'a ArrayRef> {
    rows.as_struct_opt()?.column_by_name(name)
}

pub(super) fn flag(rows: &ArrayRef, name: &str, row: usize) -> Option<bool> {
    Some(field(rows, name)?.as_boolean_opt()?.value(row))
}

pub(super) fn string(rows: &ArrayRef, name: &str, row: usize) -> Option<String> {
    array_value_to_string(field(rows, name).filter(|values| values.is_valid(row))?, row).ok()
}

pub(super) fn list(rows: &ArrayRef, name: &str, row: usize) -> Option<ArrayRef> {
    Some(field(rows, name)?.as_list_opt::<i32>()?.value(row))
}
