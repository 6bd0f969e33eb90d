//! The job graph: stages of operators, connected by edges.
//!
//! The planner builds a [`JobGraph`], the cluster sends it to workers, and tasks run
//! it. It is independent of any process: expressions are DataFusion physical expressions over their
//! operator's input, and connectors are given by name and options.

mod aggregate_call;
mod change_sources;
mod changelog;
mod check;
mod dataflow;
mod explain;
mod facts;
mod fields;
mod identity;
mod join;
mod letter_column;
mod operator;
mod order;
mod query_table;
mod rejects;
pub(crate) mod request;
mod restart;
mod two_phase;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::SchemaRef;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_expr::PhysicalExpr;

pub use self::aggregate_call::AggregateCall;
#[doc(hidden)]
pub use self::aggregate_call::{LateAggregate, PreparedCall};
pub use self::change_sources::CONTROL_COLUMNS;
pub use self::changelog::{ChangelogMode, Emit};
pub use self::dataflow::{Node, NodeKind};
pub use self::facts::{ColumnOrigins, Facts, RequiredDistribution};
pub use self::fields::Value;
pub use self::identity::canonical::data_type as canonical_type;
#[doc(hidden)]
pub use self::identity::canonical::expression as canonical_expression;
pub use self::identity::clauses::Clauses;
#[doc(hidden)]
pub use self::identity::ids_of;
pub use self::identity::lineage::{Lineage, Term, lineages};
pub use self::identity::{hash_of, structural_ids};
#[doc(hidden)]
pub use self::letter_column::LetterColumn;
pub use self::operator::*;
pub use self::order::SortKey;
#[doc(hidden)]
pub use self::order::is_order_sensitive;
pub use self::query_table::QueryTable;
pub use self::rejects::{RowCheck, SideOutput};
#[doc(hidden)]
pub use self::request::keys::{CHANGES_BY_KEY, DATA_IDENTITY, EMITS_CHANGES, FEEDS_LOOKUPS};
pub use self::request::{OverwriteClause, ScanChanges, ScanRequest, SinkRequest, TargetRead};
pub use self::restart::RestartStrategy;
#[doc(hidden)]
pub use self::two_phase::split_group_aggregates;
pub use self::two_phase::split_window_aggregates;
pub use self::window::{Window, WindowSpec};
use crate::{Opaque, OperatorId, StageId};

/// The table option that selects the kinds of changes in a changelog file: `all` or `upsert`.
#[doc(hidden)]
pub const CHANGELOG_MODE_OPTION: &str = "changelog.mode";

/// A DAG of stages. Stages are in topological order: every edge leads to a later stage.
#[derive(Debug, Clone)]
pub struct JobGraph {
    /// The stages; a [`StageId`] is an index into them.
    pub stages: Vec<Stage>,
    /// The edges between them.
    pub edges: Vec<Edge>,
    /// The runtime settings.
    pub settings: JobSettings,
}

/// The runtime settings of a job, taken from its session. Each field names its setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobSettings {
    /// `execution.checkpointing.interval`: the time between checkpoints; `None` takes only the
    /// final one. A shorter interval means less replay after a failure, and more files.
    pub checkpoint_interval: Option<Duration>,
    /// `table.exec.source.idle-timeout`: how long a split can be without rows before it stops
    /// holding back the watermark; `None` disables idleness.
    pub idle_timeout: Option<Duration>,
    /// `table.exec.source.stays-open`: how long bounded sources stay open after their last row, so
    /// that users and tests can see the output before the end of input. It does not apply to the
    /// table of a `LookupJoin`, which must be read completely first.
    pub stays_open: Option<Duration>,
    /// `execution.buffer-timeout`: how long rows may wait for their batch to fill. A shorter
    /// timeout means lower latency and smaller batches.
    pub buffer_timeout: Duration,
    /// `state.memory-budget`: bytes of state that one worker may hold for the job.
    pub memory_budget_bytes: usize,
    /// `table.exec.state.ttl`: how long unused state is retained; `None` retains it forever.
    pub state_ttl: Option<Duration>,
    /// `pipeline.max-parallelism`: the number of key groups. It is fixed for the life of a job's
    /// state and limits the parallelism.
    pub key_groups: u16,
    /// `restart-strategy`: how the job restarts after a failure.
    pub restarts: RestartStrategy,
    /// How many consecutive checkpoints may fail before the job fails; `None` for no limit.
    pub failed_checkpoints_max: Option<u32>,
}

