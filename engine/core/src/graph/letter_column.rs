//! The columns of dead-letter tables.

use arrow::datatypes::{DataType, Field};

/// A column that a dead-letter table may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LetterColumn {
    /// The table that the row belongs to.
    Source,
    /// Where the row is in its input.
    Position,
    /// Why it was rejected.
    Reason,
    /// The row itself.
    Payload,
    /// The kind of rejection.
    Kind,
    /// The operator that dropped a late row.
    Operator,
    /// When it was rejected.
    RejectedAt,
}

const COLUMNS: [(&str, LetterColumn); 7] = [
    ("source", LetterColumn::Source),
    ("position", LetterColumn::Position),
    ("reason", LetterColumn::Reason),
    ("payload", LetterColumn::Payload),
    ("kind", LetterColumn::Kind),
    ("operator", LetterColumn::Operator),
    ("rejected_at", LetterColumn::RejectedAt),
];

impl LetterColumn {
    /// Identifies a column by its name.
    ///
    /// # Errors
    /// A description of what is wrong with its name or its type.
    pub fn of(field: &Field) -> Result<Self, String> {
        let name = field.name();
        let Some((_, column)) = COLUMNS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name))
        else {
            let names = COLUMNS.map(|(name, _)| name).join(", ");
            return Err(format!("column '{name}' is not one of {names}"));
        };
        let found = field.data_type();
        let is_bytes = matches!(found, DataType::Binary | DataType::BinaryView);
        let (fits, expected) = match column {
            Self::Payload => (found.is_string() || is_bytes, "BYTES or STRING"),
            Self::RejectedAt => {
                (matches!(found, DataType::Timestamp(..)), "TIMESTAMP_LTZ or TIMESTAMP")
            }
            _ => (found.is_string(), "STRING"),
        };
        if !fits {
            return Err(format!("column '{name}' must have the type {expected}"));
        }
        if !field.is_nullable() && matches!(column, Self::Position | Self::Payload | Self::Operator)
        {
            return Err(format!("column '{name}' must not be NOT NULL"));
        }
        Ok(*column)
    }
}
