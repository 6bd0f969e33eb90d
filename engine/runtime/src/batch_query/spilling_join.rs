//! Lets a hash join spill, which DataFusion's does not.
//! See <https://github.com/apache/datafusion/issues/1599>.
//!
//! Each partition first collects its left rows. If they fit in memory, DataFusion joins them as usual.
//! Otherwise both sides are divided into files by the hash of their keys, and each pair of files is
//! joined in the same way. This is the Grace hash join (Kitsuregawa, Tanaka and Moto-oka, 1983).

use std::fmt;
use std::sync::{Arc, Mutex};

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_arrays};
use arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::spill_file::SpillFile;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricsSet, SpillMetrics};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
    SpillManager,
};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::batch::{record_batch, views};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::sync::lock;

/// The name of the memory consumer.
pub(super) const CONSUMER: &str = "SpillingJoin";
/// The rows are divided by this many bits of their hashes at a time.
const BITS: u32 = 4;
const FILES: usize = 1 << BITS;
/// Rows that still do not fit after this many divisions most likely have the same key.
const DIVISIONS_MAX: u32 = 4;
/// The size of a row's entry in the hash table, with room to spare.
const ENTRY_BYTES: usize = 48;

type Rows = BoxStream<'static, Result<RecordBatch>>;

/// Makes a hash join spill, unless its partitions share the left side, which is then known to be
/// small. Other nodes are returned unchanged. `properties` are those that the plan relies on.
pub(super) fn spilling(
    node: Arc<dyn ExecutionPlan>,
    properties: &Arc<PlanProperties>,
) -> Arc<dyn ExecutionPlan> {
    let is_divisible = |join: &HashJoinExec| {
        let partitions =
            |side: &Arc<dyn ExecutionPlan>| side.output_partitioning().partition_count();
        !join.null_aware && partitions(join.left()) == partitions(join.right())
    };
    match (Arc::clone(&node) as Arc<dyn std::any::Any + Send + Sync>).downcast::<HashJoinExec>() {
        Ok(join) if is_divisible(&join) => {
            let properties = Arc::clone(properties);
            Arc::new(SpillingJoin { join, properties, metrics: ExecutionPlanMetricsSet::new() })
        }
        _ => node,
    }
}

#[derive(Debug, Clone)]
struct SpillingJoin {
    join: Arc<HashJoinExec>,
    properties: Arc<PlanProperties>,
    /// Those of all the joins that it has run.
    metrics: ExecutionPlanMetricsSet,
}

impl SpillingJoin {
    /// Joins rows that have been divided this many times.
    fn joined(self, sides: [Rows; 2], divisions: u32, context: Arc<TaskContext>) -> Rows {
        let joined = async move {
            let [mut left, right] = sides;
            let (held, fit) = hold(&mut left, &context).await?;
            let left = stream::iter(held).map(Ok).chain(left).boxed();
            if fit || divisions == DIVISIONS_MAX {
                return self.in_memory([left, right], &context);
            }
            let left = self.divide(0, left, divisions, &context).await?;
            let right = self.divide(1, right, divisions, &context).await?;
            let (join, task) = (self.clone(), Arc::clone(&context));
            let pairs = stream::iter(left.into_iter().zip(right));
            let rows = pairs.flat_map(move |sides| {
                join.clone().joined(sides.into(), divisions + 1, Arc::clone(&task))
            });
            if divisions == 0 { self.in_order(rows.boxed(), context) } else { Ok(rows.boxed()) }
        };
        stream::once(joined).try_flatten().boxed()
    }

    fn in_memory(&self, [left, right]: [Rows; 2], context: &Arc<TaskContext>) -> Result<Rows> {
        let (left, right) = (
            plan_of(self.join.left().schema(), left)?,
            plan_of(self.join.right().schema(), right)?,
        );
        let builder = self.join.builder().with_partition_mode(PartitionMode::Partitioned);
        let join = builder.with_new_children(vec![left, right])?.reset_state().build_exec()?;
        let rows = join.execute(0, Arc::clone(context))?;
        for metric in join.metrics().iter().flat_map(MetricsSet::iter) {
            self.metrics.register(Arc::clone(metric));
        }
        Ok(rows.boxed())
    }

    /// Restores the order and the limit that the join of the undivided rows would have.
    fn in_order(&self, rows: Rows, context: Arc<TaskContext>) -> Result<Rows> {
        // A sort counts the strings of a whole left side for each batch that shares them.
        let rows = rows.map_ok(|rows| views::compact(&rows)).boxed();
        let mut plan = plan_of(self.schema(), rows)?;
        if let Some(order) = self.properties.output_ordering() {
            plan = Arc::new(SortExec::new(order.clone(), plan));
        }
        if let Some(rows) = self.join.fetch() {
            plan = Arc::new(LocalLimitExec::new(plan, rows));
        }
        Ok(plan.execute(0, context)?.boxed())
    }