impl JobSettings {
    /// The default of `pipeline.max-parallelism`. It divides evenly among 200 subtasks, and within a
    /// seventh among any other number. [`Default`] has that of release 0.2 and earlier.
    #[doc(hidden)]
    pub const SQL_KEY_GROUPS: u16 = 1600;
}

impl Default for JobSettings {
    fn default() -> Self {
        Self {
            checkpoint_interval: Some(Duration::from_secs(10)),
            idle_timeout: None,
            stays_open: None,
            buffer_timeout: Duration::from_millis(5),
            memory_budget_bytes: crate::memory::NO_JOB_LIMIT,
            state_ttl: None,
            key_groups: 256,
            restarts: RestartStrategy::default(),
            failed_checkpoints_max: None,
        }
    }
}

/// A chain of operators that run in one task without queues between them.
///
/// Its input is a source or incoming edges, and its output is a sink or outgoing edges.
#[derive(Debug, Clone)]
pub struct Stage {
    /// The index of the stage in the graph.
    pub id: StageId,
    /// The number of subtasks, at least 1.
    pub parallelism: usize,
    /// The source; `None` if the input arrives over edges.
    pub source: Option<SourceSpec>,
    /// The operators; only the first may have more than one input port.
    pub chain: Vec<OperatorNode>,
    /// The sink; `None` if the output leaves over edges.
    pub sink: Option<SinkSpec>,
}

/// A stream between two stages.
#[derive(Debug, Clone)]
pub struct Edge {
    /// The sending stage.
    pub from: StageId,
    /// The receiving stage.
    pub to: StageId,
    /// The input port of the receiving chain's first operator. Several edges into one port are a
    /// UNION ALL.
    pub port: usize,
    /// How rows are distributed among the receiving subtasks.
    pub partitioning: Partitioning,
    /// The schema of the rows.
    pub schema: SchemaRef,
    /// Whether rows carry weights.
    pub changelog: ChangelogMode,
}

/// How rows are divided among the receiving subtasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Partitioning {
    /// Subtask n sends to subtask n; both stages have the same parallelism.
    Forward,
    /// By the key group of the hash of these columns.
    Hash(Vec<usize>),
    /// Whole batches go to the subtasks in turn.
    RoundRobin,
    /// Every subtask gets every row.
    Broadcast,
}

/// An operator in a job graph, with its id and schemas.
#[derive(Debug, Clone, PartialEq)]
pub struct OperatorNode {
    /// The id under which checkpoints store its state.
    pub id: OperatorId,
    /// The kind of operator and its parameters.
    pub spec: OperatorSpec,
    /// The schema of each input port.
    pub inputs: Vec<SchemaRef>,
    /// The schema of the output.
    pub output: SchemaRef,
}

/// The source of a stage: a table scan or a batch query.
#[derive(Debug, Clone, PartialEq)]
pub struct SourceSpec {
    /// The id under which checkpoints store the positions of its splits.
    pub id: OperatorId,
    /// The table's name.
    pub table: String,
    /// The connector's name, as in `'connector' = 'nexmark'`.
    pub connector: String,
    /// The other WITH options, validated, and the encoded [request](Self::request).
    pub options: BTreeMap<String, String>,
    /// All physical columns that the table declares.
    pub table_schema: SchemaRef,
    /// The columns to produce: a subset of `table_schema` in its order, with struct columns
    /// themselves narrowed to the fields that are used.
    pub schema: SchemaRef,
    /// Pushed-down predicates over `table_schema`, which the connector enforces. Their columns need
    /// not be in `schema`.
    pub filters: Vec<Arc<dyn PhysicalExpr>>,
    /// A pushed-down limit: the number of rows after which each split may stop.
    pub limit: Option<u64>,
    /// `Project` and `Filter` operators that run before watermark generation: computed columns, and
    /// operators pushed below the watermark.
    pub prepare: Vec<OperatorNode>,
    /// How watermarks are generated; `None` if no operator needs them.
    pub watermark: Option<WatermarkSpec>,
    /// The batch query that produces the rows instead of a connector.
    pub query: Option<Arc<BatchQuery>>,
}

