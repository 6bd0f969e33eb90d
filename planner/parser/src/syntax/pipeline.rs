//! The statements that change a running view, and those about sinks and shared sources.

use std::time::Duration;

use sqlparser::ast::{Expr, Ident};

use super::{CreateMode, CreateView, Statement, TableName, TableOption, ViewCommand};

/// A statement that changes a pipeline while it runs.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum PipelineCommand {
    /// Another query for a materialized view.
    Replace(Replacement),
    /// ALTER MATERIALIZED VIEW … APPLY, of a draft.
    Apply(TableName),
    /// SHOW DIFF, of a draft.
    Diff(Ident),
    /// ALTER MATERIALIZED VIEW … SET FRESHNESS, PARALLELISM, POOL or ON ERROR.
    Configure(TableName, ViewSetting),
    /// CREATE SINK.
    CreateSink(CreateSink),
    /// ALTER SINK … SUSPEND (`true`) or RESUME.
    SuspendSink(TableName, bool),
    /// DROP SINK.
    DropSink(TableName),
    /// SHOW SINKS.
    ShowSinks,
    /// A statement about the shared source with this name.
    Source(TableName, SourceCommand),
    /// SHOW SOURCES.
    ShowSources,
    /// VERIFY MATERIALIZED VIEW or VERIFY SINK.
    Verify {
        /// The view or the sink.
        name: Ident,
        /// Whether it is a sink.
        is_sink: bool,
        /// REPAIR.
        repairs: bool,
        /// DELETE EXTRA ROWS.
        deletes_extra_rows: bool,
    },
    /// SUBSCRIBE with columns, a WHERE or options.
    Subscribe(Subscribe),
    /// ALTER … SET HISTORY, or with zero RESET HISTORY.
    SetHistory(TableName, Duration),
    /// SHOW HISTORY.
    ShowHistory(Ident),
    /// TERMINATE SESSION.
    TerminateSession(i64),
    /// EXPLAIN STATUS.
    Status(PipelineName),
    /// ALTER … RESET WATERMARK.
    ResetWatermark(PipelineName),
}

/// The name of something that runs.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum PipelineName {
    /// A materialized view or a sink. If there is none with this name, a source or a job.
    Any(Ident),
    /// A shared source.
    Source(Ident),
    /// A job.
    Job(String),
}

/// SUBSCRIBE.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct Subscribe {
    /// The table or the materialized view.
    pub relation: Ident,
    /// The columns, or none for all.
    pub columns: Vec<Ident>,
    /// WHERE.
    pub filter: Option<Expr>,
    /// The option SNAPSHOT.
    pub has_snapshot: Option<bool>,
    /// The option PROGRESS.
    pub has_progress: bool,
    /// The option POSITION.
    pub has_position: bool,
}

impl Subscribe {
    pub fn to(relation: Ident) -> Self {
        Self {
            relation,
            columns: Vec::new(),
            filter: None,
            has_snapshot: None,
            has_progress: false,
            has_position: false,
        }
    }
}

/// CREATE OR REPLACE MATERIALIZED VIEW, ALTER MATERIALIZED VIEW … AS, or the creation of a draft.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct Replacement {
    /// The view or the draft, with the new query.
    pub create: CreateView,
    /// FRESHNESS.
    pub freshness: Option<Duration>,
    /// The view that a draft REPLACES.
    pub original: Option<Ident>,
    /// KEEP STATE.
    pub keeps_state: bool,
    /// ON ERROR, as the number of errors that the view may have.
    pub error_limit: Option<u64>,
}

/// A property of a view that can change without a rebuild.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ViewSetting {
    /// FRESHNESS.
    Freshness(Duration),
    /// PARALLELISM.
    Parallelism(u64),
    /// POOL.
    Pool(rainstorm_base::pool::Pool),
    /// ON ERROR, as the number of errors that the view may have.
    ErrorLimit(u64),
}

/// CREATE SINK.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct CreateSink {
    /// Its name.
    pub name: Ident,
    /// OR REPLACE and IF NOT EXISTS.
    pub mode: CreateMode,
    /// The relation whose rows it writes.
    pub from: Ident,
    /// PRIMARY KEY, if it is not that of the relation.
    pub key: Vec<Ident>,
    /// FRESHNESS.
    pub freshness: Option<Duration>,
    /// The options of the external table.
    pub options: Vec<TableOption>,
}

