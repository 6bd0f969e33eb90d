//! The privileges that GRANT names.

use serde::{Deserialize, Serialize};

/// What a grant allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Privilege {
    /// Reading a table or view.
    Select,
    /// Adding rows.
    Insert,
    /// Changing rows.
    Update,
    /// Removing rows.
    Delete,
    /// Removing all rows, or those of a partition.
    Truncate,
    /// Using the tables and views of a schema.
    Usage,
    /// Creating objects in a schema.
    Create,
    /// Having the privileges of a role.
    Member,
    /// Calling a Python function.
    Execute,
}

impl Privilege {
    pub const ON_RELATIONS: &[Self] =
        &[Self::Select, Self::Insert, Self::Update, Self::Delete, Self::Truncate];
    pub const ON_SCHEMAS: &[Self] = &[Self::Usage, Self::Create];

    /// Returns its keyword.
    pub fn name(self) -> String {
        format!("{self:?}").to_uppercase()
    }
}
