//! Decides who has which privileges on the objects of a catalog.
//!
//! - `accounts`, `holder`: the users, and the privileges that each has
//! - `reading`: the tables that a query reads, which are checked while it is planned
//! - `needs`: the privileges that are checked again later
//! - `audience`: what messages may tell a user

mod accounts;
mod audience;
mod holder;
mod needs;
mod reading;

use rainstorm_parser::error::{SqlError, SqlErrorCode};
use sqlparser::tokenizer::Span;

pub use self::accounts::Accounts;
pub use self::audience::Audience;
pub use self::holder::{Holder, roles_of};
pub use self::needs::Needs;
pub(crate) use self::reading::{
    as_owner_of, check_call, check_error_values, check_read, check_type, is_for_user,
    note_hidden_read,
};
pub use self::reading::{as_user, check_external, hidden_reads, is_visible, unrestricted};

pub type Checked = Result<(), SqlError>;

pub fn denied(span: Span, reason: &str) -> SqlError {
    SqlError::at(SqlErrorCode::PermissionDenied, span, format!("permission denied: {reason}"))
}
