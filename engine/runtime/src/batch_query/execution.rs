//! Creates and starts the physical plans of one query.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::datasource::provider_as_source;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use datafusion::execution::session_state::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use datafusion::prelude::{SessionConfig, SessionContext};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::Error;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::share::Share;
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::graph::{BatchQuery, QueryTable};
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_functions::{is_current_time, with_current_time};
use rainstorm_macros::boxed;
use tokio_util::sync::CancellationToken;

use super::batch_rows::BatchRows;
use super::memory::BudgetPool;
use super::order::shows_order;
use super::shared_scan::SharedScan;
use super::table::BatchTable;
use super::table_counts::TableCounts;
use super::threads::CORES;
use super::{
    computed_keys, counting_join, current_time, disk, error_context, opaque, over, replay,
    wide_constants, window_memory,
};

/// A process may have this many partitions even if it has fewer cores.
const FREE_PARTITIONS: usize = 8;

type PhysicalRule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

/// The physical optimizer rules that run. A rule that DataFusion adds does not run until it is listed.
///
/// Filter and projection pushdown are missing: they find columns by name, which is ambiguous across a
/// join, and the logical plan has had its pushdowns already. So is `aggregate_statistics`, which counts
/// a constant NULL as one distinct value, and `LimitPushPastWindows`, which can cut off rows that a
/// window still needs.
const PHYSICAL_RULES: &[&str] = &[
    "OutputRequirements",
    "join_selection",
    "LimitedDistinctAggregation",
    "WindowTopN",
    "EnsureRequirements",
    "CombinePartialFinalAggregate",
    "OptimizeAggregateOrder",
    "LimitAggregation",
    "HashJoinBuffering",
    "LimitPushdown",
    "TopKRepartition",
    "PushdownSort",
    "EnsureCooperative",
    "SanityCheckPlan",
];

/// The memory, the tables and the counters of one query in this process.
#[derive(Debug)]
pub struct Execution {
    pub(super) connectors: ConnectorContext,
    pub(super) counts: TableCounts,
    pub(super) memory: Arc<MemoryBudget>,
    cancelled: CancellationToken,
    pool: Arc<BudgetPool>,
    config: SessionConfig,
    batch_rows: Arc<BatchRows>,
    runtime: Arc<RuntimeEnv>,
}

impl Execution {
    pub(super) fn new(
        partitions: usize,
        connectors: ConnectorContext,
        counts: TableCounts,
        memory: Arc<MemoryBudget>,
        cancelled: CancellationToken,
    ) -> Result<Self> {
        let mut config = SessionConfig::new().with_target_partitions(partitions);
        // DataFusion derives the nullability of a `CASE` twice, with different results.
        // See <https://github.com/apache/datafusion/pull/23844>.
        config.options_mut().execution.skip_physical_aggregate_schema_check = true;
        let pool = Arc::new(BudgetPool::new(Arc::clone(&memory), partitions));
        let runtime = RuntimeEnvBuilder::new().with_memory_pool(Arc::clone(&pool) as _);
        let runtime = disk::configure(&mut config, &memory, runtime)?;
        let batch_rows = Arc::new(BatchRows::new(config.batch_size()));
        Ok(Self { connectors, counts, memory, cancelled, pool, config, batch_rows, runtime })
    }

    /// Returns the settings of its operators.
    pub fn config(&self) -> SessionConfig {
        self.config.clone().with_batch_size(self.batch_rows())
    }

    /// Returns the most rows in a batch. Planning lowers that for wide rows.
    pub fn batch_rows(&self) -> usize {
        self.batch_rows.get()
    }

    /// Adopts the [`batch_rows`](Self::batch_rows) of the process that has planned the query.
    pub fn limit_batch_rows(&self, rows: usize) {
        self.batch_rows.lower_to(rows);
    }

    /// Returns the memory pool and the spill files of its operators.
    pub fn runtime(&self) -> &Arc<RuntimeEnv> {
        &self.runtime
    }

    /// Returns how many malformed rows have been skipped, and the warnings about the input.
    pub fn findings(&self) -> (u64, InputNotes) {
        (self.counts.skipped_rows(), self.counts.notes())
    }

    /// Creates the physical plan of a query. If it is for a number of `workers`, its tables are
    /// [`SharedScan`]s.
    ///
    /// # Errors
    /// Errors of DataFusion or a connector.
    #[boxed]
    pub async fn plan(
        &self,
        query: &BatchQuery,
        workers: Option<usize>,
    ) -> Result<(Arc<dyn ExecutionPlan>, SessionState)> {
        let in_order = shows_order(&query.plan, true);
        let plan = with_current_time(self.connectors.clock.now_ms(), || {
            current_time::at_one_time((*query.plan).clone(), is_current_time)
        })?;
        let plan = over::prepared(wide_constants::counted(plan)?)?;
        let plan = self.with_tables(opaque::hide_from_analysis(plan)?, in_order, workers)?;
        let is_right = |rule: &PhysicalRule| PHYSICAL_RULES.contains(&rule.name());
        let mut rules: Vec<_> =
            PhysicalOptimizer::new().rules.into_iter().filter(is_right).collect();
        rules.insert(0, Arc::new(counting_join::CountMatches));
        // The plan has its functions, so none is registered.
        let state = SessionStateBuilder::new()
            .with_config(self.config.clone().with_round_robin_repartition(!in_order))
            .with_physical_optimizer_rules(rules)
            .with_runtime_env(Arc::clone(&self.runtime))
            .build();
        // This also records the query's start time.
        let mut state = SessionContext::new_with_state(state).state();
        let plan = physical_plan(&plan, &state).await?;
        self.batch_rows.fit().await;
        *state.config_mut() = state.config().clone().with_batch_size(self.batch_rows());
        Ok((plan, state))
    }

