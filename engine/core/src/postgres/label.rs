//! What a column of a result is called and typed for a PostgreSQL client, where Arrow cannot say it.

use arrow::datatypes::Field;

const NAME: &str = "postgres.name";
const TYPE: &str = "postgres.type";
const LENGTH: &str = "postgres.length";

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
    /// A 64-bit integer that is the id of an object in the catalog.
    Oid,
    /// A string that is the name of such an object.
    Name,
    /// A string of at most one byte, which PostgreSQL calls `"char"`.
    Char,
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
            Self::Oid => "OID",
            Self::Name => "NAME",
            Self::Char => "CHAR",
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
    /// The declared length of a `varchar`.
    pub length: Option<usize>,
}

impl Label {
    /// Reads the label of a field.
    #[must_use]
    pub fn of(field: &Field) -> Self {
        use LabelledType::{Char, Json, Jsonb, Name, Numeric, Oid, Uuid, Varchar};
        let element = field.metadata().get(TYPE).and_then(|name| {
            [Uuid, Json, Jsonb, Varchar, Numeric, Oid, Name, Char]
                .into_iter()
                .find(|known| known.name() == name)
        });
        let length = field.metadata().get(LENGTH).and_then(|length| length.parse().ok());
        Self { name: field.metadata().get(NAME).cloned(), element, length }
    }

    /// Returns a field with this label.
    #[must_use]
    pub fn attach(&self, field: &Field) -> Field {
        let mut field = field.clone();
        let name = self.name.clone().map(|name| (NAME.to_owned(), name));
        let element = self.element.map(|element| (TYPE.to_owned(), element.name().to_owned()));
        let length = self.length.map(|length| (LENGTH.to_owned(), length.to_string()));
        field.metadata_mut().extend(name.into_iter().chain(element).chain(length));
        field
    }
}
