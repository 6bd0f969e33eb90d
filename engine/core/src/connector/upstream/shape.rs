//! What a mirrored table looks like here, and how it differs from the table in its database.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, Schema, SchemaRef};
use serde::{Deserialize, Serialize};

use super::Collation;
use crate::connector::timeline::schema_text;
use crate::option::{OptionSpec, OptionType};

/// The option that chooses the types of a source's columns.
pub const TYPES: OptionSpec = OptionSpec::new(
    "types",
    OptionType::Choice(&["basic", "native"]),
    "Only for a source. With `native`, columns get types that behave as the database's do.",
)
.or("basic");

/// The name of a table in the database.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RemoteName {
    /// Its schema, which MySQL calls a database.
    pub schema: String,
    /// Its name within that schema.
    pub table: String,
}

impl fmt::Display for RemoteName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.schema, self.table)
    }
}

/// Names and types of columns that can be stored as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnTypes(#[serde(with = "schema_text")] pub SchemaRef);

impl Default for ColumnTypes {
    fn default() -> Self {
        Self(Arc::new(Schema::empty()))
    }
}

impl ColumnTypes {
    /// Returns the type of the column with exactly this name.
    #[must_use]
    pub fn get(&self, column: &str) -> Option<&DataType> {
        self.0.fields().find(column).map(|(_, field)| field.data_type())
    }

    /// Returns whether there are no columns.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.fields().is_empty()
    }
}

/// The columns of a table that are mirrored, and their types. It may name columns that the table lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Selection {
    /// The columns that the user has left out.
    pub excluded: Vec<String>,
    /// The types that the user has chosen.
    pub types: ColumnTypes,
    /// Whether the user has chosen what becomes of values that do not fit, so that none is rounded.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_exact: bool,
}

/// The columns and the key of a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shape {
    /// Its columns, in the types that CREATE TABLE declares. All but those of the key are nullable.
    #[serde(with = "schema_text")]
    pub columns: SchemaRef,
    /// The columns that identify a row after every single change, as indices. Floats, arrays and
    /// intervals are not among them. If there are none, the log has the whole old row of each change.
    pub key: Vec<usize>,
    /// What the Arrow types do not say, by the name of the column.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub details: BTreeMap<String, ColumnDetails>,
    /// The columns that the database has but cannot send, each with the reason and the remedy.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub left_out: BTreeMap<String, String>,
    /// The foreign keys that change its rows without a trace in the log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub foreign_keys: Vec<ForeignKey>,
    /// The ids of the columns that have been dropped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped_ids: Vec<String>,
}

impl Shape {
    /// Creates the shape of a table that behaves here as it does in its database.
    #[must_use]
    pub fn new(columns: SchemaRef, key: Vec<usize>) -> Self {
        Self {
            columns,
            key,
            details: BTreeMap::new(),
            left_out: BTreeMap::new(),
            foreign_keys: Vec::new(),
            dropped_ids: Vec::new(),
        }
    }

    /// Records the details of a column, unless it has none.
    pub fn describe(&mut self, column: &str, details: ColumnDetails) {
        if details != ColumnDetails::default() {
            self.details.insert(column.to_owned(), details);
        }
    }
}

/// What a mirrored column has beside its Arrow type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct ColumnDetails {
    /// The id of the column, unless that is its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The text of its value in the rows that were stored before it was added, unless that is NULL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fill: Option<String>,
    /// Present if it belongs to a foreign key, and has a known collation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collation: Option<Collation>,
    /// The exact SQL of its type, if its Arrow type does not tell that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub declared: Option<String>,
    /// Present if it is an enum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<MirroredEnum>,
    /// Present if the database compares its values in another way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Comparison>,
    /// Whether it is a BOOLEAN that the database treats as the numbers 0 and 1.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_number: bool,
    /// Whether its strings lack the spaces with which the database pads them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_trimmed: bool,
    /// Whether the database computes it for each reader, so that the log may have another old value
    /// than the copy has.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_virtual: bool,
    /// Whether it only completes the key, and queries do not see it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_hidden: bool,
}

/// An enum type of a source's database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirroredEnum {
    /// The name in the database.
    pub name: String,
    /// The labels, in their order.
    pub labels: Vec<String>,
}

/// How the database's comparison of a column differs from Rainstorm's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Comparison {
    /// What differs.
    pub mismatch: Mismatch,
    /// The cause and the remedy. It completes "the column …".
    pub advice: String,
    /// The functions whose results compare as the column does in the database, in lower case.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub normalizers: Vec<String>,
}

impl Comparison {
    /// Creates it from the values of its fields.
    #[must_use]
    pub fn new(mismatch: Mismatch, advice: String, normalizers: &[&str]) -> Self {
        Self {
            mismatch,
            advice,
            normalizers: normalizers.iter().map(ToString::to_string).collect(),
        }
    }
}

/// The comparisons that may have another result than in the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mismatch {
    /// Those with a constant that is not a UUID in its canonical form.
    UuidSpelling,
    /// Those that order values.
    Order,
    /// All.
    Equality,
}

/// A foreign key with `CASCADE` or `SET NULL`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ForeignKey {
    /// The name of the constraint.
    pub name: String,
    /// The referencing columns.
    pub columns: Vec<String>,
    /// The referenced table.
    pub parent: RemoteName,
    /// The referenced columns.
    pub parent_columns: Vec<String>,
    /// What becomes of a row whose parent is deleted.
    pub on_delete: Option<Action>,
    /// What becomes of a row whose parent gets another key.
    pub on_update: Option<Action>,
    /// Whether the database compares the referencing columns by their bytes. See [`Shape::can_look_up`].
    pub is_exact: bool,
    /// Whether a foreign key of the parent can set this one off.
    pub is_chained: bool,
}

/// The action of a foreign key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// The row is deleted, or gets the new key.
    Cascade,
    /// The referencing columns become NULL.
    SetNull,
}
