//! Chooses the workers of a large query, and starts it again if one is lost before its first row. Also chooses the
//! worker of each of the leader's tasks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt as _;
use rainstorm_base::pool::Pool;
use rainstorm_core::ErrorKind;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_jobs::codec;
use rainstorm_macros::boxed;
use rainstorm_master::context::Context;
use rainstorm_master::nodes::workers::Workers;
use rainstorm_planner::write::WritePlan;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_queries::{Attempt, Dispatcher, LargeQuery, QueryError, QueryWorker, Size};
use rainstorm_relation::{Conversation, TaskWorkers};

use super::BatchStep;
use crate::events::{Events, Stop, send};

/// The most attempts of one query on workers.
const ATTEMPTS_MAX: usize = 3;
/// The smallest large query has this many workers, and a larger one proportionally more.
const WORKERS_OF_SMALLEST: u64 = 4;
/// How often a query looks whether its pool has a worker.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A query that workers run.
pub(super) struct OnWorkers {
    pub(super) attempt: Attempt,
    /// The first rows, or an error in its data.
    pub(super) first: Result<Option<RecordBatch>, QueryError>,
}

#[derive(Debug)]
pub(crate) struct QueryWorkers {
    node: Context,
    workers: Workers,
    dispatcher: Dispatcher,
    /// Counts the attempts, so that each begins with another worker.
    turn: AtomicUsize,
}

impl QueryWorkers {
    pub(super) fn new(node: &Context, workers: &Workers) -> Self {
        let dispatcher = Dispatcher::new(node.caller.clone(), codec::functions(&node.clock));
        Self { node: node.clone(), workers: workers.clone(), dispatcher, turn: AtomicUsize::new(0) }
    }

    /// Starts a query on workers. Returns `None` if the leader must run it.
    ///
    /// In the default pool, the leader also takes over after any failure that is not caused by the data. A worker may
    /// lack the leader's memory or credentials.
    pub(super) async fn start(
        &self,
        step: &BatchStep<'_>,
        events: &Events,
    ) -> Result<Option<OnWorkers>, Stop> {
        let pool = &step.placement.pool;
        let is_leader = |worker: &QueryWorker| worker.address == self.node.address;
        if pool.is_default() && self.available(pool, &BTreeSet::new()).iter().all(is_leader) {
            return Ok(None);
        }
        let worker_rows = step.placement.worker_rows;
        let query = match self.dispatcher.size_of(step.query, step.connectors, worker_rows).await {
            Size::Large(query) => query,
            Size::LeaderOnly(reason) if !pool.is_default() => {
                return send(events, outside_of(pool, &reason)).await.map(|()| None);
            }
            Size::LeaderOnly(_) | Size::Small => return Ok(None),
        };
        let mut lost = BTreeSet::new();
        loop {
            self.wait_for_worker(pool, events).await?;
            let available = self.available(pool, &lost);
            if available.is_empty() && pool.is_default() {
                return Ok(None);
            }
            let error = match self.attempt(step, &query, available).await {
                Ok(running) => return Ok(Some(running)),
                Err(error) => error,
            };
            tracing::warn!(%error, "a query has failed on its workers");
            let is_loss = error.lost.clone().is_some_and(|worker| lost.insert(worker));
            if !is_loss || lost.len() == ATTEMPTS_MAX || self.available(pool, &lost).is_empty() {
                return if pool.is_default() { Ok(None) } else { Err(error.into()) };
            }
        }
    }

    /// Warns a session with a named pool if the query of its write is large, because the leader runs that.
    pub(crate) async fn warn_of_write(
        &self,
        plan: &WritePlan,
        connectors: &ConnectorContext,
        events: &Events,
    ) -> Result<(), Stop> {
        let placement =
            plan.placement.as_ref().filter(|it| !it.pool.is_default() && !plan.has_job());
        let query = plan.source.as_ref().or(plan.change.as_ref().map(|change| &change.query));
        let Some((placement, query)) = placement.zip(query) else { return Ok(()) };
        match self.dispatcher.size_of(query, connectors, placement.worker_rows).await {
            Size::Small => Ok(()),
            _ => send(events, outside_of(&placement.pool, "it changes a table")).await,
        }
    }

