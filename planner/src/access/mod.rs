//! Decides what users who are not admins may do.
//!
//! A statement is checked before it is planned, because planning may read files. Only what the user
//! has written is checked: a table or view of an admin lends its access to everyone who may query it.
//!
//! - `statements`, `catalog`: what each statement needs, and its parts that are checked
//! - `changes`: compares the catalog before and after a definition, and records owners
//! - `queries`: the paths and hints in a query
//! - `options`: the options of tables and hints, and settings
//!
//! The caller knows the owners of jobs, and checks them.

mod catalog;
mod changes;
mod options;
mod queries;
mod statements;

use std::collections::BTreeMap;

use rainstorm_binder::context::Session;
use rainstorm_binder::privileges::{Checked, Holder, Needs, denied};
use rainstorm_functions::Registry;
use rainstorm_parser::error::SqlError;
use rainstorm_parser::users::User;
use sqlparser::tokenizer::Span;

pub(crate) use self::changes::record_owners;
pub(crate) use self::statements::reads_no_rows;

/// The words that name the session's user.
pub(crate) const CURRENT_USER: [&str; 3] = ["current_user", "session_user", "current_role"];

/// The rights of a user who is not an admin, in a session.
#[derive(Clone, Copy)]
pub(crate) struct Rights<'a> {
    pub(crate) user: &'a User,
    pub(crate) holder: &'a Holder,
    pub(crate) needs: &'a Needs,
    pub(crate) session: &'a Session,
    pub(crate) functions: &'a Registry,
    /// The variables of the script, which name the user who has logged in.
    pub(crate) variables: &'a BTreeMap<String, String>,
}

fn only_admins(span: Span, action: &str) -> SqlError {
    denied(span, &format!("only admins may {action}"))
}
