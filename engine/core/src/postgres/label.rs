//! What a column of a result is called and typed for a PostgreSQL client, where Arrow cannot say it.

use arrow::datatypes::Field;

const NAME: &str = "postgres.name";
const TYPE: &str = "postgres.type";

/// A type that shares its Arrow type with another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LabelledType {
    /// A string in lower case, with hyphens.
    Uuid,
    /// A string of valid JSON, as it was written.
    Json,
    /// A string of JSON in its canonical form.
    Jsonb,
    /// A string.
    Varchar,
    /// A decimal that is shown without trailing zeros.
    Numeric,
}

impl LabelledType {
    /// Returns its name in SQL.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Uuid => "UUID",
            Self::Json => "JSON",
            Self::Jsonb => "JSONB",
            Self::Varchar => "VARCHAR",
            Self::Numeric => "NUMERIC",
        }
    }
}

/// The label of a column. It travels in the metadata of its field.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Label {
    /// The name, if an earlier column has it too. The names of fields are unique.
    pub name: Option<String>,
    /// The type of the column, or of its elements if it is an array.
    pub element: Option<LabelledType>,
}

impl Label {
    /// Reads the label of a field.
    #[must_use]
    pub fn of(field: &Field) -> Self {
        use LabelledType::{Json, Jsonb, Numeric, Uuid, Varchar};
        let element = field.metadata().get(TYPE).and_then(|name| {
            [Uuid, Json, Jsonb, Varchar, Numeric].into_iter().find(|known| known.name() == name)
        });
        Self { name: field.metadata().get(NAME).cloned(), element }
    }

    /// Returns a field with this label.
    #[must_use]
    pub fn attach(&self, field: &Field) -> Field {
        let mut field = field.clone();
        let name = self.name.clone().map(|name| (NAME.to_owned(), name));
        let element = self.element.map(|element| (TYPE.to_owned(), element.name().to_owned()));
        field.metadata_mut().extend(name.into_iter().chain(element));
        field
    }
}
