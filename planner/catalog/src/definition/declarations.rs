//! What PostgreSQL's DDL declares about a table, beyond what its storage and its readers need.

use std::collections::BTreeMap;

use crate::postgres_types::Type;
use rainstorm_core::connector::upstream::MirroredEnum;
use rainstorm_core::sql_type::{EnumType, SqlType};
use serde::{Deserialize, Serialize};

use super::{Column, Sequence, TableDefinition};
use crate::names::short_name;

/// The declarations of a table. The catalog of PostgreSQL shows them, and writes obey some.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Declarations {
    /// The name of its primary key, unless that is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_name: Option<String>,
    /// Those of its columns, by their exact names.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub columns: BTreeMap<String, ColumnDeclaration>,
    /// The condition of each CHECK in PostgreSQL's dialect, by its name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub checks: BTreeMap<String, String>,
    /// The clauses of its indexes that change nothing here, by their names.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub indexes: BTreeMap<String, IndexDeclaration>,
    /// Its foreign keys, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub foreign_keys: Vec<ForeignKey>,
}

/// The declarations of a column.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ColumnDeclaration {
    /// The type in PostgreSQL's catalog, if the column's type does not tell that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub type_name: Option<Type>,
    /// The exact name of its enum type. The column stores the labels as strings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enum_type: Option<String>,
    /// Its DEFAULT in PostgreSQL's dialect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default: Option<String>,
    /// The exact names of the sequences that its DEFAULT uses.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub default_sequences: Vec<String>,
    /// Whether ALTER TABLE has made it NOT NULL. It is stored as nullable, because older files may have NULL.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_required: bool,
    /// Whether its `jsonb` is stored without the zeros at the end of its numbers, so that equal values have
    /// equal texts. A key or a unique index needs that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_trimmed: bool,
    /// The sequence of an identity column, unless all about it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sequence: Option<Sequence>,
}

/// The clauses of an index that change nothing, because every index is ordered and is read in both directions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct IndexDeclaration {
    /// USING HASH.
    pub is_hash: bool,
    /// Those of each column.
    pub columns: Vec<IndexOrder>,
}

/// The clauses after a column of an index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct IndexOrder {
    pub operator_class: Option<String>,
    pub is_descending: bool,
    pub has_nulls_first: bool,
}

/// A foreign key. Nothing enforces it, so no plan may rely on it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ForeignKey {
    pub name: String,
    pub columns: Vec<String>,
    /// The exact name of the referenced table.
    pub table: String,
    pub referenced: Vec<String>,
    pub on_update: ReferentialAction,
    pub on_delete: ReferentialAction,
    /// MATCH FULL.
    pub matches_fully: bool,
    pub deferral: Deferral,
}

/// What a foreign key asks for when its referenced row changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReferentialAction {
    #[default]
    NoAction,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

/// When PostgreSQL would check a constraint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Deferral {
    #[default]
    NotDeferrable,
    InitiallyImmediate,
    InitiallyDeferred,
}

impl ReferentialAction {
    pub const ALL: [Self; 5] =
        [Self::NoAction, Self::Restrict, Self::Cascade, Self::SetNull, Self::SetDefault];

    pub fn sql(self) -> &'static str {
        match self {
            Self::NoAction => "NO ACTION",
            Self::Restrict => "RESTRICT",
            Self::Cascade => "CASCADE",
            Self::SetNull => "SET NULL",
            Self::SetDefault => "SET DEFAULT",
        }
    }
}

impl ForeignKey {
    /// Returns its definition, given the SQL of the referenced table and a function that quotes columns.
    pub fn sql(&self, table: &str, quote: fn(&str) -> String) -> String {
        let list =
            |names: &[String]| names.iter().map(|name| quote(name)).collect::<Vec<_>>().join(", ");
        let (columns, referenced) = (list(&self.columns), list(&self.referenced));
        let mut parts = vec![format!("FOREIGN KEY ({columns}) REFERENCES {table}({referenced})")];
        parts.extend(self.matches_fully.then(|| "MATCH FULL".to_owned()));
        for (event, action) in [("UPDATE", self.on_update), ("DELETE", self.on_delete)] {
            let is_default = action == ReferentialAction::NoAction;
            parts.extend((!is_default).then(|| format!("ON {event} {}", action.sql())));
        }
        parts.extend(match self.deferral {
            Deferral::NotDeferrable => None,
            Deferral::InitiallyImmediate => Some("DEFERRABLE".to_owned()),
            Deferral::InitiallyDeferred => Some("DEFERRABLE INITIALLY DEFERRED".to_owned()),
        });
        parts.join(" ")
    }
}

