//! The syntax trees of statements. Queries and expressions inside them are sqlparser's.

mod catalog;
pub mod emit;
mod like;
mod materialized;
mod migration;
mod pipeline;
mod with;
mod write;

use arrow::datatypes::DataType;
use sqlparser::ast::{Expr, Ident, Query};
use sqlparser::tokenizer::Span;

pub use self::catalog::Granted;
#[doc(hidden)]
pub use self::catalog::{CatalogCommand, Destination, ExternalCommand, Grant, Listing, Object};
pub use self::like::{LikeFeature, LikeStrategy};
#[doc(hidden)]
pub use self::materialized::{IndexClause, IndexCommand};
pub use self::materialized::{ViewAlteration, ViewCommand};
#[doc(hidden)]
pub use self::migration::{Action, ColumnAction, Elements, ObjectCommand, SequenceClauses};
pub use self::migration::{ForeignKeyClause, Given};
pub use self::pipeline::{
    CreateSink, PipelineCommand, PipelineName, RemoteTable, Replacement, SourceCommand, Subscribe,
    ViewSetting,
};
#[doc(hidden)]
pub use self::with::WritingWith;
#[doc(hidden)]
pub use self::write::Write;
pub use self::write::{OnConflict, Verb, is_default, is_plain_values};
use crate::transaction::TransactionCommand;
use crate::users::UserCommand;
#[doc(hidden)]
pub use rainstorm_catalog::Privilege;
pub use rainstorm_catalog::{DEFAULT_CATALOG, DEFAULT_DATABASE, Identity};
#[doc(inline)]
pub use rainstorm_catalog::{Metadata, ObjectKind};
pub(crate) use rainstorm_catalog::{PUBLIC, is_public, short_name};

/// A parsed statement. Its names are spelled as in the script.
#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    /// CREATE TABLE.
    CreateTable(CreateTable),
    /// CREATE VIEW.
    CreateView(CreateView),
    /// CREATE FUNCTION … RETURN.
    CreateFunction(CreateFunction),
    /// DROP TABLE, VIEW or FUNCTION.
    Drop(Drop),
    /// INSERT, or a statement set of several.
    Insert(Vec<Insert>),
    /// SELECT, VALUES, WITH.
    Query(Box<Query>),
    /// SET key = value.
    Set {
        /// The setting.
        key: Ident,
        /// Its value.
        value: String,
    },
    /// RESET, of one setting or all.
    Reset(Option<Ident>),
    /// SHOW …
    Show(Show),
    /// SHOW CREATE TABLE or VIEW.
    ShowCreate(Ident),
    /// ALTER JOB … SET parallelism.
    AlterJob {
        /// The job's name or id.
        name: String,
        /// The new number of subtasks per stage.
        parallelism: usize,
    },
    /// STOP JOB, with the job's name or id.
    StopJob(String),
    /// DROP JOB.
    #[doc(hidden)]
    DropJob {
        /// The name of the job's script.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
    },
    /// DESCRIBE.
    Describe(Ident),
    /// EXPLAIN of a query or INSERTs.
    Explain(Box<Statement>),
    /// EXPLAIN ANALYZE of a query or INSERTs, which runs and measures them.
    Analyze(Box<Statement>),
    /// EXPLAIN ANALYZE JOB, with the job's name.
    AnalyzeJob(String),
    /// SHOW … LIKE: the rows of a SHOW or a DESCRIBE whose names match a pattern.
    Filtered(Box<Statement>, NameFilter),
    /// USE of the default catalog.
    Use,
    /// CREATE SECRET, DROP SECRET or SHOW SECRETS.
    Secret(SecretCommand),
    /// CREATE USER, ALTER USER, DROP USER or SHOW USERS.
    User(UserCommand),
    /// A statement that fills, changes, maintains or exports a table.
    Table(Box<TableCommand>),
    /// A statement about materialized views.
    Materialized(Box<ViewCommand>),
    /// A statement that controls transactions.
    #[doc(hidden)]
    Transaction(TransactionCommand),
    /// A statement about schemas, roles or privileges.
    #[doc(hidden)]
    Catalog(Box<CatalogCommand>),
}

