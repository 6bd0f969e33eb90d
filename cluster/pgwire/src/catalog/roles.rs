//! The roles that a session sees: the users, the groups, and the role that stands for the admins.

use std::collections::BTreeMap;

use rainstorm_planner::users::Role as UserRole;
use rainstorm_sql_service::service::error::Result;
use rainstorm_sql_service::service::session::Session;

use super::objects::{OWNER, Objects, hashed_oid};
use super::snapshot::{rows_of, string};

/// A row of `pg_roles`.
#[derive(Default)]
pub(super) struct Role {
    pub(super) can_log_in: bool,
    pub(super) is_admin: bool,
    pub(super) members: Vec<String>,
}

/// The roles by their names.
pub(super) type Roles = BTreeMap<String, Role>;

pub(super) fn role_oid(name: &str) -> i64 {
    if name == OWNER.1 { OWNER.0 } else { hashed_oid(name) }
}

/// Returns all roles if the session's `user` is an admin. Another user sees itself, its groups and the
/// owners of the objects that it sees.
pub(super) async fn read(session: &mut Session, user: &str, objects: &Objects) -> Result<Roles> {
    let login = |is_admin| Role { can_log_in: true, is_admin, members: Vec::new() };
    let account = |rows: &_, row| {
        Some((string(rows, "name", row)?, UserRole::named(&string(rows, "role", row)?)?))
    };
    // A refused SHOW USERS would be logged, although the user did not ask for it.
    let is_admin = session.is_admin().await?;
    let users = if is_admin { rows_of(session, "SHOW USERS", account).await? } else { Vec::new() };
    let mut roles: Roles =
        users.into_iter().map(|(name, role)| (name, login(role == UserRole::Admin))).collect();
    if roles.is_empty() {
        // Until there are users, a client is an admin under any name.
        roles.insert(user.to_owned(), login(is_admin));
    }
    let group = |rows: &_, row| {
        let members = string(rows, "members", row).unwrap_or_default();
        let members = members.split(", ").filter(|it| !it.is_empty()).map(str::to_owned).collect();
        Some((string(rows, "name", row)?, Role { members, ..Role::default() }))
    };
    roles.extend(rows_of(session, "SHOW ROLES", group).await?);
    let owners =
        objects.iter().map(|it| &it.owner).chain(objects.schemas.iter().map(|it| &it.owner));
    for owner in owners.map(String::as_str).chain([OWNER.1]) {
        if !roles.contains_key(owner) {
            roles.insert(owner.to_owned(), Role::default());
        }
    }
    Ok(roles)
}
