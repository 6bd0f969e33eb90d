//! Sequences: those of CREATE SEQUENCE, and those of identity columns.
//!
//! The catalog has their options. The next value is in a file, because no transaction returns a value.
//! A restart names another file, so it commits and rolls back with the catalog.

use arrow::datatypes::DataType;
use rainstorm_core::wording::identifier_sql;
use serde::{Deserialize, Serialize};

use super::stored_form::without_rows;
use super::{TableDefinition, TableKind, undeclared};
use crate::names::short_name;

/// The directory with the files of the sequences that belong to no table.
const DIRECTORY: &str = "sdfs:///tables";

/// The sequence of CREATE SEQUENCE.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SequenceDefinition {
    /// The name as declared.
    pub name: String,
    pub sequence: Sequence,
    /// Whether it is dropped when its session ends.
    pub temporary: bool,
    pub comment: Option<String>,
}

impl SequenceDefinition {
    /// Returns the URL of the file with its next value.
    pub fn url(&self) -> String {
        format!("{DIRECTORY}/_sequences/{}", self.sequence.file)
    }

    /// Returns the table that a query reads under its name.
    pub fn state_table(&self) -> TableDefinition {
        let columns = vec![
            undeclared("last_value", DataType::Int64),
            undeclared("log_cnt", DataType::Int64),
            undeclared("is_called", DataType::Boolean),
        ];
        TableDefinition {
            temporary: self.temporary,
            comment: self.comment.clone(),
            kind: TableKind::SequenceState,
            ..without_rows(&self.name, columns)
        }
    }

    /// Returns a CREATE statement with its options.
    pub fn to_sql(&self) -> String {
        let SequenceOptions { bits, start, increment, min, max, cache, cycles, .. } =
            self.sequence.options;
        let of = match bits {
            16 => "SMALLINT",
            32 => "INTEGER",
            _ => "BIGINT",
        };
        format!(
            "CREATE {}SEQUENCE {} AS {of} INCREMENT BY {increment} MINVALUE {min} MAXVALUE {max} \
             START WITH {start} CACHE {cache}{}",
            if self.temporary { "TEMPORARY " } else { "" },
            identifier_sql(&self.name),
            if cycles { " CYCLE" } else { "" },
        )
    }
}

/// The options and the file of a sequence.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Sequence {
    /// For an identity, its name without the schema.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The name of the file with its next value.
    pub file: String,
    pub options: SequenceOptions,
    /// Whether its column was declared as `serial`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_serial: bool,
    /// OWNED BY: the exact names of a table and of its column, with which it is dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owned_by: Option<(String, String)>,
}

/// The values that a sequence gives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SequenceOptions {
    /// The size of its type.
    pub bits: u8,
    pub start: i64,
    /// The first value of its file: that of the last RESTART, or else the first `start`.
    pub first: i64,
    pub increment: i64,
    pub min: i64,
    pub max: i64,
    /// CACHE, which is only shown.
    pub cache: i64,
    pub cycles: bool,
}

impl Default for SequenceOptions {
    fn default() -> Self {
        Self::of_bits(64)
    }
}

impl SequenceOptions {
    /// Returns the defaults for a type of this size.
    pub fn of_bits(bits: u8) -> Self {
        let max = Self::range_of(bits).1;
        Self { bits, start: 1, first: 1, increment: 1, min: 1, max, cache: 1, cycles: false }
    }

    /// Returns the least and the greatest value of a type of this size.
    pub fn range_of(bits: u8) -> (i64, i64) {
        (i64::MIN >> (64 - bits), i64::MAX >> (64 - bits))
    }

    /// Returns the size of an integer type.
    pub fn bits_of(data_type: &DataType) -> Option<u8> {
        data_type
            .primitive_width()
            .filter(|_| data_type.is_signed_integer())
            .map(|bytes| bytes as u8 * 8)
    }
}

impl TableDefinition {
    /// Returns the sequence of an identity column.
    pub fn sequence_of(&self, column: &str) -> Option<Sequence> {
        let declared = self.declaration(column).and_then(|declared| declared.sequence.clone());
        declared.or_else(|| self.default_sequence(column))
    }

    /// Returns the sequence of an identity column that has declared nothing about it.
    pub fn default_sequence(&self, column: &str) -> Option<Sequence> {
        self.constraints.identities.get(column)?;
        let (index, found) =
            self.physical_columns().enumerate().find(|(_, own)| own.name == column)?;
        Some(Sequence {
            name: format!("{}_{column}_seq", short_name(&self.name)),
            file: index.to_string(),
            options: SequenceOptions::of_bits(SequenceOptions::bits_of(&found.data_type)?),
            ..Sequence::default()
        })
    }

    /// Returns the URL of the file of the sequence of one of its columns.
    pub fn url_of(&self, sequence: &Sequence) -> String {
        let directory = self.options.get("path").map_or(DIRECTORY, String::as_str);
        format!("{directory}/_sequences/{}", sequence.file)
    }

    /// Records the names and the files that it has by default, so that they survive a change of its name or
    /// of its columns.
    pub fn pin_defaults(&mut self) {
        for column in self.constraints.identities.clone().keys() {
            let sequence = self.sequence_of(column);
            self.declare(column, |declared| declared.sequence = sequence);
        }
        if !self.primary_key.is_empty() && self.kind == TableKind::Plain {
            self.attributes.declarations.key_name = Some(self.key_name());
        }
    }
}