/// A statement that fills, changes, maintains or exports a table.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum TableCommand {
    /// CREATE TABLE … AS.
    CreateAs {
        /// The clauses before AS.
        table: Box<CreateTable>,
        /// A column list without types, which orders the query's columns.
        order: Vec<Ident>,
        /// The query.
        query: Box<Query>,
    },
    /// An ALTER TABLE that changes the definition.
    Alter(TableName, Box<Alteration>),
    /// A statement about the stored data.
    Maintain(TableName, MaintenanceClause),
    /// DROP TABLE … PURGE.
    #[doc(hidden)]
    Purge {
        /// The statement without PURGE.
        drop: Drop,
        /// CASCADE.
        cascades: bool,
    },
    /// UPDATE, DELETE, or an INSERT with ON CONFLICT or RETURNING.
    #[doc(hidden)]
    Write(Box<Write>),
    /// A statement whose WITH clause has INSERT, UPDATE or DELETE.
    #[doc(hidden)]
    With(Box<WritingWith>),
    /// A statement about a sequence or a type, or another that migrations use.
    #[doc(hidden)]
    Object(Box<ObjectCommand>),
    /// COMMENT ON.
    #[doc(hidden)]
    Comment {
        /// The table or view.
        relation: Ident,
        /// The column, unless the comment is about the whole relation.
        column: Option<Ident>,
        /// The comment. `None` removes it.
        text: Option<String>,
    },
    /// COPY … TO.
    Copy {
        /// The query, which selects from the table in `COPY table TO`.
        query: Box<Query>,
        /// The file.
        path: Ident,
        /// The options. Keys without quotes, such as FORMAT, are in upper case.
        options: Vec<TableOption>,
    },
}

/// The table that a statement changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableName {
    /// The name.
    pub name: Ident,
    /// IF EXISTS.
    pub if_exists: bool,
}

/// A change to the definition of a table.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Alteration {
    /// ADD, of columns and perhaps a watermark.
    Add(Vec<ColumnClause>, Option<(Ident, Expr)>),
    /// MODIFY WATERMARK.
    ModifyWatermark(Ident, Expr),
    /// DROP WATERMARK.
    DropWatermark,
    /// SET, of options.
    Set(Vec<TableOption>),
    /// RESET, with the keys of options.
    Reset(Vec<Ident>),
    /// RENAME TO. The parser no longer produces it.
    Rename(Ident),
    /// DROP COLUMN.
    DropColumns(Vec<Ident>),
    /// Changes of columns and constraints. The parser produces these instead of `Add` and `DropColumns`.
    #[doc(hidden)]
    Actions(Vec<Action>),
}

/// An operation on the stored data of a table.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum MaintenanceClause {
    /// ALTER TABLE … COMPACT.
    Compact,
    /// ALTER TABLE … DROP PARTITION.
    DropPartitions {
        /// The columns and values of each PARTITION clause.
        partitions: Vec<Vec<(Ident, Expr)>>,
        /// IF EXISTS.
        if_exists: bool,
    },
    /// SHOW PARTITIONS, with the columns and values of its PARTITION clause.
    ShowPartitions(Vec<(Ident, Expr)>),
    /// TRUNCATE TABLE.
    Truncate,
    /// ALTER TABLE … REPAIR.
    Repair,
}

/// A statement about the cluster's secrets. Names are in lower case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretCommand {
    /// CREATE SECRET.
    Create {
        /// The name.
        name: String,
        /// The value.
        value: SecretValue,
        /// OR REPLACE and IF NOT EXISTS.
        mode: CreateMode,
    },
    /// DROP SECRET.
    Drop {
        /// The name.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
    },
    /// SHOW SECRETS.
    Show,
}

/// The value of a secret, which `Debug` does not print.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretValue(pub String);

impl std::fmt::Debug for SecretValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(rainstorm_core::secret::MASK)
    }
}

/// `[NOT] LIKE 'pattern'` after SHOW.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameFilter {
    /// The pattern.
    pub pattern: String,
    /// NOT.
    pub negated: bool,
    /// Whether the case of letters is ignored.
    pub ignores_case: bool,
}

/// The kind of object that SHOW lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Show {
    /// Tables and views.
    Tables,
    /// Views.
    Views,
    /// Functions.
    Functions,
    /// Jobs.
    Jobs,
    /// Nodes of the cluster.
    Members,
    /// Settings.
    Settings,
    /// Functions made by CREATE FUNCTION.
    UserFunctions,
    /// Catalogs, of which there is one.
    Catalogs,
    /// Databases, which are Flink's word for schemas.
    Databases,
    /// The catalog in use.
    CurrentCatalog,
    /// The database in use.
    CurrentDatabase,
}

/// The modifiers of a CREATE statement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CreateMode {
    /// OR REPLACE.
    pub or_replace: bool,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// TEMPORARY.
    pub temporary: bool,
}

