//! The planner's input, a [`Script`], and its output, a list of [`Step`]s.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_catalog::{Catalog, Relation, TableDefinition};
use rainstorm_core::connector::TableOptions;
use rainstorm_core::connector::files::ExportSpec;
use rainstorm_core::connector::maintenance::Maintenance;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::graph::{BatchQuery, ChangelogMode, JobGraph, SinkSpec};
use rainstorm_core::semantics::Semantics;
use rainstorm_parser::settings::ReadSettings;
use rainstorm_parser::syntax::SecretCommand;
use rainstorm_parser::transaction::TransactionStep;
use rainstorm_parser::users::UserCommand;

use crate::verify::{RowCheck, Verify};
use crate::write::WritePlan;

/// The variable that tells one run of a script from all others. It is part of the directories that
/// CREATE TABLE AS chooses, so a run that is planned again must have the same value. An empty value
/// means that the run continues one whose value is unknown. By default it is random.
pub const RUN_ID: &str = "id of the run";
/// The variable of a script whose client cannot take an unbounded result. A query that would be
/// refused then reads the present rows of its `http` tables.
#[doc(hidden)]
pub const WHOLE_RESULT: &str = "whole result";
/// The variable of a script whose listings are read by a person. SHOW TABLES then names no connector
/// for a table that was created without one. Its name has no space, so that any user may set it.
#[doc(hidden)]
pub const FOR_DISPLAY: &str = "rainstorm.for-display";

/// For how long a new cluster keeps the files of dropped tables.
#[doc(hidden)]
pub const DROPPED_TABLE_RETENTION: Duration = Duration::from_hours(7 * 24);

/// A SQL script with the context that is needed to interpret it.
#[derive(Debug, Clone, Default)]
pub struct Script {
    /// The statements, separated by semicolons.
    pub text: String,
    /// Directory that relative `path` options are resolved against (absolute).
    pub base_directory: String,
    /// `${NAME}` variables.
    pub variables: BTreeMap<String, String>,
}

/// One step of a planned script.
///
/// Steps run in order. Each starts when the previous one has finished, except that an unbounded
/// INSERT job keeps running alongside the steps after it.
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
    /// DROP JOB, which removes a stopped job with its checkpoints.
    DropJob {
        /// The name of the job's script.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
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
        /// Where it runs.
        placement: rainstorm_parser::settings::Placement,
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
    /// Deletes the directory of a table that DROP TABLE … PURGE has removed.
    Purge(Purge),
    /// An INSERT, UPDATE or DELETE that the master commits itself.
    Write(Box<WritePlan>),
    /// A change to the job of a materialized view, which the master makes.
    View(ViewStep),
    /// SUBSCRIBE, which the master answers.
    Subscribe(Box<Subscription>),
    /// The later steps read with these settings.
    Reading(ReadSettings),
    /// FLUSH, which waits until all views have every acknowledged write.
    Flush,
    /// A change to the transaction of the session.
    Transaction(TransactionStep),
    /// A change to a running view, or a step about sinks or shared sources, which the master runs.
    Pipeline(PipelineStep),
}

impl ViewStep {
    /// Creates the step of a statement.
    #[doc(hidden)]
    #[must_use]
    pub fn new(name: String, id: String, action: ViewAction) -> Self {
        Self { name, id, action, is_forced: false, is_implied: false }
    }
}

