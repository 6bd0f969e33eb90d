//! Runs queries over bounded tables with DataFusion's batch engine.
//!
//! A batch query has no checkpointed state: after a failure it restarts from the beginning. Its
//! memory counts against the job's budget, and sorts, aggregates and joins spill to disk. Each query runs
//! on its own threads, and is cancelled when its future or stream is dropped.

mod cancel;
mod computed_keys;
mod counting_join;
mod current_time;
mod disk;
mod error_context;
mod join_sides;
mod memory;
mod opaque;
mod order;
mod over;
mod queue;
mod read_ahead;
mod replay;
mod resort;
mod source;
mod spilling_join;
mod table;
mod table_counts;
mod threads;
mod wide_constants;
mod wide_rows;
mod window_memory;

use std::panic::AssertUnwindSafe;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::datasource::provider_as_source;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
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
use rainstorm_core::format::notes::InputNotes;
pub use rainstorm_core::graph::QueryTable;
use rainstorm_core::graph::{BatchQuery, SourceSpec};
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_functions::{is_current_time, with_current_time};
use rainstorm_macros::boxed;
use tokio_util::sync::CancellationToken;

#[doc(hidden)]
pub use self::current_time::{at_time, at_transaction_time};
pub use self::join_sides::with_small_sides_held;
use self::memory::BudgetPool;
use self::order::shows_order;
pub use self::resort::{sorting, unsorted};
pub(crate) use self::source::counting_source_of;
pub use self::source::source_of;
pub use self::table::BatchTable;
pub(crate) use self::table_counts::TableCounts;
pub use self::table_counts::TableRows;
use self::threads::QueryThreads;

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

/// Returns whether a query scans the table of this name.
#[must_use]
pub fn reads_table(query: &BatchQuery, name: &str) -> bool {
    tables_of(query).iter().any(|spec| spec.table == name)
}

/// Returns the tables that a query scans.
#[doc(hidden)]
#[must_use]
pub fn tables_of(query: &BatchQuery) -> Vec<SourceSpec> {
    let mut tables = Vec::new();
    // The visitor cannot fail.
    let _ = query.plan.walk_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            tables.extend(QueryTable::spec_of(&scan.source).cloned());
        }
        Ok(TreeNodeRecursion::Continue)
    });
    tables
}

/// Returns a query whose scans have been changed by a function.
///
/// # Errors
/// The first error of `change`.
#[doc(hidden)]
pub fn map_tables(
    query: &BatchQuery,
    mut change: impl FnMut(&mut SourceSpec) -> rainstorm_core::Result<()>,
) -> Result<BatchQuery> {
    let plan = LogicalPlan::clone(&query.plan).replace_up_with_subqueries(|mut node| {
        if let LogicalPlan::TableScan(scan) = &mut node
            && let Some(mut spec) = QueryTable::spec_of(&scan.source).cloned()
        {
            change(&mut spec)?;
            scan.source = QueryTable::source(spec);
        }
        Ok(datafusion::common::tree_node::Transformed::yes(node))
    })?;
    Ok(BatchQuery { plan: plan.data.into(), parallelism: query.parallelism })
}

/// Runs a query. Skipped malformed rows are added to `skipped_rows`, and its memory counts against
/// `memory`.
///
/// # Errors
/// Errors of DataFusion or a connector.
#[boxed]
pub async fn run(
    query: &BatchQuery,
    connectors: &ConnectorContext,
    skipped_rows: &Arc<AtomicU64>,
    memory: &Arc<MemoryBudget>,
) -> Result<SendableRecordBatchStream> {
    run_noting(query, connectors, skipped_rows, &Arc::default(), memory).await
}

/// Like [`run`], and adds the warnings about the input to `notes`.
///
/// # Errors
/// As [`run`].
#[boxed]
pub async fn run_noting(
    query: &BatchQuery,
    connectors: &ConnectorContext,
    skipped_rows: &Arc<AtomicU64>,
    notes: &Arc<Mutex<InputNotes>>,
    memory: &Arc<MemoryBudget>,
) -> Result<SendableRecordBatchStream> {
    let counts = TableCounts::adding_to(Arc::clone(skipped_rows)).noting_in(Arc::clone(notes));
    run_counting(query, connectors, counts, memory).await
}

async fn run_counting(
    query: &BatchQuery,
    connectors: &ConnectorContext,
    counts: TableCounts,
    memory: &Arc<MemoryBudget>,
) -> Result<SendableRecordBatchStream> {
    let threads = QueryThreads::start(query)?;
    let (query, connectors, memory) = (query.clone(), connectors.clone(), Arc::clone(memory));
    let started = start(query, connectors, counts, memory, threads.cancelled());
    let rows = threads.run(async { Ok(started.await?.1) }).await?;
    Ok(threads.drive(rows))
}

