//! The part that one process has in a query that several run.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use futures::future::BoxFuture;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_macros::boxed;
use tokio_util::task::AbortOnDropHandle;

use super::execution::Execution;
use super::table_counts::TableCounts;
use super::threads::QueryThreads;

/// The threads and the memory of a query's stages. Dropping it cancels them, so no task of the query may own it.
pub struct QueryPart {
    threads: QueryThreads,
    execution: Arc<Execution>,
}

impl QueryPart {
    /// Starts up to `threads` threads for stages that have this many partitions.
    ///
    /// # Errors
    /// If the threads cannot be started.
    pub fn start(
        threads: usize,
        partitions: usize,
        connectors: ConnectorContext,
        memory: Arc<MemoryBudget>,
    ) -> Result<Self> {
        let threads = QueryThreads::for_any_plan(threads)?;
        let counts = TableCounts::default();
        let execution =
            Execution::new(partitions, connectors, counts, memory, threads.cancelled())?;
        Ok(Self { threads, execution: Arc::new(execution) })
    }

    /// Returns what its stages share.
    pub fn execution(&self) -> &Arc<Execution> {
        &self.execution
    }

    /// Runs a task on its threads.
    pub fn spawn(&self, task: BoxFuture<'static, ()>) -> AbortOnDropHandle<()> {
        self.threads.spawn(task)
    }
}

impl Execution {
    /// Runs a whole query in this process.
    ///
    /// # Errors
    /// As [`run`](super::run).
    #[boxed]
    pub async fn run_alone(&self, query: &BatchQuery) -> Result<SendableRecordBatchStream> {
        super::run_counting(query, &self.connectors, self.counts.clone(), &self.memory).await
    }

    /// Like [`analyze`](super::analyze).
    ///
    /// # Errors
    /// As [`run`](super::run).
    #[boxed]
    pub async fn analyze_alone(&self, query: &BatchQuery) -> Result<String> {
        super::analyze(query, &self.connectors, &self.memory).await
    }
}