/// A query over bounded tables, run by DataFusion's batch engine.
#[derive(Debug, Clone, PartialEq)]
pub struct BatchQuery {
    /// The optimised plan. Each scan reads a [`QueryTable`].
    pub plan: Opaque<LogicalPlan>,
    /// The number of partitions that are processed in parallel.
    pub parallelism: usize,
}

/// `WATERMARK FOR time AS expr`.
///
/// The watermark of a split is the maximum of the expression over its rows, minus one millisecond.
/// Rows at exactly that maximum are therefore not late, as in Flink.
#[derive(Debug, Clone)]
pub struct WatermarkSpec {
    /// Index of the event-time column in the output of [`SourceSpec::prepare`].
    pub time: usize,
    /// A timestamp expression over the same rows.
    pub expr: Arc<dyn PhysicalExpr>,
}

// Written by hand because the derived implementation would move `expr` out of `other`.
impl PartialEq for WatermarkSpec {
    fn eq(&self, other: &Self) -> bool {
        self.time == other.time && self.expr.eq(&other.expr)
    }
}

/// The sink of a stage.
#[derive(Debug, Clone)]
pub struct SinkSpec {
    /// The id under which checkpoints store its committables.
    pub id: OperatorId,
    /// The table's name.
    pub table: String,
    /// The destination of the rows.
    pub target: SinkTarget,
    /// The schema of the input.
    pub schema: SchemaRef,
    /// Whether the input contains retractions.
    pub changelog: ChangelogMode,
    /// The columns that identify the row that a change affects, if known. At most one row exists
    /// per key; an empty key means at most one row in total.
    pub upsert_key: Option<Vec<usize>>,
}

/// The destination of a sink's rows.
#[derive(Debug, Clone)]
pub enum SinkTarget {
    /// A table, written by a connector.
    Connector {
        /// The connector's name.
        connector: String,
        /// The other WITH options, validated, and the encoded [`SinkRequest`].
        options: BTreeMap<String, String>,
        /// INSERT OVERWRITE: the job's rows replace the table's when it finishes.
        overwrite: bool,
        /// PARTITIONED BY columns, as indices.
        partition_by: Vec<usize>,
        /// PRIMARY KEY columns, as indices.
        primary_key: Vec<usize>,
    },
    /// The client that runs the query.
    Client,
}

impl JobGraph {
    /// Returns a stage. Panics if `id` is not in this graph.
    #[must_use]
    pub fn stage(&self, id: StageId) -> &Stage {
        &self.stages[id.index()]
    }

    /// Returns the edges that lead to a stage, in the order in which they were added.
    pub fn inputs(&self, id: StageId) -> impl Iterator<Item = &Edge> {
        self.edges.iter().filter(move |edge| edge.to == id)
    }

    /// Returns the edges that leave a stage, in the order in which they were added, without its
    /// [side outputs](Self::side_outputs).
    pub fn outputs(&self, id: StageId) -> impl Iterator<Item = &Edge> {
        self.edges.iter().filter(move |edge| edge.from == id && edge.side_output().is_none())
    }

