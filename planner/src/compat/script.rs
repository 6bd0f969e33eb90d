//! The planner's input, a [`Script`], and its output, a list of [`Step`]s.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use rainstorm_core::connector::TableOptions;
use rainstorm_core::connector::files::ExportSpec;
use rainstorm_core::connector::maintenance::Maintenance;
use rainstorm_core::graph::{BatchQuery, SinkSpec};
use rainstorm_core::semantics::Semantics;
use rainstorm_optimizer::steps::{self, PipelineStep};
#[doc(inline)]
pub use rainstorm_optimizer::steps::{
    JobPlan, QueryOutput, RUN_ID, Script, SortColumn, ViewAction, ViewStep,
};

use super::catalog::{Catalog, Relation, TableDefinition};
use super::statement::SecretCommand;
use super::user::UserCommand;

const ONLY_ON_LEADER: &str =
    "only the leader of a cluster can run this statement, so the script has no step for it";

/// One step of a planned script.
///
/// Steps run in order. Each starts when the previous one has finished, except that an unbounded
/// INSERT job keeps running alongside the steps after it.
///
/// A statement that none of these describes, such as FLUSH, becomes a [`Warning`](Self::Warning).
#[derive(Debug)]
pub enum Step {
    /// DDL or SET, which has already been applied to the session.
    Done {
        /// The confirmation to show to the user.
        message: String,
    },
    /// A statement that was accepted but may not do what the user expects.
    Warning {
        /// The warning to show to the user.
        message: String,
    },
    /// A result that the planner computed itself, such as that of EXPLAIN, DESCRIBE or SHOW TABLES.
    Rows(RecordBatch),
    /// SHOW JOBS, which the master answers.
    ShowJobs,
    /// SHOW MEMBERS, which the master answers.
    ShowMembers,
    /// ALTER JOB … SET PARALLELISM, which rescales a running job.
    AlterJob {
        /// The job, as in SHOW JOBS.
        name: String,
        /// The new number of subtasks per stage.
        parallelism: usize,
    },
    /// STOP JOB, which cancels a job and waits until it has stopped.
    StopJob {
        /// The job, as in SHOW JOBS.
        name: String,
    },
    /// A statement about secrets, which the master stores.
    Secret(SecretCommand),
    /// A statement about users, which the master stores.
    User(UserCommand),
    /// EXPLAIN ANALYZE JOB, for which the master shows the job's metrics.
    AnalyzeJob {
        /// The job, as in SHOW JOBS.
        name: String,
    },
    /// A SELECT over bounded tables that runs on DataFusion's batch engine.
    Batch {
        /// The query to run.
        query: Arc<BatchQuery>,
        /// The memory that its operators may use, from `state.memory-budget`.
        memory_budget_bytes: usize,
        /// Whether to show metrics instead of rows, for EXPLAIN ANALYZE.
        analyzed: bool,
    },
    /// A streaming job: the INSERTs of one step, or one SELECT.
    Job(Box<JobPlan>),
    /// A statement about the stored data of a table, which its sink runs.
    Maintain(Box<SinkSpec>, Maintenance),
    /// COPY: the rows of the next step go into this file, and not to the client. That step is a
    /// bounded query that only appends rows.
    Copy(Box<ExportSpec>),
    /// Confirms a table in a directory that the planner may have chosen. Any job that fills it is the
    /// previous step. If the script stops before this step, the caller should [undo](CreatedTable::undo) the definition.
    Created(CreatedTable),
    /// A change to the job of a materialized view, which the master makes.
    View(ViewStep),
    /// SUBSCRIBE, which the master answers.
    Subscribe(Box<Subscription>),
}

impl Step {
    /// Returns `None` for a step that only prepares the leader for later ones.
    pub(super) fn of(step: steps::Step) -> Option<Self> {
        use steps::Step as Own;
        let only_on_leader = || Self::Warning { message: ONLY_ON_LEADER.to_owned() };
        Some(match step {
            Own::Done { message } => Self::Done { message },
            Own::Warning { message } => Self::Warning { message },
            Own::Rows(rows) => Self::Rows(rows),
            Own::ShowJobs => Self::ShowJobs,
            Own::ShowMembers => Self::ShowMembers,
            Own::AlterJob { name, parallelism } => Self::AlterJob { name, parallelism },
            Own::StopJob { name } => Self::StopJob { name },
            Own::Secret(command) => Self::Secret(command),
            Own::User(command) => UserCommand::of(command).map_or_else(only_on_leader, Self::User),
            Own::AnalyzeJob { name } => Self::AnalyzeJob { name },
            Own::Batch { query, memory_budget_bytes, analyzed, .. } => {
                Self::Batch { query, memory_budget_bytes, analyzed }
            }
            Own::Job(plan) => Self::Job(plan),
            Own::Maintain(table, operation) => Self::Maintain(table, operation),
            Own::Copy(file) => Self::Copy(file),
            Own::Created(created) => Self::Created(CreatedTable {
                table: Arc::new((&*created.table).into()),
                replaced: created.replaced.as_ref().map(Relation::from),
                message: created.message,
            }),
            Own::View(step) => Self::View(step),
            Own::Subscribe(subscription) => Self::Subscribe(Box::new(Subscription {
                view: Arc::new((&*subscription.view).into()),
                files: subscription.files,
                schema: subscription.schema,
            })),
            Own::Reading(_) | Own::Pipeline(PipelineStep::CheckPython(_)) => return None,
            Own::DropJob { .. }
            | Own::Purge(_)
            | Own::Write(_)
            | Own::Flush
            | Own::Transaction(_)
            | Own::Pipeline(_) => only_on_leader(),
        })
    }
}

/// The rows and the changes of a materialized view.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Subscription {
    /// The view.
    pub view: Arc<TableDefinition>,
    /// The files of its served build. If they have a primary key, their first column is the row kind.
    /// The view's columns follow, and then any hidden key.
    pub files: TableOptions,
    /// The result: `op`, `checkpoint` and the view's columns.
    pub schema: SchemaRef,
}

/// A table that has been defined, but is not yet confirmed.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct CreatedTable {
    /// The definition.
    pub table: Arc<TableDefinition>,
    /// The definition that it has replaced.
    pub replaced: Option<Relation>,
    /// The confirmation to show to the user.
    pub message: String,
}

impl CreatedTable {
    /// Removes the table from a catalog, and brings back the definition that it has replaced.
    /// Returns `false`, and changes nothing, if its name has come to mean other data.
    pub fn undo(&self, catalog: &mut Catalog) -> bool {
        let created = steps::CreatedTable {
            table: Arc::new((&*self.table).into()),
            replaced: self.replaced.as_ref().map(Into::into),
            message: String::new(),
        };
        created.undo(catalog.typed_mut())
    }
}

/// A step, with the `statement-timeout` and the semantics that were set when it was planned.
#[derive(Debug)]
pub struct TimedStep {
    /// The step.
    pub step: Step,
    /// `None` if there is no timeout.
    pub timeout: Option<Duration>,
    /// The dialect, the time zone and the version, which a job's checkpoints record.
    pub semantics: Semantics,
}
