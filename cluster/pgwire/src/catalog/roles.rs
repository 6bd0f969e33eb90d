//! The roles that a session sees: the users, and the role that is shown as the owner of objects.

use std::collections::BTreeMap;

use rainstorm_planner::user::Role;
use rainstorm_sql_service::service::error::Result;
use rainstorm_sql_service::service::session::Session;

use super::snapshot::{rows_of, string};

/// The users by their names, each with whether it is an admin.
pub(super) type Users = BTreeMap<String, bool>;

/// Returns all users if the session's `user` is an admin, and otherwise only that user.
pub(super) async fn users(session: &mut Session, user: &str) -> Result<Users> {
    // A refused SHOW USERS would be logged, although the user did not ask for it.
    if !session.is_admin().await? {
        return Ok([(user.into(), false)].into());
    }
    let account = |rows: &_, row| {
        let role = Role::named(&string(rows, "role", row)?)?;
        Some((string(rows, "name", row)?, role == Role::Admin))
    };
    Ok(match rows_of(session, "SHOW USERS", account).await {
        // Until there are users, a client is an admin under any name.
        Ok(all) if all.is_empty() => [(user.into(), true)].into(),
        all => all?.into_iter().collect(),
    })
}
