//! The dialect of a table.

use std::collections::BTreeMap;

use crate::semantics::Dialect;

/// The option with a table's dialect, which every connector accepts. The planner sets it for a
/// table that is created in another dialect than the default.
pub const DIALECT: &str = "sql-dialect";

/// Returns the dialect of a table, which decides the defaults of its other options.
#[must_use]
pub fn dialect_of(options: &BTreeMap<String, String>) -> Dialect {
    options.get(DIALECT).and_then(|name| Dialect::named(name)).unwrap_or_default()
}
