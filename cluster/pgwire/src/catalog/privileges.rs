//! Shows grants as PostgreSQL's access control lists, and answers whether a user has a privilege.

use std::collections::BTreeMap;

use rainstorm_planner::error::SqlErrorCode;
use rainstorm_sql_service::service::error::Result;
use rainstorm_sql_service::service::session::Session;

use super::datum::Datum;
use super::error::{bad_data, invalid, unsupported};
use super::functions::Call;
use super::objects::quote;
use super::snapshot::{rows_of, string};

const TABLE: &str = "table";
const SCHEMA: &str = "schema";
/// The privileges with their letters, in PostgreSQL's order.
const LETTERS: [(&str, char); 7] = [
    ("INSERT", 'a'),
    ("SELECT", 'r'),
    ("UPDATE", 'w'),
    ("DELETE", 'd'),
    ("TRUNCATE", 'D'),
    ("USAGE", 'U'),
    ("CREATE", 'C'),
];

/// The privileges of each grantee, by the kind and the name of their object.
type Held = BTreeMap<(String, String), BTreeMap<String, Vec<String>>>;

/// The parts of the privileges that a query needs.
#[derive(Default)]
pub(super) struct Privileges {
    granted: Held,
    /// All that the `known` users may do.
    effective: Held,
    known: Vec<String>,
}

impl Privileges {
    pub(super) async fn read_grants(&mut self, session: &mut Session) -> Result<()> {
        let grant = |rows: &_, row| {
            Some(
                ["kind", "name", "grantee", "privilege"]
                    .map(|it| string(rows, it, row).unwrap_or_default()),
            )
        };
        for [kind, name, grantee, privilege] in rows_of(session, "SHOW GRANTS", grant).await? {
            self.granted
                .entry((kind, name))
                .or_default()
                .entry(grantee)
                .or_default()
                .push(privilege);
        }
        Ok(())
    }

    /// Reads what a user or a role may do. Without `is_other`, it is the session's user.
    pub(super) async fn read_user(
        &mut self,
        session: &mut Session,
        user: &str,
        is_other: bool,
    ) -> Result<()> {
        let sql = format!(
            "SHOW PRIVILEGES{}",
            if is_other { format!(" FOR {}", quote(user)) } else { String::new() }
        );
        let held = |rows: &_, row| {
            Some(["kind", "name", "privileges"].map(|it| string(rows, it, row).unwrap_or_default()))
        };
        for [kind, name, privileges] in rows_of(session, &sql, held).await? {
            let privileges = privileges.split(", ").map(str::to_owned).collect();
            self.effective.entry((kind, name)).or_default().insert(user.to_owned(), privileges);
        }
        self.known.push(user.to_owned());
        Ok(())
    }

    /// Returns the list of a table or a schema, which is NULL if nothing has been granted.
    pub(super) fn list(&self, is_schema: bool, name: &str, owner: &str) -> Datum {
        let (kind, letter) = if is_schema { (SCHEMA, "n") } else { (TABLE, "r") };
        let Some(grants) = self.granted.get(&(kind.to_owned(), name.to_owned())) else {
            return Datum::Null;
        };
        let item = |(grantee, privileges): (&String, &Vec<String>)| {
            let letters = LETTERS.iter().filter(|(name, _)| privileges.iter().any(|it| it == name));
            let letters: String = letters.map(|(_, letter)| letter).collect();
            let grantee = if grantee == "public" { String::new() } else { quote(grantee) };
            format!("{grantee}={letters}/{}", quote(owner))
        };
        of_owner(letter, owner)
            .into_iter()
            .chain(grants.iter().filter(|it| it.0 != owner).map(item))
            .collect()
    }

    /// Returns whether a user has any of the privileges in a list such as `SELECT, INSERT`.
    fn has(&self, call: &Call<'_>, kind: &str, name: &str, is_system: bool) -> Result<Datum> {
        let user = call.text(0).to_lowercase();
        if !self.known.contains(&user) {
            return Err(unsupported(format!(
                "the privileges of \"{user}\", which is no role that the query names and you may see,"
            )));
        }
        let held =
            self.effective.get(&(kind.to_owned(), name.to_owned())).and_then(|it| it.get(&user));
        let mut has_any = false;
        for wanted in call.text(2).split(',').map(|it| it.trim().to_uppercase()) {
            let plain = wanted.trim_end_matches(" WITH GRANT OPTION");
            if LETTERS.iter().all(|it| it.0 != plain) && !["REFERENCES", "TRIGGER"].contains(&plain)
            {
                return Err(bad_data(format!("unrecognized privilege type: \"{wanted}\"")));
            }
            has_any |= held.is_some_and(|it| it.contains(&wanted))
                || is_system && ["SELECT", "USAGE"].contains(&&*wanted);
        }
        Ok(has_any.into())
    }
}

/// Returns the item with which the list of an object begins, given the letter for its kind.
pub(super) fn of_owner(kind: &str, owner: &str) -> Option<String> {
    let letters = match kind {
        "r" => "arwdDxt",
        "n" => "UC",
        _ => return None,
    };
    Some(format!("{0}={letters}/{0}", quote(owner)))
}

/// Answers for an object that the session does not see: only an admin learns that it does not exist.
fn of_unknown(call: &Call<'_>, code: SqlErrorCode, kind: &str) -> Result<Datum> {
    if call.context.roles.get(&call.context.user).is_some_and(|user| user.is_admin) {
        return Err(invalid(code, format!("{kind} \"{}\" does not exist", call.text(1))));
    }
    Ok(false.into())
}

/// `has_table_privilege(user, table, privileges)`.
pub(super) fn on_table(call: &Call<'_>) -> Result<Datum> {
    let (context, named) = (call.context, call.text(1));
    let oid = named.parse().ok().or_else(|| context.objects.oid_of(named));
    match oid.and_then(|oid| context.objects.get(oid).or_else(|| context.objects.of_index(oid))) {
        Some(table) => {
            context.privileges.has(call, TABLE, &table.planner_name(), table.is_system())
        }
        None => of_unknown(call, SqlErrorCode::UnknownTable, "relation"),
    }
}

/// `has_schema_privilege(user, schema, privileges)`.
pub(super) fn on_schema(call: &Call<'_>) -> Result<Datum> {
    let (context, named) = (call.context, call.text(1));
    match context.objects.schemas.iter().find(|it| it.name == named || named.parse() == Ok(it.oid))
    {
        Some(schema) => context.privileges.has(call, SCHEMA, &schema.name, schema.is_system()),
        None => of_unknown(call, SqlErrorCode::UnknownSchema, "schema"),
    }
}
