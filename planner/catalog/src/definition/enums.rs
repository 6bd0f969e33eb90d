//! Enum types.

use rainstorm_core::wording::identifier_sql;

use super::text_sql;

/// The type of CREATE TYPE … AS ENUM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnumDefinition {
    /// The name as declared.
    pub name: String,
    /// The labels in their order.
    pub labels: Vec<String>,
    pub comment: Option<String>,
}

impl EnumDefinition {
    /// Returns its CREATE statement.
    pub fn to_sql(&self) -> String {
        let labels: Vec<_> = self.labels.iter().map(|label| text_sql(label)).collect();
        format!("CREATE TYPE {} AS ENUM ({})", identifier_sql(&self.name), labels.join(", "))
    }
}
