//! What is kept of a table that was dropped or replaced without PURGE.

use serde::{Deserialize, Serialize};

/// A table that has left the catalog, and whose directory the planner had chosen.
#[doc(hidden)]
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DroppedTable {
    /// The name that it had when it was dropped.
    pub name: String,
    /// The URL of its directory.
    pub directory: String,
    /// The identity of its owner, or `None` for the admins.
    pub owner: Option<String>,
    /// A catalog with only this table and its grants.
    pub definition: String,
}
