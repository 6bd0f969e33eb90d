//! Statements that a client sends one at a time, with the parameters `$1`, `$2` and so on.
//!
//! A parameter is bound by replacing its token with a typed literal. The result is ordinary SQL, so
//! a job or a view that is defined with parameters is stored like any other.

mod argument;
mod constants;
#[doc(hidden)]
pub mod insert;
mod named;
#[doc(hidden)]
pub mod shape;
mod text;
mod value;

#[doc(hidden)]
pub use rainstorm_functions::postgres::parse_interval;

#[doc(hidden)]
pub use self::named::{Execute, NamedCommand, Prepare};
pub use self::text::{BoundText, StatementText, character_at, literal_variables};
pub use self::value::{Value, ValueType, parse_boolean};
pub use crate::parse::unescape;
