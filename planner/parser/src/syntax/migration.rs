//! The syntax of PostgreSQL's ALTER TABLE, and of the statements about sequences and types.

use arrow::datatypes::DataType;
use rainstorm_catalog::{ForeignKey, Identity};
use serde::{Deserialize, Serialize};
use sqlparser::ast::{Expr, Ident};

use super::{ColumnClause, CreateMode, TableName, TableOption};

/// One of the actions of an ALTER TABLE.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// ADD of columns, constraints or a watermark.
    Add {
        elements: Box<Elements>,
        if_not_exists: bool,
    },
    DropColumn {
        name: Ident,
        if_exists: bool,
        cascades: bool,
    },
    RenameColumn {
        name: Ident,
        to: Ident,
    },
    AlterColumn(Ident, Box<ColumnAction>),
    DropConstraint {
        name: Ident,
        if_exists: bool,
    },
    RenameConstraint {
        name: Ident,
        to: Ident,
    },
    ValidateConstraint(Ident),
}

/// The elements between the parentheses of CREATE TABLE.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Elements {
    pub columns: Vec<ColumnClause>,
    pub watermark: Option<(Ident, Expr)>,
    pub primary_key: Vec<Ident>,
    /// All other clauses, as options.
    pub constraints: Vec<TableOption>,
}

/// What ALTER COLUMN does.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "a statement has few actions")]
pub enum ColumnAction {
    /// SET DEFAULT, or DROP DEFAULT.
    SetDefault(Option<TableOption>),
    /// SET NOT NULL, or DROP NOT NULL.
    Require(bool),
    /// TYPE. `written` is the option with its text, in PostgreSQL's dialect.
    SetType {
        data_type: DataType,
        declared: String,
        written: Option<TableOption>,
        using: Option<Expr>,
    },
    AddIdentity(Vec<TableOption>),
    SetIdentity(Option<Identity>, SequenceClauses),
    DropIdentity {
        if_exists: bool,
    },
}

/// The options of a sequence that a statement gives.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SequenceClauses {
    /// SEQUENCE NAME, without its schema.
    pub name: Option<String>,
    pub is_serial: bool,
    /// The size of the type after AS.
    pub bits: Option<u8>,
    pub start: Option<i64>,
    pub increment: Option<i64>,
    pub min: Given,
    pub max: Given,
    pub restart: Given,
    pub cache: Option<i64>,
    pub cycles: Option<bool>,
    /// The parts of the column's name after OWNED BY. NONE has no parts.
    pub owned_by: Option<Vec<String>>,
}

/// An option of a sequence that a statement may set to its default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Given {
    #[default]
    Absent,
    Default,
    Value(i64),
}

/// A FOREIGN KEY or a REFERENCES clause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignKeyClause {
    /// Its name and its referenced columns may be empty, and so is its table.
    pub key: ForeignKey,
    /// The parts of the referenced table's name.
    pub table: Vec<String>,
    /// NOT ENFORCED.
    pub is_acknowledged: bool,
}

/// A statement that migrations use, other than ALTER TABLE.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum ObjectCommand {
    CreateSequence {
        name: Ident,
        mode: CreateMode,
        clauses: SequenceClauses,
    },
    AlterSequence(TableName, SequenceClauses),
    CreateEnum {
        name: Ident,
        labels: Vec<String>,
    },
    /// ALTER TYPE … ADD VALUE. `beside` has the label after BEFORE or AFTER, and whether it is AFTER.
    AddLabel {
        name: Ident,
        label: String,
        if_not_exists: bool,
        beside: Option<(String, bool)>,
    },
    RenameLabel {
        name: Ident,
        label: String,
        to: String,
    },
    /// DROP SEQUENCE or DROP TYPE.
    Drop {
        kind: &'static str,
        object: TableName,
        cascades: bool,
    },
    RenameIndex {
        index: TableName,
        to: Ident,
    },
    /// TRUNCATE with RESTART IDENTITY or CASCADE.
    Truncate {
        table: TableName,
        restarts: bool,
        cascades: bool,
    },
    /// DO, with the text of its statements and the conditions that it ignores.
    Block {
        sql: String,
        ignored: Vec<String>,
    },
    /// UNDROP TABLE.
    Undrop(Ident),
    /// ALTER SYSTEM SET, or without a value ALTER SYSTEM RESET.
    AlterSystem {
        key: Ident,
        value: Option<Ident>,
    },
    /// A statement that has nothing to do here, with its confirmation.
    Accepted(String),
}

impl ObjectCommand {
    /// Returns the name of the table, sequence or type that it is about, and whether it creates that.
    pub(crate) fn name_mut(&mut self) -> Option<(&mut Ident, Option<CreateMode>)> {
        match self {
            Self::CreateSequence { name, mode, .. } => Some((name, Some(*mode))),
            Self::CreateEnum { name, .. } | Self::Undrop(name) => {
                Some((name, Some(CreateMode::default())))
            }
            Self::AddLabel { name, .. }
            | Self::RenameLabel { name, .. }
            | Self::AlterSequence(TableName { name, .. }, _)
            | Self::Drop { object: TableName { name, .. }, .. }
            | Self::Truncate { table: TableName { name, .. }, .. } => Some((name, None)),
            Self::RenameIndex { .. }
            | Self::Block { .. }
            | Self::AlterSystem { .. }
            | Self::Accepted(_) => None,
        }
    }
}