    /// Writes the rows of a side to files, and returns the rows of each file.
    async fn divide(
        &self,
        side: usize,
        mut rows: Rows,
        divisions: u32,
        context: &TaskContext,
    ) -> Result<Vec<Rows>> {
        let metrics = SpillMetrics::new(&self.metrics, 0);
        let manager =
            SpillManager::new(context.runtime_env(), metrics, self.children()[side].schema());
        let files = (0..FILES).map(|_| manager.create_in_progress_file(CONSUMER));
        let (mut files, mut hashes) = (files.collect::<Result<Vec<_>>>()?, Vec::new());
        while let Some(batch) = rows.try_next().await? {
            let keys = self.join.on().iter().map(|(left, right)| [left, right][side]);
            let keys = keys.map(|key| key.evaluate(&batch)?.into_array(batch.num_rows()));
            hash_columns(&keys.collect::<Result<Vec<_>>>()?, &mut hashes)?;
            let mut places = vec![Vec::new(); FILES];
            for (row, hash) in (0_u32..).zip(&hashes) {
                places[(hash >> (BITS * divisions)) as usize % FILES].push(row);
            }
            for (file, places) in files.iter_mut().zip(places).filter(|(_, it)| !it.is_empty()) {
                let places = UInt32Array::from(places);
                let columns = take_arrays(batch.columns(), &places, None)?;
                file.append_batch(&record_batch(batch.schema(), columns, places.len())?)?;
            }
        }
        files.into_iter().map(|mut file| read(&manager, file.finish()?)).collect()
    }
}

/// Takes rows until they end or no longer fit in a hash table. Returns them, and whether they fit.
async fn hold(rows: &mut Rows, context: &TaskContext) -> Result<(Vec<RecordBatch>, bool)> {
    let memory = MemoryConsumer::new(CONSUMER).with_can_spill(true).register(context.memory_pool());
    let (mut held, mut counter) = (Vec::new(), RecordBatchMemoryCounter::new());
    while let Some(batch) = rows.try_next().await? {
        // The join concatenates the batches.
        let bytes =
            counter.count_batch(&batch) + row_bytes(&batch) + ENTRY_BYTES * batch.num_rows();
        held.push(batch);
        if memory.try_grow(bytes).is_err() {
            return Ok((held, false));
        }
    }
    Ok((held, true))
}

/// Reads a file in batches that are about as large as those that were divided.
fn read(manager: &SpillManager, file: Option<Arc<dyn SpillFile>>) -> Result<Rows> {
    let Some(file) = file else { return Ok(stream::empty().boxed()) };
    let schema = Arc::clone(manager.schema());
    let pieces = manager.read_spill_as_stream_unbuffered(file, None)?.try_chunks(FILES);
    let batches = pieces.map(move |pieces| {
        let batch = concat_batches(&schema, &pieces.map_err(|error| error.1)?)?;
        let columns = batch.columns().iter().map(views::own).collect();
        Ok::<_, DataFusionError>(record_batch(batch.schema(), columns, batch.num_rows())?)
    });
    Ok(batches.boxed())
}

/// Returns a plan that emits these rows when it is first executed.
fn plan_of(schema: SchemaRef, rows: Rows) -> Result<Arc<dyn ExecutionPlan>> {
    let once = Arc::new(ReadOnce { schema: Arc::clone(&schema), rows: Mutex::new(Some(rows)) });
    Ok(Arc::new(StreamingTableExec::try_new(schema, vec![once], None, [], false, None)?))
}

struct ReadOnce {
    schema: SchemaRef,
    rows: Mutex<Option<Rows>>,
}

impl fmt::Debug for ReadOnce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadOnce").finish_non_exhaustive()
    }
}

impl PartitionStream for ReadOnce {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let twice = || DataFusionError::Internal("a join read its input twice".to_owned());
        let rows = lock(&self.rows).take().unwrap_or_else(|| stream::iter([Err(twice())]).boxed());
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), rows))
    }
}

impl DisplayAs for SpillingJoin {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.join.fmt_as(format, f)
    }
}

impl ExecutionPlan for SpillingJoin {
    fn name(&self) -> &str {
        self.join.name()
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.join.children()
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&PhysicalExprRef) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.join.apply_expressions(visit)
    }

    fn replace_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
        options: ReplaceChildrenOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(spilling(Arc::clone(&self.join).replace_children(children, options)?, &self.properties))
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Keep))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let left = self.join.left().execute(partition, Arc::clone(&context))?.boxed();
        let right = self.join.right().execute(partition, Arc::clone(&context))?.boxed();
        let rows = self.clone().joined([left, right], 0, context);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