impl Declarations {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the names of the sequences that the defaults use.
    pub fn default_sequences(&self) -> impl Iterator<Item = &String> {
        self.columns.values().flat_map(|column| &column.default_sequences)
    }

    /// Returns the names of the tables, types and sequences that they refer to.
    pub fn mentioned(&self) -> impl Iterator<Item = &String> {
        let of_columns = self.columns.values();
        let of_columns =
            of_columns.flat_map(|column| column.enum_type.iter().chain(&column.default_sequences));
        of_columns.chain(self.foreign_keys.iter().map(|key| &key.table))
    }

    /// Like [`mentioned`](Self::mentioned), to change the names.
    pub fn mentioned_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let of_columns = self.columns.values_mut();
        let of_columns = of_columns
            .flat_map(|column| column.enum_type.iter_mut().chain(&mut column.default_sequences));
        of_columns.chain(self.foreign_keys.iter_mut().map(|key| &mut key.table))
    }
}

impl TableDefinition {
    /// Returns the declarations of a column, if it has any.
    pub fn declaration(&self, column: &str) -> Option<&ColumnDeclaration> {
        self.attributes.declarations.columns.get(column)
    }

    /// Changes the declarations of a column.
    pub fn declare(&mut self, column: &str, change: impl FnOnce(&mut ColumnDeclaration)) {
        let columns = &mut self.attributes.declarations.columns;
        let mut declaration = columns.remove(column).unwrap_or_default();
        change(&mut declaration);
        if declaration != ColumnDeclaration::default() {
            columns.insert(column.to_owned(), declaration);
        }
    }

    /// Returns the name of the enum type of a column, if it has one.
    pub fn enum_type_of(&self, column: &str) -> Option<&str> {
        self.declaration(column)?.enum_type.as_deref()
    }

    /// Returns the SQL type of a column.
    pub fn type_of(&self, column: &Column) -> SqlType {
        let mirrored = self.attributes.details.get(&column.name).and_then(|own| own.labels.clone());
        if let Some(MirroredEnum { name, labels }) = mirrored {
            return SqlType::Enum(EnumType { name, labels: Some(labels) }.into());
        }
        self.enum_type_of(&column.name).map_or_else(|| column.sql_type.clone(), SqlType::of_enum)
    }

    /// Gives a column of a query's result the enum type of its values, if they have one.
    pub fn set_enum_type(&mut self, column: &str, sql_type: &SqlType) {
        let SqlType::Enum(of) = sql_type else { return };
        let name = of.name.clone();
        match of.labels.clone() {
            Some(labels) => {
                let details = self.attributes.details.entry(column.to_owned()).or_default();
                details.labels = Some(MirroredEnum { name, labels });
            }
            None => self.declare(column, |declared| declared.enum_type = Some(name)),
        }
    }

    /// Returns whether a column stores `jsonb` without the zeros at the end of its numbers.
    pub fn is_trimmed(&self, column: &Column) -> bool {
        column.sql_type == SqlType::Jsonb
            && self.declaration(&column.name).is_some_and(|declared| declared.is_trimmed)
    }

    /// Returns the `jsonb` columns of its key and its unique indexes.
    pub fn unique_jsonb_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| {
            column.sql_type == SqlType::Jsonb
                && (self.primary_key.contains(&column.name)
                    || self.unique_indexes().any(|index| index.columns.contains(&column.name)))
        })
    }

    /// Returns whether writes refuse NULL in a column.
    pub fn requires(&self, column: &Column) -> bool {
        !column.nullable
            || self.added_key().contains(&column.name)
            || self.declaration(&column.name).is_some_and(|declared| declared.is_required)
    }

    /// Returns the name of the primary key that it was created with.
    pub fn key_name(&self) -> String {
        let declared = self.attributes.declarations.key_name.clone();
        declared.unwrap_or_else(|| format!("{}_pkey", short_name(&self.name)))
    }

    /// Returns whether its CREATE statement would be misread without its declarations.
    pub fn needs_declarations(&self) -> bool {
        let declarations = &self.attributes.declarations;
        let has_own_sequence = |name: &str, own: &Sequence| {
            self.default_sequence(name).is_none_or(|default| {
                (&default.file, &default.options) != (&own.file, &own.options)
            })
        };
        declarations.mentioned().next().is_some()
            || declarations.columns.iter().any(|(name, column)| {
                column.is_required
                    || column.is_trimmed
                    || column.sequence.as_ref().is_some_and(|own| has_own_sequence(name, own))
            })
    }
}
