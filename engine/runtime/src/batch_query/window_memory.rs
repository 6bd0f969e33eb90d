//! Memory accounting for `OVER`. DataFusion's window operators do not reserve memory, so one node
//! below each counts the rows that enter it, and one above counts those that leave.
//! See <https://github.com/apache/datafusion/pull/23207>.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{RecordBatchStream, SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
};
use futures::{Stream, StreamExt};
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::sync::lock;
use rainstorm_core::traverse::Traverse as _;

use super::window_strings::WindowStrings;

/// The name of the memory consumer.
pub(super) const CONSUMER: &str = "Window";
/// A window operator holds the rows twice: as they arrived, and concatenated by partition.
const COPIES: usize = 2;
/// The size of one result, in its column and in the one that it is concatenated from.
const RESULT_BYTES: usize = 2 * size_of::<u64>();

const RECOMPUTE: ReplaceChildrenOptions =
    ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute);

/// Surrounds each window operator of a plan with accounting nodes.
///
/// # Errors
/// Fails if DataFusion rejects the changed plan.
pub(super) fn counted(plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let counted = plan.transform_up(|node| {
        let (results, strings) = if let Some(window) = node.downcast_ref::<WindowAggExec>() {
            (window.window_expr().len(), None)
        } else if let Some(window) = node.downcast_ref::<BoundedWindowAggExec>() {
            (window.window_expr().len(), Some(WindowStrings::of(window)))
        } else {
            return Ok(Transformed::no(node));
        };
        let input = Arc::clone(node.children()[0]);
        let partitions = input.output_partitioning().partition_count();
        let accounts = (0..partitions).map(|_| Mutex::new(Accounts::default())).collect();
        let keeps_all = strings.is_none();
        let strings = strings.unwrap_or_default();
        let shared = Arc::new(Shared { results, keeps_all, strings, accounts });
        let below = Arc::new(Counting { input, shared: Arc::clone(&shared), side: Side::Below });
        let input = node.replace_children(vec![below], RECOMPUTE)?;
        Ok(Transformed::yes(Arc::new(Counting { input, shared, side: Side::Above }) as _))
    })?;
    Ok(counted.data)
}

/// The state shared by the two accounting nodes of a window operator.
#[derive(Debug)]
struct Shared {
    /// How many results each row gets.
    results: usize,
    /// Whether all rows are held until the last one has been emitted.
    keeps_all: bool,
    /// The strings of a stream at its start.
    strings: WindowStrings,
    /// By partition.
    accounts: Vec<Mutex<Accounts>>,
}

/// The rows inside a window operator, as estimated from outside.
#[derive(Debug, Default)]
struct Accounts {
    rows: usize,
    bytes: usize,
    strings: WindowStrings,
    reservation: Option<MemoryReservation>,
}

impl Shared {
    fn accounts(&self, partition: usize) -> MutexGuard<'_, Accounts> {
        lock(&self.accounts[partition])
    }

    fn take_in(&self, partition: usize, batch: RecordBatch) -> Result<RecordBatch> {
        let mut accounts = self.accounts(partition);
        let is_empty = accounts.rows == 0;
        accounts.rows += batch.num_rows();
        accounts.bytes +=
            COPIES * row_bytes(&batch) + batch.num_rows() * self.results * RESULT_BYTES;
        let batch = accounts.strings.enter(batch, is_empty)?;
        if let Some(reservation) = &accounts.reservation {
            reservation.try_resize(accounts.held_bytes())?;
        }
        Ok(batch)
    }

    fn give_out(&self, partition: usize, batch: RecordBatch) -> Result<RecordBatch> {
        if self.keeps_all {
            return Ok(batch);
        }
        let mut accounts = self.accounts(partition);
        let left = accounts.rows.saturating_sub(batch.num_rows());
        // An estimate that assumes rows of equal size.
        accounts.bytes = (accounts.bytes / accounts.rows.max(1)) * left;
        accounts.rows = left;
        if let Some(reservation) = &accounts.reservation {
            // The reservation only shrinks here.
            reservation.resize(accounts.held_bytes());
        }
        accounts.strings.leave(batch)
    }
}

impl Accounts {
    /// Both counts include the strings of the rows that are inside the operator.
    fn held_bytes(&self) -> usize {
        self.bytes.max(self.strings.retained_bytes())
    }
}