/// A step that changes or describes a running pipeline. Views are named by their ids.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub enum PipelineStep {
    /// Builds a draft from what its original has stored. A transient draft is first added to the catalog,
    /// and is then applied.
    Draft {
        /// The draft.
        draft: Arc<TableDefinition>,
        /// KEEP STATE.
        keeps_state: bool,
        /// Whether the step only says what it would do.
        explains: bool,
    },
    /// Replaces the original of this draft.
    Apply(String),
    /// SHOW DIFF.
    Diff {
        /// The view and its draft.
        views: [Arc<TableDefinition>; 2],
        /// `op`, and then the columns that both have. One whose type differs is a string.
        schema: SchemaRef,
    },
    /// SHOW SINKS, of these sinks.
    ShowSinks(Vec<String>),
    /// SHOW SOURCES.
    ShowSources,
    /// FLUSH SOURCE, of the source with this id.
    FlushSource(String),
    /// VERIFY.
    Verify(Arc<Verify>),
    /// Warns if the table of a new sink has more rows than its relation. Both queries count rows.
    WarnOfOtherRows(Arc<RowCheck>),
    /// Sets for how long a relation keeps its changes.
    SetHistory(Arc<Definition>, Duration),
    /// Does nothing. The master checks the new function before the script begins.
    CheckPython(Arc<rainstorm_core::python::PythonFunction>),
    /// Creates a table in an external catalog.
    CreateExternal {
        /// The table.
        table: Arc<TableDefinition>,
        /// IF NOT EXISTS.
        if_not_exists: bool,
    },
    /// SHOW HISTORY.
    ShowHistory(Arc<Definition>),
    /// EXPLAIN STATUS.
    Status(PipelineId),
    /// RESET WATERMARK.
    ResetWatermark(PipelineId),
    /// Names a dropped table. If the same script has created it, no commit of the catalog records it.
    Dropped(rainstorm_catalog::DroppedTable),
    /// Confirms a table that UNDROP has put back. The master keeps its directory from expiring meanwhile.
    Undrop(Purge),
    /// Sets for how long the files of dropped tables are kept. With `None`, they never expire.
    SetRetention(Option<Duration>),
    /// Ends the session with this id.
    TerminateSession(i64),
    /// Waits until a shared source has acted on the catalog.
    Source {
        /// The id of the source.
        id: String,
        /// The numbers of the tables that must be served, each with the least generation.
        awaited: Vec<(u64, u64)>,
        /// Whether the statement has created the source, and so drops it if that cannot begin.
        is_new: bool,
    },
}

/// Identifies something that runs.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub enum PipelineId {
    /// A materialized view or a sink, by its id.
    View(String),
    /// A shared source, by its id.
    Source(String),
    /// A job, by its id or the name of its script.
    Job(String),
}

/// The directory of a dropped table, which the planner had chosen.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Purge {
    /// The table's name.
    pub table: String,
    /// The URL of the directory.
    pub directory: String,
}

/// A change to the job of a materialized view.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ViewStep {
    /// The view's name.
    pub name: String,
    /// The view's id.
    pub id: String,
    /// The change.
    pub action: ViewAction,
    /// Whether a build may start although the inputs have lost rows that the view has read.
    pub is_forced: bool,
    /// Whether the catalog already asks for the build, because the previous step is the first UPDATE or
    /// DELETE of an input. This step only waits for it.
    #[doc(hidden)]
    pub is_implied: bool,
}

/// What a [`ViewStep`] does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ViewAction {
    /// Starts the build with this number, and waits until readers see it.
    Build(u64),
    /// Stops the job, and keeps its checkpoints.
    Suspend,
    /// Starts the job again.
    Resume,
    /// Waits until the jobs and the files of a view that has left the catalog are gone.
    Remove,
}

/// The rows and the changes of a materialized view or a table.
#[derive(Debug, Clone)]
pub struct Subscription {
    /// The view.
    pub view: Arc<TableDefinition>,
    /// The files of its served build. If they have a primary key, their first column is the row kind.
    /// The view's columns follow, and then any hidden key.
    pub files: TableOptions,
    /// The result: `op`, `checkpoint` or `timestamp`, and the subscribed columns.
    pub schema: SchemaRef,
    /// What is sent.
    #[doc(hidden)]
    pub options: SubscriptionOptions,
}

impl Subscription {
    /// Returns the columns of the result that come from the relation, as that stores them.
    #[doc(hidden)]
    #[must_use]
    pub fn columns(&self) -> arrow::datatypes::Fields {
        let fields = self.schema.fields();
        self.view.stored_fields(&fields[2..fields.len() - usize::from(self.options.has_position)])
    }
}

