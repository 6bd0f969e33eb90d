//! The threads of one batch query.
//!
//! DataFusion's operators can compute for minutes without yielding. On a shared runtime they would
//! starve every other task, including the one that cancels them. So a query has a set of threads to
//! itself, and the operating system shares the cores among queries. A short query leaves its threads
//! to the next one, which then starts none.
//! See <https://github.com/apache/datafusion/issues/15314>.

use std::num::NonZero;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt as _, stream};
use rainstorm_base::runtime::OwnRuntime;
use rainstorm_base::sync::lock;
use rainstorm_core::Error;
use rainstorm_core::cancellation::own_thread;
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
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

/// The threads of a longer query end with it, because that returns their cached memory to the system.
const SHORT_QUERY: Duration = Duration::from_millis(250);
/// The maximum number of thread sets that wait for a query.
const IDLE_SETS_MAX: usize = 4;

/// The thread sets that wait for a query, the most recently used one last.
static IDLE: Mutex<Vec<Arc<ThreadSet>>> = Mutex::new(Vec::new());
pub(super) static CORES: LazyLock<usize> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(1, NonZero::get));

/// Threads that run one query at a time. Dropping them cancels the query without waiting for it.
struct ThreadSet {
    runtime: OwnRuntime,
    cancelled: CancellationToken,
    count: usize,
    stack_bytes: usize,
}

impl ThreadSet {
    fn start(count: usize, stack_bytes: usize) -> Result<Self> {
        let cancelled = CancellationToken::new();
        let owner = cancelled.clone();
        let mut builder = Builder::new_multi_thread();
        builder
            .worker_threads(count)
            .thread_name("query")
            .thread_stack_size(stack_bytes)
            .on_thread_start(move || own_thread(&owner));
        let runtime = OwnRuntime::start(&mut builder)
            .map_err(|error| Error::io("start the threads of a query", error))?;
        Ok(Self { runtime, cancelled, count, stack_bytes })
    }

    fn take_idle(count: usize, stack_bytes: usize) -> Option<Arc<Self>> {
        let mut idle = lock(&IDLE);
        let index =
            idle.iter().rposition(|set| set.count == count && set.stack_bytes == stack_bytes)?;
        Some(idle.remove(index))
    }
}

impl Drop for ThreadSet {
    fn drop(&mut self) {
        self.cancelled.cancel();
    }
}

/// Runs one query. Dropping it cancels the query without waiting for it.
pub(super) struct QueryThreads {
    set: Arc<ThreadSet>,
    started: Instant,
}

impl QueryThreads {
    /// Takes one thread per partition, and at most one per core.
    pub(super) fn start(query: &BatchQuery) -> Result<Self> {
        Self::take(query.parallelism, stack_bytes(&query.plan)?)
    }

    /// Takes threads for a plan that is not known yet.
    pub(super) fn for_any_plan(count: usize) -> Result<Self> {
        Self::take(count, STACK_BYTES)
    }

    fn take(count: usize, stack_bytes: usize) -> Result<Self> {
        let count = count.clamp(1, *CORES);
        let set = match ThreadSet::take_idle(count, stack_bytes) {
            Some(set) => set,
            None => Arc::new(ThreadSet::start(count, stack_bytes)?),
        };
        Ok(Self { set, started: Instant::now() })
    }

    /// Returns the token that is cancelled if this is dropped while the query runs.
    pub(super) fn cancelled(&self) -> CancellationToken {
        self.set.cancelled.clone()
    }

    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> AbortOnDropHandle<T> {
        AbortOnDropHandle::new(rainstorm_base::spawn_on(&self.set.runtime, work.in_current_span()))
    }

    /// Runs a future on these threads.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        join(self.spawn(work)).await?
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
        let task = self.spawn(forward);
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
        let has_ended = self.set.runtime.metrics().num_alive_tasks() == 0;
        let is_small = self.set.stack_bytes == SMALL_STACK_BYTES;
        if has_ended && is_small && self.started.elapsed() < SHORT_QUERY {
            let mut idle = lock(&IDLE);
            if idle.len() == IDLE_SETS_MAX {
                idle.remove(0);
            }
            idle.push(Arc::clone(&self.set));
        }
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
    plan.walk_with_subqueries(|node| {
        node.walk_expressions(|expr| expr.apply(|_| count(1)))?;
        count(OPERATOR_WEIGHT)
    })?;
    Ok(if size > SMALL_PLAN_MAX { STACK_BYTES } else { SMALL_STACK_BYTES })
}

async fn join<T>(task: AbortOnDropHandle<T>) -> Result<T> {
    task.await.map_err(|error| match error.try_into_panic() {
        Ok(panic) => Error::of_panic("a query", &*panic).into(),
        Err(_) => Error::Cancelled.into(),
    })
}