/// The position of an accounting node relative to the window operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Side {
    Below,
    Above,
}

/// Forwards the rows of its input and counts them.
#[derive(Debug)]
struct Counting {
    input: Arc<dyn ExecutionPlan>,
    shared: Arc<Shared>,
    side: Side,
}

impl DisplayAs for Counting {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Counting: {:?}", self.side)
    }
}

impl ExecutionPlan for Counting {
    fn name(&self) -> &'static str {
        "Counting"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn replace_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
        _: ReplaceChildrenOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let input = children.swap_remove(0);
        Ok(Arc::new(Self { input, shared: Arc::clone(&self.shared), side: self.side }))
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.replace_children(children, RECOMPUTE)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        if self.side == Side::Above {
            let consumer = MemoryConsumer::new(format!("{CONSUMER}[{partition}]"));
            let reservation = consumer.register(context.memory_pool());
            let strings = self.shared.strings.clone();
            *self.shared.accounts(partition) =
                Accounts { strings, reservation: Some(reservation), ..Accounts::default() };
        }
        let input = self.input.execute(partition, context)?;
        let (shared, side) = (Arc::clone(&self.shared), self.side);
        Ok(Box::pin(CountingStream { input, shared, side, partition }))
    }
}

struct CountingStream {
    input: SendableRecordBatchStream,
    shared: Arc<Shared>,
    side: Side,
    partition: usize,
}

impl Stream for CountingStream {
    type Item = Result<RecordBatch>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Some(batch) = ready!(self.input.poll_next_unpin(context)) else {
            return Poll::Ready(None);
        };
        let counted = batch.and_then(|batch| match self.side {
            Side::Below => self.shared.take_in(self.partition, batch),
            Side::Above => self.shared.give_out(self.partition, batch),
        });
        Poll::Ready(Some(counted))
    }
}

impl RecordBatchStream for CountingStream {
    fn schema(&self) -> SchemaRef {
        self.input.schema()
    }
}

impl Drop for CountingStream {
    fn drop(&mut self) {
        // The window operator drops its input as soon as that ends, but lives as long as the node
        // above.
        if self.side == Side::Above {
            *self.shared.accounts(self.partition) = Accounts::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use datafusion::execution::memory_pool::{MemoryPool, UnboundedMemoryPool};
    use datafusion::execution::runtime_env::RuntimeEnvBuilder;
    use datafusion::physical_plan::execute_stream;
    use datafusion::prelude::{SessionConfig, SessionContext};

    use super::*;

    /// Runs a query. Returns the peak reservation while rows were emitted and the final
    /// reservation, excluding the memory of sorting.
    async fn check(over: &str) -> (usize, usize) {
        let pool: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
        let runtime = RuntimeEnvBuilder::new().with_memory_pool(Arc::clone(&pool));
        let config = SessionConfig::new().with_target_partitions(1);
        let context = SessionContext::new_with_config_rt(config, runtime.build_arc().unwrap());
        let sql = format!("SELECT n, {over} FROM (SELECT * FROM range(0, 100000)) AS t(n)");
        let plan = context.sql(&sql).await.unwrap().create_physical_plan().await.unwrap();
        let mut stream = execute_stream(counted(plan).unwrap(), context.task_ctx()).unwrap();
        let (mut most, mut rows) = (0, 0);
        while let Some(batch) = stream.next().await {
            rows += batch.unwrap().num_rows();
            most = most.max(pool.reserved());
        }
        assert_eq!(rows, 100_000);
        drop(stream);
        (most, pool.reserved())
    }

    #[tokio::test]
    async fn a_window_over_all_rows_holds_them_until_it_is_done() {
        let (most, left) = check("SUM(n) OVER ()").await;
        assert!(most >= 100_000 * (8 * 2 + 16), "{most}");
        assert_eq!(left, 0);
    }

    #[tokio::test]
    async fn a_window_that_goes_with_its_rows_holds_few() {
        let (most, left) = check("SUM(n) OVER (ORDER BY n ROWS 1 PRECEDING)").await;
        assert!(most < 20 * 8192 * 32 + (2 << 20), "{most}");
        assert_eq!(left, 0);
    }
}