    /// Lists the workers of a pool that have the leader's version, without the `lost` ones.
    fn available(&self, pool: &Pool, lost: &BTreeSet<String>) -> Vec<QueryWorker> {
        let members = self.workers.in_pool(pool).into_iter();
        members
            .filter(|member| *member.version == *self.node.caller.version())
            .filter(|member| !lost.contains(member.id.as_str()))
            .map(|member| QueryWorker {
                name: member.id.to_string(),
                address: member.address.to_string(),
                slots: member.slots,
            })
            .collect()
    }

    /// Lists the workers of the default pool that run outside the leader's process.
    fn for_tasks(&self) -> Vec<QueryWorker> {
        let mut workers = self.available(&Pool::default(), &BTreeSet::new());
        workers.retain(|worker| worker.address != self.node.address);
        workers
    }

    fn next_for_task(&self) -> Option<QueryWorker> {
        let workers = self.for_tasks();
        workers.get(self.turn.fetch_add(1, Relaxed) % workers.len().max(1)).cloned()
    }

    /// Waits until a worker takes no more tasks.
    async fn loss_of(&self, worker: &QueryWorker) {
        while self.for_tasks().iter().any(|listed| listed.name == worker.name) {
            self.node.clock.sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a named pool has a worker, and tells the client if that takes time.
    async fn wait_for_worker(&self, pool: &Pool, events: &Events) -> Result<(), Stop> {
        let mut has_warned = false;
        while !pool.is_default() && self.available(pool, &BTreeSet::new()).is_empty() {
            if !std::mem::replace(&mut has_warned, true) {
                send(events, Event::Warning(pool.awaited())).await?;
            }
            self.node.clock.sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Runs a query on as many of the workers as its size needs, up to its first rows.
    async fn attempt(
        &self,
        step: &BatchStep<'_>,
        query: &LargeQuery,
        mut workers: Vec<QueryWorker>,
    ) -> Result<OnWorkers, QueryError> {
        let first = self.turn.fetch_add(1, Relaxed) % workers.len().max(1);
        workers.rotate_left(first);
        let needed =
            query.rows.saturating_mul(WORKERS_OF_SMALLEST).checked_div(step.placement.worker_rows);
        workers.truncate(
            needed.map_or(usize::MAX, |needed| needed as usize).min(step.query.parallelism),
        );
        let started =
            self.dispatcher.start(query, &workers, step.memory_budget_bytes, step.analyzed);
        let mut attempt = started.await?;
        match attempt.next().await {
            Err(error) if error.failure.kind != ErrorKind::Data => Err(error),
            first => Ok(OnWorkers { attempt, first }),
        }
    }
}

fn outside_of(pool: &Pool, reason: &str) -> Event {
    Event::Warning(format!("the leader runs this query instead of pool '{pool}', because {reason}"))
}

#[boxed]
#[async_trait]
impl TaskWorkers for QueryWorkers {
    fn count(&self) -> usize {
        self.for_tasks().len()
    }

    async fn call(&self, name: &'static str, task: Vec<u8>) -> Option<Bytes> {
        let worker = &self.next_for_task()?;
        let done = tokio::select! {
            biased;
            done = self.dispatcher.delegate(name, task, worker) => done,
            () = self.loss_of(worker) => Err("the worker takes no more tasks".to_owned()),
        };
        if let Err(error) = &done {
            tracing::info!(
                worker = worker.name,
                task = name,
                error,
                "the leader takes over a task"
            );
        }
        done.ok().inspect(|_| tracing::debug!(task = name, "a worker has run a task"))
    }

    fn converse(self: Arc<Self>) -> Option<Conversation> {
        let worker = self.next_for_task()?;
        let Conversation { sender, received } = self.dispatcher.converse(&worker)?;
        let received = received.take_until(async move { self.loss_of(&worker).await }).boxed();
        Some(Conversation { sender, received })
    }
}
