//! The functions to which the planner translates PostgreSQL's functions, operators and casts.
//!
//! Users do not call them by these names. `planner/parser/src/pg_schema/signatures.txt` says which
//! call means which of them.

mod arrays;
mod dates;
pub(crate) mod interval_input;
pub(crate) mod intervals;
pub(crate) mod json;
mod number_pattern;
mod numbers;
mod powers;
mod proportions;
mod regexp;
pub(crate) mod row;
mod strings;
pub(crate) mod variants;

use std::sync::Arc;

use datafusion::logical_expr::ScalarUDF;

pub use self::interval_input::{parse_interval, parse_interval_in, parse_interval_of_field};
pub use self::json::{JSONB_FIELD, JSONB_KEY, JSONB_TRIMMED, ROW_FIELD};

/// The beginning of the names of these functions.
pub(crate) const PREFIX: &str = "postgres_";

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    [
        arrays::functions(),
        crate::values::functions(),
        dates::functions(),
        interval_input::functions(),
        intervals::functions(),
        json::functions(),
        number_pattern::functions(),
        numbers::functions(),
        powers::functions(),
        proportions::functions(),
        regexp::functions(),
        strings::functions(),
    ]
    .concat()
}