/// A statement about one shared source.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum SourceCommand {
    /// CREATE SOURCE.
    Create {
        /// IF NOT EXISTS.
        if_not_exists: bool,
        /// The options of the database.
        options: Vec<TableOption>,
        /// FOR TABLES, or `None` for all.
        tables: Option<Vec<RemoteTable>>,
    },
    /// ADD TABLE, or ADD ALL TABLES.
    Add(Option<Vec<RemoteTable>>),
    /// DROP TABLE, and whether it has CASCADE.
    Remove(Vec<Ident>, bool),
    /// REFRESH TABLE, or without tables REFRESH, which begins at another position of the log.
    Refresh(Vec<Ident>),
    /// SET.
    Set(Vec<TableOption>),
    /// ALTER TABLE … SET.
    SetTable(Ident, Vec<TableOption>),
    /// FLUSH SOURCE.
    Flush,
    /// VERIFY SOURCE, and whether it has REPAIR.
    Verify(bool),
    /// DROP SOURCE, and whether it has CASCADE.
    Drop(bool),
    /// SHOW CREATE SOURCE.
    ShowCreate,
}

/// A table of another database.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct RemoteTable {
    /// WITH.
    pub options: Vec<TableOption>,
    /// Its schema there, unless that is the source's default.
    pub schema: Option<Ident>,
    /// Its name there.
    pub name: Ident,
    /// Its name here, if that differs.
    pub alias: Option<Ident>,
}

impl Statement {
    /// Returns the new query of a materialized view, if the statement has one.
    pub fn replacement(&self) -> Option<&Replacement> {
        let Self::Materialized(command) = self else { return None };
        let ViewCommand::Pipeline(command) = &**command else { return None };
        if let PipelineCommand::Replace(replacement) = &**command {
            Some(replacement)
        } else {
            None
        }
    }

    /// Returns the clauses of a SUBSCRIBE.
    pub fn subscription(&self) -> Option<Subscribe> {
        let Self::Materialized(command) = self else { return None };
        match &**command {
            ViewCommand::Subscribe(name) => Some(Subscribe::to(name.clone())),
            ViewCommand::Pipeline(command)
                if let PipelineCommand::Subscribe(clauses) = &**command =>
            {
                Some(clauses.clone())
            }
            _ => None,
        }
    }

    /// Returns the SUBSCRIBE with these clauses.
    pub fn subscribing(clauses: Subscribe) -> Self {
        let command = Box::new(PipelineCommand::Subscribe(clauses));
        Self::Materialized(Box::new(ViewCommand::Pipeline(command)))
    }

    /// Returns the definition, the freshness and the limit of errors of a plain CREATE MATERIALIZED VIEW.
    pub fn new_view(&self) -> Option<(&CreateView, Option<Duration>, Option<u64>)> {
        let Self::Materialized(command) = self else { return None };
        match &**command {
            ViewCommand::Create(create, freshness) => Some((create, *freshness, None)),
            ViewCommand::CreateOnError(create, freshness, limit) => {
                Some((create, *freshness, Some(*limit)))
            }
            _ => None,
        }
    }
}

impl ViewCommand {
    /// Returns the definition that the command creates, or gives to an existing view.
    pub fn definition(&self) -> Option<&CreateView> {
        match self {
            Self::Create(create, _) | Self::CreateOnError(create, ..) => Some(create),
            Self::Pipeline(it) if let PipelineCommand::Replace(it) = &**it => Some(&it.create),
            _ => None,
        }
    }

    /// Like [`definition`](Self::definition), to change it.
    pub fn definition_mut(&mut self) -> Option<&mut CreateView> {
        match self {
            Self::Create(create, _) | Self::CreateOnError(create, ..) => Some(create),
            Self::Pipeline(command) => match &mut **command {
                PipelineCommand::Replace(replacement) => Some(&mut replacement.create),
                _ => None,
            },
            _ => None,
        }
    }
}
