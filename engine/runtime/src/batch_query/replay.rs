//! Keeps the rows that every step of a recursive query reads, because a table can be read only once.

use std::fmt;
use std::sync::{Arc, OnceLock};

use arrow::array::RecordBatch;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::recursive_query::RecursiveQueryExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::work_table::WorkTableExec;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, PlanProperties,
};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::traverse::Traverse as _;

use super::error_context::KEEP;

type Rows = Arc<(Vec<RecordBatch>, MemoryReservation)>;
/// A step may stop reading early, and the next one continues.
type Reading = Shared<BoxFuture<'static, Result<Rows, Arc<DataFusionError>>>>;

/// In each recursive query of a plan, keeps the results that do not depend on the previous step.
///
/// # Errors
/// Fails if DataFusion rejects the changed plan.
pub(super) fn with_kept_inputs(plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let changed = plan.transform_up(|node| {
        let Some(query) = node.downcast_ref::<RecursiveQueryExec>() else {
            return Ok(Transformed::no(node));
        };
        let parts =
            vec![Arc::clone(query.static_term()), kept(query.recursive_term(), query.name())?];
        node.replace_children(parts, KEEP).map(Transformed::yes)
    })?;
    Ok(changed.data)
}

fn kept(node: &Arc<dyn ExecutionPlan>, query: &str) -> Result<Arc<dyn ExecutionPlan>> {
    let is_previous = |node: &Arc<dyn ExecutionPlan>| {
        node.downcast_ref::<WorkTableExec>().is_some_and(|table| table.name() == query)
    };
    if is_previous(node) {
        return Ok(Arc::clone(node));
    }
    if node.exists(|node| Ok(is_previous(node)))? {
        let inputs = node.children().into_iter().map(|input| kept(input, query));
        return Arc::clone(node).replace_children(inputs.collect::<Result<_>>()?, KEEP);
    }
    let partitions = (0..node.output_partitioning().partition_count()).map(|_| OnceLock::new());
    Ok(Arc::new(Replay { input: Arc::clone(node), partitions: partitions.collect() }))
}

/// Runs its input once. It has no children, so that no step resets them.
#[derive(Debug)]
struct Replay {
    input: Arc<dyn ExecutionPlan>,
    partitions: Vec<OnceLock<Reading>>,
}

async fn read(
    input: Arc<dyn ExecutionPlan>,
    partition: usize,
    context: Arc<TaskContext>,
) -> Result<Rows> {
    let memory = MemoryConsumer::new("RecursiveQuery").register(context.memory_pool());
    let (mut rows, mut all) = (input.execute(partition, context)?, Vec::new());
    while let Some(batch) = rows.try_next().await? {
        memory.try_grow(row_bytes(&batch))?;
        all.push(batch);
    }
    Ok(Arc::new((all, memory)))
}

impl DisplayAs for Replay {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for Replay {
    fn name(&self) -> &'static str {
        "Replay"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let start = || read(Arc::clone(&self.input), partition, context).map_err(Arc::new);
        let reading = self.partitions[partition].get_or_init(|| start().boxed().shared()).clone();
        let rows = reading.map_ok(|rows| stream::iter(rows.0.clone().into_iter().map(Ok)));
        let rows = rows.map_err(DataFusionError::Shared).try_flatten_stream();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }
}
