//! The name and the SQL type of a result's column, where its Arrow field cannot say them.

use arrow::datatypes::{DataType, Field};

use crate::sql_type::{Length, SqlType};

const NAME: &str = "postgres.name";
const TYPE: &str = "postgres.type";
const LENGTH: &str = "postgres.length";

/// The label of a column. It travels in the metadata of its field.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Label {
    /// The name, if an earlier column has it too. The names of fields are unique.
    pub name: Option<String>,
    /// The type of the column, or of its elements if it is an array.
    element: Option<SqlType>,
}

impl Label {
    /// Creates the label for values of a type. It is empty if their Arrow type says all.
    #[must_use]
    pub fn new(sql_type: &SqlType) -> Self {
        let element = sql_type.element().unwrap_or(sql_type);
        Self { name: None, element: encoded(element).map(|_| element.clone()) }
    }

    /// Reads the label of a field.
    #[must_use]
    pub fn of(field: &Field) -> Self {
        let size = field.metadata().get(LENGTH).and_then(|length| length.parse().ok());
        let element = field.metadata().get(TYPE).and_then(|name| decoded(name, size));
        Self { name: field.metadata().get(NAME).cloned(), element }
    }

    /// Returns the type of the column or of its elements, unless its Arrow type says all.
    #[must_use]
    pub fn element(&self) -> Option<&SqlType> {
        self.element.as_ref()
    }

    /// Returns the SQL type of a field.
    #[must_use]
    pub fn type_of(field: &Field) -> SqlType {
        let plain = SqlType::of_arrow(field.data_type());
        match Self::of(field).element {
            Some(element) if element.digits().is_some() => {
                SqlType::with_digits(field.data_type(), element.digits())
            }
            Some(element) if matches!(field.data_type(), DataType::List(_)) => element.array(),
            element => element.unwrap_or(plain),
        }
    }

    /// Returns a field with this label.
    #[must_use]
    pub fn attach(&self, field: &Field) -> Field {
        let mut field = field.clone();
        let (element, size) = self.element.as_ref().and_then(encoded).unzip();
        let entries = [
            (NAME, self.name.clone()),
            (TYPE, element.map(str::to_owned)),
            (LENGTH, size.flatten().map(|size| size.to_string())),
        ];
        let entries = entries.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
        field.metadata_mut().extend(entries);
        field
    }
}

/// Returns the name of a type in the metadata, and its length or its digits.
fn encoded(sql_type: &SqlType) -> Option<(&'static str, Option<u64>)> {
    let name = match sql_type {
        SqlType::Uuid => "UUID",
        SqlType::Json => "JSON",
        SqlType::Jsonb => "JSONB",
        SqlType::Varchar(_) => "VARCHAR",
        SqlType::Bpchar(_) => "BPCHAR",
        SqlType::Numeric => "NUMERIC",
        SqlType::Unconstrained => "UNCONSTRAINED",
        SqlType::Oid => "OID",
        SqlType::Name => "NAME",
        SqlType::Char => "CHAR",
        _ => return Some(("DIGITS", Some(sql_type.digits()?.into()))),
    };
    Some((name, sql_type.length()))
}

fn decoded(name: &str, size: Option<u64>) -> Option<SqlType> {
    Some(match name {
        "UUID" => SqlType::Uuid,
        "JSON" => SqlType::Json,
        "JSONB" => SqlType::Jsonb,
        "VARCHAR" => SqlType::Varchar(size.map_or(Length::Any, Length::Max)),
        "BPCHAR" => SqlType::Bpchar(size),
        "NUMERIC" => SqlType::Numeric,
        "UNCONSTRAINED" => SqlType::Unconstrained,
        "OID" => SqlType::Oid,
        "NAME" => SqlType::Name,
        "CHAR" => SqlType::Char,
        // The Arrow type says which type of times it is.
        "DIGITS" => SqlType::Time(Some(size?.try_into().ok()?)),
        _ => return None,
    })
}