    /// Returns the source stages that can stop early, because every path from them leads to a
    /// `satisfied` stage, such as one whose `LIMIT` is reached.
    #[must_use]
    pub fn needless_sources(&self, satisfied: &BTreeSet<StageId>) -> BTreeSet<StageId> {
        let mut needed = BTreeSet::new();
        for stage in self.stages.iter().rev() {
            let feeds_needed = || self.outputs(stage.id).any(|edge| needed.contains(&edge.to));
            if !satisfied.contains(&stage.id) && (stage.sink.is_some() || feeds_needed()) {
                needed.insert(stage.id);
            }
        }
        let sources = self.stages.iter().filter(|stage| stage.source.is_some());
        sources.map(|stage| stage.id).filter(|id| !needed.contains(id)).collect()
    }

    /// Returns how long the source of a stage stays open after its last row.
    #[doc(hidden)]
    pub fn stays_open(&self, id: StageId) -> Option<Duration> {
        self.settings.stays_open.filter(|_| !self.is_table_of_lookup(id))
    }

    /// Returns whether a stage feeds the input that a lookup join reads to its end first.
    #[must_use]
    pub fn is_table_of_lookup(&self, id: StageId) -> bool {
        let is_lookup = |edge: &Edge| {
            let first = self.stage(edge.to).chain.first();
            first.is_some_and(|node| matches!(node.spec, OperatorSpec::LookupJoin(_)))
        };
        self.outputs(id).any(|edge| {
            if is_lookup(edge) {
                edge.port == LOOKUP_TABLE
            } else {
                self.is_table_of_lookup(edge.to)
            }
        })
    }

    /// Returns the number of subtasks of all stages.
    #[must_use]
    pub fn num_tasks(&self) -> usize {
        self.stages.iter().map(|stage| stage.parallelism).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stages with these edges between them; those without an input have a source.
    fn graph(stages: u32, edges: &[(u32, u32)]) -> JobGraph {
        let schema: SchemaRef = Arc::new(arrow::datatypes::Schema::empty());
        let source = SourceSpec {
            id: OperatorId(1),
            table: "t".to_owned(),
            connector: "values".to_owned(),
            options: BTreeMap::new(),
            table_schema: Arc::clone(&schema),
            schema: Arc::clone(&schema),
            filters: Vec::new(),
            limit: None,
            prepare: Vec::new(),
            watermark: None,
            query: None,
        };
        let sink = SinkSpec {
            id: OperatorId(2),
            table: "client".to_owned(),
            target: SinkTarget::Client,
            schema: Arc::clone(&schema),
            changelog: ChangelogMode::AppendOnly,
            upsert_key: None,
        };
        let stage = |id| Stage {
            id: StageId(id),
            parallelism: 1,
            source: edges.iter().all(|(_, to)| *to != id).then(|| source.clone()),
            chain: Vec::new(),
            sink: edges.iter().all(|(from, _)| *from != id).then(|| sink.clone()),
        };
        let edge = |(from, to): &(u32, u32)| Edge {
            from: StageId(*from),
            to: StageId(*to),
            port: 0,
            partitioning: Partitioning::Forward,
            schema: Arc::clone(&schema),
            changelog: ChangelogMode::AppendOnly,
        };
        JobGraph {
            stages: (0..stages).map(stage).collect(),
            edges: edges.iter().map(edge).collect(),
            settings: JobSettings::default(),
        }
    }

    fn check(stages: u32, edges: &[(u32, u32)], satisfied: &[u32], needless: &[u32]) {
        let satisfied = satisfied.iter().copied().map(StageId).collect();
        let needless: BTreeSet<_> = needless.iter().copied().map(StageId).collect();
        assert_eq!(graph(stages, edges).needless_sources(&satisfied), needless);
    }

    #[test]
    fn a_source_is_needed_as_long_as_one_of_its_ways_ends_where_rows_count() {
        check(1, &[], &[], &[]);
        check(1, &[], &[0], &[0]);
        check(3, &[(0, 1), (1, 2)], &[1], &[0]);
        check(3, &[(0, 1), (0, 2)], &[1], &[]);
        check(3, &[(0, 1), (0, 2)], &[1, 2], &[0]);
        check(4, &[(0, 2), (1, 2), (1, 3)], &[2], &[0]);
    }
}