    /// Makes a stage of a plan ready to run, with one share of each of its tables.
    ///
    /// # Errors
    /// Errors of DataFusion or a connector.
    pub fn stage(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        share: Share,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let opened = plan.transform_up(|node| match node.downcast_ref::<SharedScan>() {
            Some(scan) => scan.open(share, &self.connectors, &self.counts).map(Transformed::yes),
            None => Ok(Transformed::no(node)),
        })?;
        self.instrumented(opened.data)
    }

    fn instrumented(&self, plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
        self.pool.prepare(&plan);
        let plan = window_memory::counted(plan)?;
        let plan =
            error_context::instrument(plan, &self.cancelled, &self.memory, self.batch_rows())?;
        replay::with_kept_inputs(plan)
    }

    /// Turns the panics of a stream into errors, and explains a lack of memory.
    pub fn guarded(&self, rows: SendableRecordBatchStream) -> SendableRecordBatchStream {
        let schema = rows.schema();
        let pool = Arc::clone(&self.pool);
        let rows = AssertUnwindSafe(rows).catch_unwind().map(|rows| {
            rows.unwrap_or_else(|panic| Err(Error::of_panic("a query", &*panic).into()))
        });
        let rows = rows.map_err(move |error| pool.explain(error));
        Box::pin(RecordBatchStreamAdapter::new(schema, rows))
    }

    /// Replaces each [`QueryTable`] with a readable [`BatchTable`].
    fn with_tables(
        &self,
        plan: LogicalPlan,
        in_order: bool,
        workers: Option<usize>,
    ) -> Result<LogicalPlan> {
        let replaced = plan.replace_up_with_subqueries(|node| {
            let LogicalPlan::TableScan(mut scan) = node else { return Ok(Transformed::no(node)) };
            let Some(spec) = QueryTable::spec_of(&scan.source) else {
                // It reads a stream, or the previous rows of a recursive query.
                return Ok(Transformed::no(LogicalPlan::TableScan(scan)));
            };
            let table =
                BatchTable::counting(spec.clone(), self.connectors.clone(), self.counts.clone())?;
            scan.source =
                provider_as_source(Arc::new(table.read_by(workers, in_order, &self.batch_rows)));
            Ok(Transformed::yes(LogicalPlan::TableScan(scan)))
        })?;
        Ok(replaced.data)
    }
}

/// Returns whether a query has a recursion, which must run in one partition. The tasks of an exchange could
/// outlive their step.
fn is_recursive(query: &BatchQuery) -> Result<bool> {
    query.plan.exists(|node| Ok(matches!(node, LogicalPlan::RecursiveQuery(_))))
}

/// Starts a query that runs in this process alone.
pub(super) async fn start(
    query: BatchQuery,
    connectors: ConnectorContext,
    counts: TableCounts,
    memory: Arc<MemoryBudget>,
    cancelled: CancellationToken,
) -> Result<(Arc<dyn ExecutionPlan>, SendableRecordBatchStream)> {
    // The parallelism may be the number of slots in the whole cluster.
    let most = if is_recursive(&query)? { 1 } else { CORES.max(FREE_PARTITIONS) };
    let partitions = query.parallelism.clamp(1, most);
    let execution = Execution::new(partitions, connectors, counts, memory, cancelled)?;
    let (plan, state) = execution.plan(&query, None).await?;
    let plan = execution.instrumented(plan)?;
    let rows = execute_stream(Arc::clone(&plan), state.task_ctx())?;
    Ok((plan, execution.guarded(rows)))
}

/// Creates the physical plan.
///
/// DataFusion may rely on an ordering and then destroy it by swapping the sides of a join or
/// sorting below a `UNION`. It then rejects its own plan, which is created again without those
/// optimisations, and without [computed keys](computed_keys) in its aggregate calls.
async fn physical_plan(plan: &LogicalPlan, state: &SessionState) -> Result<Arc<dyn ExecutionPlan>> {
    let planned = state.query_planner().create_physical_plan(plan, state).await;
    match planned {
        Err(DataFusionError::Context(rule, _)) if rule == "SanityCheckPlan" => {}
        planned => return planned,
    }
    let mut config = state.config().clone();
    config.options_mut().optimizer.join_reordering = false;
    config.options_mut().optimizer.repartition_sorts = false;
    let state = SessionStateBuilder::new_from_existing(state.clone()).with_config(config).build();
    let plan = computed_keys::of_aggregates(plan.clone())?;
    state.query_planner().create_physical_plan(&plan, &state).await
}
