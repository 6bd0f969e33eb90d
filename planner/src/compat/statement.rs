//! The syntax trees of statements, as release 0.2.0 declared them. No function returns them.

use arrow::datatypes::DataType;
#[doc(inline)]
pub use rainstorm_parser::syntax::{
    Alteration, ColumnClause, ColumnClauseKind, CreateMode, CreateTable, CreateView, Drop, Insert,
    MaintenanceClause, Metadata, NameFilter, ObjectKind, SecretCommand, SecretValue, Show,
    TableCommand, TableName, TableOption, ViewAlteration, ViewCommand,
};
use sqlparser::ast::{Expr, Ident, Query};
use sqlparser::tokenizer::Span;

use super::user::UserCommand;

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
    /// USE of the only catalog or database.
    Use,
    /// CREATE SECRET, DROP SECRET or SHOW SECRETS.
    Secret(SecretCommand),
    /// CREATE USER, ALTER USER, DROP USER or SHOW USERS.
    User(UserCommand),
    /// A statement that fills, changes, maintains or exports a table.
    Table(Box<TableCommand>),
    /// A statement about materialized views.
    Materialized(Box<ViewCommand>),
}

/// A statement with its position in the script.
#[derive(Debug, Clone, PartialEq)]
pub struct ParsedStatement {
    /// The statement.
    pub statement: Statement,
    /// The span from its first token to its last.
    pub span: Span,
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
}
