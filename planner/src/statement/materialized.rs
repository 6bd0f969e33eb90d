//! The statements about materialized views.

use std::time::Duration;

use sqlparser::ast::Ident;

use super::{CreateView, Drop, TableName};

/// A statement about materialized views.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum ViewCommand {
    /// CREATE MATERIALIZED VIEW or TABLE, with its FRESHNESS.
    Create(CreateView, Option<Duration>),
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