/// The clauses of a SUBSCRIBE.
#[doc(hidden)]
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct SubscriptionOptions {
    /// WHERE.
    pub filter: Option<RowFilter>,
    /// Whether changes are numbered by checkpoints and not by timestamps. Those of several may be summed.
    pub has_checkpoints: bool,
    /// Whether the rows precede the changes.
    pub has_snapshot: bool,
    /// Whether rows mark a timestamp as complete.
    pub has_progress: bool,
    /// The timestamp after which the changes begin, unless that is the present.
    pub as_of: Option<Timestamp>,
    /// The origin that came with `as_of`, if that is a position.
    pub origin: Option<String>,
    /// Whether the last column has the position of each row that marks a timestamp as complete.
    pub has_position: bool,
}

/// The WHERE of a SUBSCRIBE.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct RowFilter {
    /// The columns over which its expressions are evaluated.
    pub columns: SchemaRef,
    /// The condition, which is never NULL.
    pub condition: Arc<dyn PhysicalExpr>,
    /// The keys of all rows that can pass, if they are known.
    pub keys: Option<WantedKeys>,
}

/// An expression, and the values that it has for the rows that a filter can pass.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct WantedKeys {
    /// The expression.
    pub key: Arc<dyn PhysicalExpr>,
    /// The name of the column, if the expression is one.
    pub column: Option<String>,
    /// The values. Equal values have equal bytes.
    pub values: ArrayRef,
}

/// A table that has been defined, but is not yet confirmed.
#[derive(Debug, Clone)]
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
        let TableDefinition { name, connector, options, .. } = &*self.table;
        let Some(now) = catalog.relation(name).and_then(Relation::table) else { return false };
        let is_same = (&now.name, &now.connector, now.options.get("path"))
            == (name, connector, options.get("path"));
        match &self.replaced {
            _ if !is_same => {}
            Some(replaced) => catalog.put_relation(replaced.clone()),
            None => catalog.remove_exact_relation(name),
        }
        is_same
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
    /// The pool of its job.
    pub pool: rainstorm_base::pool::Pool,
}

/// A planned streaming job.
#[derive(Debug)]
pub struct JobPlan {
    /// The graph to run.
    pub graph: JobGraph,
    /// The job's name, from `pipeline.name`.
    pub name: Option<String>,
    /// The names of the tables that the job writes. Empty for a SELECT.
    pub inserts: Vec<String>,
    /// Whether the job finishes by itself, because its sources are bounded or it reaches a LIMIT.
    pub bounded: bool,
    /// How the client presents the rows, if the job is a SELECT.
    pub query: Option<QueryOutput>,
    /// Warnings for the user, for example about unbounded state without a TTL.
    pub warnings: Vec<String>,
    /// Whether to show metrics instead of rows, for EXPLAIN ANALYZE.
    pub analyzed: bool,
}

/// How a client presents the rows of a SELECT.
#[derive(Debug, Clone)]
pub struct QueryOutput {
    /// The columns that the client receives. The first `visible` are shown; the rest are sort keys.
    pub schema: SchemaRef,
    /// How many columns are shown.
    pub visible: usize,
    /// Whether rows can be retracted.
    pub changelog: ChangelogMode,
    /// The columns that identify the row to which a change applies, if they are known.
    pub upsert_key: Option<Vec<usize>>,
    /// ORDER BY, applied to the final rows of a bounded query or the current rows of a Top-N.
    pub order_by: Vec<SortColumn>,
    /// OFFSET, applied after ORDER BY.
    pub offset: usize,
    /// LIMIT, applied after OFFSET.
    pub limit: Option<usize>,
    /// Whether the query reads a pipe or standard input, which may stay open indefinitely.
    pub reads_pipe: bool,
}

/// One column of an ORDER BY.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SortColumn {
    /// Index in [`QueryOutput::schema`].
    pub index: usize,
    /// DESC.
    pub descending: bool,
    /// NULLS FIRST.
    pub nulls_first: bool,
}
