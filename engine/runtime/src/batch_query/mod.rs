//! Runs queries over bounded tables with DataFusion's batch engine.
//!
//! A batch query has no checkpointed state: after a failure it restarts from the beginning. Its
//! memory counts against the job's budget, and sorts, aggregates and joins spill to disk. Each query runs
//! on its own threads, and is cancelled when its future or stream is dropped.

mod batch_rows;
mod cancel;
mod computed_keys;
mod counting_join;
mod current_time;
mod disk;
mod error_context;
mod execution;
mod join_sides;
mod memory;
mod opaque;
mod order;
mod over;
mod part;
mod queue;
mod read_ahead;
mod replay;
mod resort;
mod shared_scan;
mod source;
mod spilling_join;
mod table;
mod table_counts;
mod table_scan;
mod threads;
mod wide_constants;
mod wide_rows;
mod window_memory;
mod window_strings;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use futures::TryStreamExt as _;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::format::notes::InputNotes;
pub use rainstorm_core::graph::QueryTable;
use rainstorm_core::graph::{BatchQuery, SourceSpec};
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_macros::boxed;

#[doc(hidden)]
pub use self::current_time::{at_time, at_transaction_time};
#[doc(hidden)]
pub use self::execution::Execution;
use self::execution::start;
pub use self::join_sides::with_small_sides_held;
#[doc(hidden)]
pub use self::part::QueryPart;
pub use self::resort::{sorting, unsorted};
#[doc(hidden)]
pub use self::shared_scan::SharedScan;
pub(crate) use self::source::counting_source_of;
pub use self::source::source_of;
pub use self::table::BatchTable;
pub(crate) use self::table_counts::TableCounts;
pub use self::table_counts::TableRows;
#[doc(hidden)]
pub use self::table_scan::TableScan;
use self::threads::QueryThreads;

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
    let started =
        start(query.clone(), connectors.clone(), counts, Arc::clone(memory), threads.cancelled());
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
