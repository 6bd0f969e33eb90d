//! Decides what readers and writers may do.
//!
//! A statement is checked before it is planned, because planning may read files. Only what the user
//! has written is checked: a table or view of an admin lends its access to everyone who queries it.
//!
//! - `statements`: the role that each statement needs, and its parts that are checked
//! - `changes`: compares the catalog before and after a definition, and records owners
//! - `queries`: the tables that a query names
//! - `options`: the options of tables and hints, and settings
//!
//! The caller knows the owners of jobs, and checks them.

mod changes;
mod options;
mod queries;
mod statements;

use rainstorm_functions::Registry;
use sqlparser::tokenizer::Span;

pub(crate) use self::changes::record_owners;
use crate::error::{SqlError, SqlErrorCode};
use crate::session::Session;
use crate::user::{Role, User};

type Checked = Result<(), SqlError>;

/// The rights of a user who is not an admin, in a session.
#[derive(Clone, Copy)]
pub(crate) struct Rights<'a> {
    user: &'a User,
    session: &'a Session,
    functions: &'a Registry,
}

impl<'a> Rights<'a> {
    /// Returns `None` if nothing is restricted.
    pub(crate) fn of(
        user: Option<&'a User>,
        session: &'a Session,
        functions: &'a Registry,
    ) -> Option<Self> {
        user.filter(|user| user.role != Role::Admin).map(|user| Self { user, session, functions })
    }
}

fn denied(span: Span, reason: &str) -> SqlError {
    SqlError::at(SqlErrorCode::PermissionDenied, span, format!("permission denied: {reason}"))
}

fn only_admins(span: Span, action: &str) -> SqlError {
    denied(span, &format!("only admins may {action}"))
}
