//! Decides who has which privileges on the objects of a catalog.
//!
//! - `accounts`, `holder`: the users, and the privileges that each has
//! - `reading`: the tables that a query reads, which are checked while it is planned
//! - `needs`: the privileges that are checked again later

mod accounts;
mod holder;
mod needs;
mod reading;

use sqlparser::tokenizer::Span;

pub use self::accounts::Accounts;
pub(crate) use self::holder::{Holder, roles_of};
pub use self::needs::Needs;
pub(crate) use self::reading::{
    as_owner_of, as_user, check_call, check_external, check_read, is_visible, unrestricted,
};
use crate::error::{SqlError, SqlErrorCode};

pub(crate) type Checked = Result<(), SqlError>;

pub(crate) fn denied(span: Span, reason: &str) -> SqlError {
    SqlError::at(SqlErrorCode::PermissionDenied, span, format!("permission denied: {reason}"))
}
