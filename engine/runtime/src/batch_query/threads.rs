//! The threads of one batch query.
//!
//! DataFusion's operators can compute for minutes without yielding. On a shared runtime they would
//! starve every other task, including the one that cancels them. So each query has its own runtime,
//! and the operating system shares the cores among queries.
//! See <https://github.com/apache/datafusion/issues/15314>.

use std::num::NonZero;

use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt as _, stream};
use rainstorm_base::runtime::OwnRuntime;
use rainstorm_core::Error;
use rainstorm_core::cancellation::own_thread;
use rainstorm_core::graph::BatchQuery;
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

/// The stack of a thread, since plans are walked recursively. Only its used part takes memory, but
/// all of it counts towards `ulimit -d`, so small plans get a smaller one.
const STACK_BYTES: usize = 64 << 20;
const SMALL_STACK_BYTES: usize = 16 << 20;
/// The maximum number of expression nodes in a small plan. An operator counts as
/// [`OPERATOR_WEIGHT`] of them.
const SMALL_PLAN_MAX: usize = 200;
const OPERATOR_WEIGHT: usize = 8;
/// Result batches that wait for the reader.
const QUEUED_BATCHES: usize = 1;

/// Runs one query. Dropping it cancels the query without waiting for it.
pub(super) struct QueryThreads {
    runtime: OwnRuntime,
    cancelled: CancellationToken,
}

impl QueryThreads {
    /// Starts one thread per partition, and at most one per core.
    pub(super) fn start(query: &BatchQuery) -> Result<Self> {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let cancelled = CancellationToken::new();
        let owner = cancelled.clone();
        let mut builder = Builder::new_multi_thread();
        builder
            .worker_threads(query.parallelism.clamp(1, cores))
            .thread_name("query")
            .thread_stack_size(stack_bytes(&query.plan)?)
            .on_thread_start(move || own_thread(&owner));
        let runtime = OwnRuntime::start(&mut builder)
            .map_err(|error| Error::io("start the threads of a query", error))?;
        Ok(Self { runtime, cancelled })
    }

    /// Returns the token that is cancelled when these threads are dropped.
    pub(super) fn cancelled(&self) -> CancellationToken {
        self.cancelled.clone()
    }

    /// Runs a future on these threads.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        join(self.runtime.spawn(work.in_current_span())).await?
    }

    /// Computes `rows` on these threads, which live as long as the returned stream.
    pub(super) fn drive(self, mut rows: SendableRecordBatchStream) -> SendableRecordBatchStream {
        let schema = rows.schema();
        let (sender, receiver) = mpsc::channel(QUEUED_BATCHES);
        let forward = async move {
            while let Some(batch) = rows.next().await {
                let failed = batch.is_err();
                if sender.send(batch).await.is_err() || failed {
                    return;
                }
            }
        };
        let task = self.runtime.spawn(forward.in_current_span());
        let batches = stream::try_unfold((receiver, task, self), |mut query| async move {
            match query.0.recv().await {
                Some(batch) => Ok(Some((batch?, query))),
                // A panic also closes the channel, and must not look like the end of the rows.
                None => join(query.1).await.map(|()| None),
            }
        });
        Box::pin(RecordBatchStreamAdapter::new(schema, batches))
    }
}

impl Drop for QueryThreads {
    fn drop(&mut self) {
        self.cancelled.cancel();
    }
}

/// Returns the stack size for a plan. The walk stops early, so it needs little stack itself.
fn stack_bytes(plan: &LogicalPlan) -> Result<usize> {
    let mut size = 0;
    let mut count = |weight: usize| -> Result<TreeNodeRecursion> {
        size += weight;
        Ok(if size > SMALL_PLAN_MAX {
            TreeNodeRecursion::Stop
        } else {
            TreeNodeRecursion::Continue
        })
    };
    plan.apply_with_subqueries(|node| {
        node.apply_expressions(|expr| expr.apply(|_| count(1)))?;
        count(OPERATOR_WEIGHT)
    })?;
    Ok(if size > SMALL_PLAN_MAX { STACK_BYTES } else { SMALL_STACK_BYTES })
}

async fn join<T>(task: JoinHandle<T>) -> Result<T> {
    task.await.map_err(|error| match error.try_into_panic() {
        Ok(panic) => Error::of_panic("a query", &*panic).into(),
        Err(_) => Error::Cancelled.into(),
    })
}
