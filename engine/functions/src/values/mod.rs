//! Operations on the values of a [`SqlType`](rainstorm_core::sql_type::SqlType), in arrays. Queries, INSERT,
//! COPY, POST and the PostgreSQL sources all use this library, so a value is stored the same whichever way it comes.
//!
//! - `parse`: reads values from their texts; `dates` reads dates and times
//! - `assign`: applies the length or the precision of a column
//! - `characters`: the padding of `char(n)`
//! - `format`: writes values as texts and as JSON
//! - `order`: the keys by which values are compared, where their bytes do not suffice

mod assign;
mod characters;
pub(crate) mod dates;
pub(crate) mod format;
mod order;
mod parse;

use std::sync::Arc;

use datafusion::logical_expr::ScalarUDF;

pub(crate) use self::assign::fitted;
pub use self::assign::{ROUND_TIME, Rule, assign};
pub use self::characters::{PADDED, TRIMMED};
pub use self::order::{COMPARE, key_function};
pub use self::parse::{TextColumn, parse_boolean};

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    [
        assign::functions(),
        characters::functions(),
        dates::functions(),
        format::functions(),
        order::functions(),
    ]
    .concat()
}
