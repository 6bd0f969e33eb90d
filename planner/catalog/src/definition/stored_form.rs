//! How stored catalogs keep an object: as a CREATE TABLE or a CREATE VIEW.
//!
//! A source, a sequence or an enum type is stored as a table that only has its name, and a record.

use std::sync::Arc;

use arrow::datatypes::DataType;
use serde::{Deserialize, Serialize};

use super::{
    Column, EnumDefinition, Relation, Sequence, SequenceDefinition, SharedSource, SourceDefinition,
    TableDefinition, ViewDefinition, undeclared,
};

/// An object as it is stored.
#[derive(Debug)]
pub enum StoredForm {
    Table(Arc<TableDefinition>, Option<ObjectRecord>),
    View(Arc<ViewDefinition>),
}

/// The stored content of an object that is not a table or a view.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ObjectRecord {
    Source(SharedSource),
    Sequence(Sequence),
    Enum(Vec<String>),
}

impl ObjectRecord {
    /// The keys of the variants in JSON.
    pub const KEYS: [&str; 3] = ["source", "sequence", "enum"];

    /// Returns the object, given the properties of the table that was stored for it.
    pub fn into_relation(self, name: String, temporary: bool, comment: Option<String>) -> Relation {
        match self {
            Self::Source(record) => {
                Relation::Source(SourceDefinition::of_entry(name, record).into())
            }
            Self::Sequence(sequence) => {
                Relation::Sequence(SequenceDefinition { name, sequence, temporary, comment }.into())
            }
            Self::Enum(labels) => Relation::Enum(EnumDefinition { name, labels, comment }.into()),
        }
    }
}

/// Returns a table that has columns, but no rows.
pub(super) fn without_rows(name: &str, columns: Vec<Column>) -> TableDefinition {
    TableDefinition {
        name: name.to_owned(),
        columns,
        connector: "values".to_owned(),
        options: [("rows".to_owned(), String::new())].into(),
        ..TableDefinition::default()
    }
}

impl Relation {
    pub fn stored_form(&self) -> StoredForm {
        let (table, record) = match self {
            Self::View(view) => return StoredForm::View(Arc::clone(view)),
            Self::Table(table) => return StoredForm::Table(Arc::clone(table), None),
            Self::Sink(sink) => return StoredForm::Table(Arc::clone(&sink.view.table), None),
            Self::Errors(errors) => return StoredForm::Table(Arc::clone(&errors.table), None),
            Self::Source(source) => {
                (source.position_table(), ObjectRecord::Source(source.record.clone()))
            }
            Self::Sequence(own) => (
                own.state_table().without_attributes(),
                ObjectRecord::Sequence(own.sequence.clone()),
            ),
            Self::Enum(of) => {
                let table = without_rows(&of.name, vec![undeclared("label", DataType::Utf8View)]);
                let comment = of.comment.clone();
                (TableDefinition { comment, ..table }, ObjectRecord::Enum(of.labels.clone()))
            }
        };
        StoredForm::Table(Arc::new(table), Some(record))
    }
}