/// Runs a query to completion, and returns one line per operator with its row count and time.
///
/// # Errors
/// As [`run`].
#[boxed]
pub async fn analyze(
    query: &BatchQuery,
    connectors: &ConnectorContext,
    memory: &Arc<MemoryBudget>,
) -> Result<String> {
    let threads = QueryThreads::start(query)?;
    let (query, connectors, memory) = (query.clone(), connectors.clone(), Arc::clone(memory));
    let started = start(query, connectors, TableCounts::default(), memory, threads.cancelled());
    let analyzed = async {
        let (plan, rows) = started.await?;
        let rows = rows.try_fold(0, |sum, rows| std::future::ready(Ok(sum + rows.num_rows())));
        let mut lines = vec![format!("Result -- {} rows", rows.await?)];
        describe(&plan, 1, &mut lines);
        Ok(lines.join("\n"))
    };
    threads.run(analyzed).await
}

fn describe(node: &Arc<dyn ExecutionPlan>, depth: usize, lines: &mut Vec<String>) {
    let node = error_context::unwrapped(node);
    let name = node.name().trim_end_matches("Exec").replace("StreamingTable", "Source");
    let measures = node.metrics().and_then(|it| it.output_rows().zip(it.elapsed_compute()));
    let note = measures.map(|(rows, ns)| format!(" -- {rows} rows out, {:.1} ms", ns as f64 / 1e6));
    lines.push(format!("{}{name}{}", "  ".repeat(depth), note.unwrap_or_default()));
    for input in node.children() {
        describe(input, depth + 1, lines);
    }
}

async fn start(
    query: BatchQuery,
    connectors: ConnectorContext,
    counts: TableCounts,
    memory: Arc<MemoryBudget>,
    cancelled: CancellationToken,
) -> Result<(Arc<dyn ExecutionPlan>, SendableRecordBatchStream)> {
    let in_order = shows_order(&query.plan, true);
    let plan = with_current_time(connectors.clock.now_ms(), || {
        current_time::at_one_time((*query.plan).clone(), is_current_time)
    })?;
    let plan = over::prepared(wide_constants::counted(plan)?)?;
    let plan = opaque::hide_from_analysis(plan)?;
    let plan = with_tables(plan, in_order, &connectors, &counts)?;
    // The tasks of an exchange could outlive their step of a recursive query.
    let is_recursive = plan.exists(|node| Ok(matches!(node, LogicalPlan::RecursiveQuery(_))))?;
    let mut config = SessionConfig::new()
        .with_target_partitions(if is_recursive { 1 } else { query.parallelism })
        .with_round_robin_repartition(!in_order);
    let disk = disk::configure(&mut config, &memory);
    let pool = Arc::new(BudgetPool::new(Arc::clone(&memory), query.parallelism.max(1)));
    let runtime = RuntimeEnvBuilder::new()
        .with_memory_pool(Arc::clone(&pool) as _)
        .with_disk_manager_builder(disk);
    // DataFusion derives the nullability of a `CASE` twice, with different results.
    // See <https://github.com/apache/datafusion/pull/23844>.
    config.options_mut().execution.skip_physical_aggregate_schema_check = true;
    let is_right = |rule: &PhysicalRule| PHYSICAL_RULES.contains(&rule.name());
    let mut rules: Vec<_> = PhysicalOptimizer::new().rules.into_iter().filter(is_right).collect();
    rules.insert(0, Arc::new(counting_join::CountMatches));
    // The plan has its functions, so none is registered.
    let state = SessionStateBuilder::new()
        .with_config(config)
        .with_physical_optimizer_rules(rules)
        .with_runtime_env(runtime.build_arc()?)
        .build();
    // This also records the query's start time.
    let state = SessionContext::new_with_state(state).state();
    let plan = physical_plan(&plan, &state).await?;
    let plan = error_context::instrument(window_memory::counted(plan)?, &cancelled, &memory)?;
    let plan = replay::with_kept_inputs(plan)?;
    let rows = execute_stream(Arc::clone(&plan), state.task_ctx())?;
    let schema = rows.schema();
    let rows = AssertUnwindSafe(rows).catch_unwind().map(|rows| {
        rows.unwrap_or_else(|panic| {
            Err(DataFusionError::External(Box::new(Error::of_panic("a query", &*panic))))
        })
    });
    let rows = rows.map_err(move |error| pool.explain(error));
    Ok((plan, Box::pin(RecordBatchStreamAdapter::new(schema, rows))))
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

/// Replaces each [`QueryTable`] with a readable [`BatchTable`].
fn with_tables(
    plan: LogicalPlan,
    in_order: bool,
    connectors: &ConnectorContext,
    counts: &TableCounts,
) -> Result<LogicalPlan> {
    let replaced = plan.replace_up_with_subqueries(|node| {
        let LogicalPlan::TableScan(mut scan) = node else { return Ok(Transformed::no(node)) };
        let Some(spec) = QueryTable::spec_of(&scan.source) else {
            // It reads a stream, or the previous rows of a recursive query.
            return Ok(Transformed::no(LogicalPlan::TableScan(scan)));
        };
        let table = BatchTable::counting(spec.clone(), connectors.clone(), counts.clone())
            .map_err(|error| DataFusionError::External(Box::new(error)))?;
        let table = if in_order { table.in_order() } else { table };
        scan.source = provider_as_source(Arc::new(table));
        Ok(Transformed::yes(LogicalPlan::TableScan(scan)))
    })?;
    Ok(replaced.data)
}