/// CREATE TABLE.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateTable {
    /// The name.
    pub name: Ident,
    /// OR REPLACE, IF NOT EXISTS and TEMPORARY.
    pub mode: CreateMode,
    /// The columns.
    pub columns: Vec<ColumnClause>,
    /// WATERMARK FOR column AS expression.
    pub watermark: Option<(Ident, Expr)>,
    /// PRIMARY KEY.
    pub primary_key: Vec<Ident>,
    /// PARTITIONED BY.
    pub partitioned_by: Vec<Ident>,
    /// The options in WITH, and then those of LIKE.
    pub options: Vec<TableOption>,
    /// LIKE.
    pub like: Option<Ident>,
    /// COMMENT.
    pub comment: Option<String>,
}

/// A column in CREATE TABLE.
#[derive(Debug, Clone, PartialEq)]
pub struct ColumnClause {
    /// The name.
    pub name: Ident,
    /// Whether the column is physical, computed or metadata.
    pub kind: ColumnClauseKind,
    /// COMMENT.
    pub comment: Option<String>,
}

/// The definition of a column.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "there are few of them, and none on a hot path")]
pub enum ColumnClauseKind {
    /// `name TYPE [NOT NULL]`.
    Physical {
        /// The type.
        data_type: DataType,
        /// The type as declared, such as `VARCHAR(10)`.
        declared: String,
        /// Whether the column is nullable.
        nullable: bool,
    },
    /// `name AS expression`.
    Computed(Expr),
    /// `name TYPE [NOT NULL] METADATA [FROM 'key'] [VIRTUAL]`.
    Metadata {
        /// The type.
        data_type: DataType,
        /// The type as declared.
        declared: String,
        /// Whether the column is nullable.
        nullable: bool,
        /// The key, and whether the column is virtual.
        metadata: Metadata,
    },
}

/// A `'key' = 'value'` option in WITH or in a hint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableOption {
    /// The key.
    pub key: String,
    /// The value.
    pub value: String,
    /// The position of the key.
    pub key_span: Span,
    /// The position of the value.
    pub value_span: Span,
}

impl rainstorm_catalog::KeyValue for TableOption {
    fn to_pair(&self) -> (String, String) {
        (self.key.clone(), self.value.clone())
    }
}

/// CREATE VIEW.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateView {
    /// The name.
    pub name: Ident,
    /// OR REPLACE, IF NOT EXISTS and TEMPORARY.
    pub mode: CreateMode,
    /// The column names. If empty, the query's column names are used.
    pub columns: Vec<Ident>,
    /// The query.
    pub query: Box<Query>,
    /// The query's text.
    pub query_sql: String,
    /// COMMENT.
    pub comment: Option<String>,
}

/// CREATE FUNCTION … RETURN.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateFunction {
    /// The name.
    pub name: Ident,
    /// OR REPLACE, IF NOT EXISTS and TEMPORARY.
    pub mode: CreateMode,
    /// Names and types of the arguments.
    pub args: Vec<(Ident, DataType)>,
    /// The type of the result.
    pub return_type: DataType,
    /// The expression after RETURN.
    pub body: Expr,
    /// Present with LANGUAGE PYTHON. The body is then NULL.
    #[doc(hidden)]
    pub python: Option<std::sync::Arc<rainstorm_core::python::PythonFunction>>,
}

/// DROP.
#[derive(Debug, Clone, PartialEq)]
pub struct Drop {
    /// The kind of object to drop.
    pub kind: ObjectKind,
    /// The object's name.
    pub name: Ident,
    /// IF EXISTS.
    pub if_exists: bool,
    /// TEMPORARY: only a temporary object is dropped.
    pub temporary: bool,
}

/// INSERT INTO or INSERT OVERWRITE.
#[derive(Debug, Clone, PartialEq)]
pub struct Insert {
    /// The target table. Name resolution changes it to the declared spelling.
    pub table: Ident,
    /// The options from a hint, which apply to this INSERT only.
    pub options: Vec<TableOption>,
    /// The target columns. If empty, all physical columns are written in order.
    pub columns: Vec<Ident>,
    /// PARTITION (column = value, …).
    pub partition: Vec<(Ident, Expr)>,
    /// OVERWRITE.
    pub overwrite: bool,
    /// The query that produces the rows.
    pub source: Box<Query>,
}

/// A statement with its position in the script.
#[derive(Debug, Clone, PartialEq)]
pub struct ParsedStatement {
    /// The statement.
    pub statement: Statement,
    /// The span from its first token to its last.
    pub span: Span,
    /// The expression of the AS OF that ends a query or a SUBSCRIBE.
    #[doc(hidden)]
    pub as_of: Option<Box<Expr>>,
}
