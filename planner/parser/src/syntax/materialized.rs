//! The statements about materialized views.

use std::time::Duration;

use sqlparser::ast::Ident;

use super::{CreateView, Drop, PipelineCommand, TableName};

/// A statement about materialized views.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum ViewCommand {
    /// CREATE MATERIALIZED VIEW or TABLE, with its FRESHNESS.
    Create(CreateView, Option<Duration>),
    /// The same with ON ERROR, given as the number of errors that the view may have.
    #[doc(hidden)]
    CreateOnError(CreateView, Option<Duration>, u64),
    /// DROP MATERIALIZED VIEW or TABLE.
    Drop {
        /// The view.
        view: TableName,
        /// CASCADE.
        cascades: bool,
    },
    /// DROP TABLE, VIEW or FUNCTION with CASCADE.
    DropWithDependents(Drop),
    /// ALTER or REFRESH MATERIALIZED VIEW.
    Alter(TableName, ViewAlteration),
    /// SHOW MATERIALIZED VIEWS or TABLES.
    Show,
    /// SUBSCRIBE.
    Subscribe(Ident),
    /// A statement about the indexes of tables and views.
    #[doc(hidden)]
    Index(IndexCommand),
    /// FLUSH.
    #[doc(hidden)]
    Flush,
    /// A statement that changes a running view, a sink or a shared source.
    #[doc(hidden)]
    Pipeline(Box<PipelineCommand>),
}

/// A statement about indexes.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IndexCommand {
    /// CREATE INDEX.
    Create {
        /// The table or materialized view.
        relation: Ident,
        /// The index.
        index: IndexClause,
    },
    /// DROP INDEX.
    Drop {
        /// The index.
        name: Ident,
        /// IF EXISTS.
        if_exists: bool,
    },
    /// SHOW INDEXES, of one table or view, or of all.
    Show(Option<Ident>),
}

/// A change to the job of a materialized view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ViewAlteration {
    /// SUSPEND.
    Suspend,
    /// RESUME.
    Resume,
    /// REFRESH, which computes the view again from the beginning.
    Refresh,
    /// REFRESH with FORCE, which accepts that the inputs have lost rows that the view has read.
    ForcedRefresh,
}

/// An index as a statement declares it.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IndexClause {
    /// Its name, unless the planner is to choose one.
    pub name: Option<Ident>,
    pub if_not_exists: bool,
    pub columns: Vec<Ident>,
    pub included: Vec<Ident>,
    pub declaration: rainstorm_catalog::IndexDeclaration,
    pub unique: Option<rainstorm_catalog::Uniqueness>,
}
