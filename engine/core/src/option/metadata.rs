//! The declaration of a metadata column.

use arrow::datatypes::{DataType, Field};

/// Begins the names of the fields that carry metadata between the planner and a connector. Operator
/// ids depend on it.
const FIELD_PREFIX: &str = "metadata of the row: ";

/// A value that a connector or a format has beside the row, such as the offset of a message.
///
/// A table declares it with `METADATA FROM 'key'`. The planner casts between the declared type and
/// this type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetadataColumn {
    /// The key.
    pub key: String,
    /// The type in which the connector produces or accepts it.
    pub data_type: DataType,
    /// Whether a sink accepts it.
    pub is_writable: bool,
    /// Whether a retraction has the same value as its row, as with the name of a topic.
    pub is_constant: bool,
    /// Whether the value tells equal rows of different origins apart, as the name of a database
    /// table does. A retraction usually has the value of its row.
    pub is_origin: bool,
    /// A sentence for the reference pages.
    pub description: &'static str,
}

impl MetadataColumn {
    /// Declares a column that can only be read.
    #[must_use]
    pub fn new(key: &str, data_type: DataType, description: &'static str) -> Self {
        Self {
            key: key.to_owned(),
            data_type,
            is_writable: false,
            is_constant: false,
            is_origin: false,
            description,
        }
    }

    /// Lets sinks write the column too.
    #[must_use]
    pub fn writable(self) -> Self {
        Self { is_writable: true, ..self }
    }

    /// Declares that a retraction has the same value as its row, so that no state must restore it.
    #[must_use]
    pub fn constant(self) -> Self {
        Self { is_constant: true, ..self }
    }

    /// Declares that a retraction prefers a row with the same value.
    #[must_use]
    pub fn origin(self) -> Self {
        Self { is_origin: true, ..self }
    }

    /// Returns the field that carries the column in a connector's schema.
    #[must_use]
    pub fn field(&self) -> Field {
        Field::new(metadata_field_name(&self.key), self.data_type.clone(), true)
    }
}

/// Returns the name of the field that carries a metadata column in a connector's schema.
#[must_use]
pub fn metadata_field_name(key: &str) -> String {
    format!("{FIELD_PREFIX}{key}")
}

/// Returns the key of the metadata that a field carries, or `None` for a physical column.
#[must_use]
pub fn metadata_key(field: &Field) -> Option<&str> {
    field.name().strip_prefix(FIELD_PREFIX)
}
