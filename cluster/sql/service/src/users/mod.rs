//! The users of a cluster.
//!
//! - `statements`: runs CREATE USER, ALTER USER, DROP USER and SHOW USERS
//! - [`tokens`]: runs CREATE TOKEN, DROP TOKEN and SHOW TOKENS
//! - `store`: the object in SDFS, and the leader's copy of it
//! - [`scram`]: verifiers of passwords, and the server's side of a login
//! - [`throttle`]: limits failed logins
//! - [`log`]: logs logins and refusals
//!
//! The master that admits a client names the user in each request. The leader looks up the role for
//! each statement, and the planner enforces it.

pub mod log;
pub mod scram;
mod statements;
mod store;
pub mod throttle;
pub(crate) mod tokens;

use rainstorm_jobs::record::JobRecord;
use rainstorm_planner::users::{RESTRICTED, USER, User, name_of};
use rainstorm_proto::client::Failed;

pub(crate) use self::statements::rows_of;
pub(crate) use self::store::Users;
use crate::events::Stop;
use crate::sql_state;

/// The name under which the log shows a client that has no user.
const NO_USER: &str = "(key or owner)";

/// A user who has logged in.
#[derive(Clone)]
pub struct Identity {
    /// The [name and id](User::identity).
    pub id: String,
    /// Whether the login was with a restricted token.
    pub is_restricted: bool,
}

impl Identity {
    pub fn name(&self) -> &str {
        name_of(&self.id)
    }

    /// Returns the variables that make a script run with the rights of this login.
    pub fn variables(&self) -> impl Iterator<Item = (String, String)> {
        let restriction = self.is_restricted.then(|| (RESTRICTED.to_owned(), String::new()));
        [(USER.to_owned(), self.id.clone())].into_iter().chain(restriction)
    }
}

pub(crate) fn denied(reason: &str) -> Stop {
    let message = format!("permission denied: {reason}");
    let sql_state = sql_state::PERMISSION_DENIED.to_owned();
    Stop::Failed(Failed { message, sql_state, ..Failed::default() })
}

/// Checks that a user is an admin, or owns the script that has this name and record.
pub(crate) fn check_owner(user: &User, name: &str, record: &JobRecord) -> Result<(), Stop> {
    if user.as_owner().is_none_or(|owner| record.owner() == Some(owner)) {
        return Ok(());
    }
    Err(denied(&format!("user '{}' does not own job {name}", user.name())))
}

/// Returns the name under which the log shows the user of a statement.
pub(crate) fn logged_name(user: Option<&User>) -> &str {
    user.map_or(NO_USER, User::name)
}
