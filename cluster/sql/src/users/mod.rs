//! The users of a cluster.
//!
//! - `statements`: runs CREATE USER, ALTER USER, DROP USER and SHOW USERS
//! - `store`: the object in SDFS, and the leader's copy of it
//! - [`scram`]: verifiers of passwords, and the server's side of a login
//! - [`throttle`]: limits failed logins
//!
//! The master that admits a client names the user in each request. The leader looks up the role for
//! each statement, and the planner enforces it.

pub(crate) mod scram;
mod statements;
mod store;
pub(crate) mod throttle;

use rainstorm_planner::user::User;

pub(crate) use self::statements::rows_of;
pub(crate) use self::store::Users;

/// Returns the name under which the log shows the user of a statement.
pub(crate) fn logged_name(user: Option<&User>) -> &str {
    user.map_or("(key or owner)", User::name)
}
