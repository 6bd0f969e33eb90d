//! Queries that the master answers by itself, in batch.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::TryStreamExt;
use rainstorm_engine::Error;
use rainstorm_engine::batch_query;
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::graph::BatchQuery;
use rainstorm_engine::memory::MemoryBudget;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{Progress, RowsFinished};

use super::analyze::show_plan;
use super::events::{Events, Stop, rows_started, send, send_rows};
use super::planning::Planning;
use crate::identity::unique_id;

/// Runs them on the threads that plan.
pub(super) struct BatchQueries {
    connectors: ConnectorContext,
    planning: Planning,
}

impl BatchQueries {
    pub(super) fn new(connectors: ConnectorContext, planning: Planning) -> Self {
        Self { connectors, planning }
    }

    /// Runs a query and shows its rows.
    pub(super) async fn run(
        &self,
        query: Arc<BatchQuery>,
        memory_budget_bytes: usize,
        events: &Events,
    ) -> Result<(), Stop> {
        let connectors = self.connectors.clone();
        let failed = |error| Stop::from(Error::of_query(error));
        let skipped_rows = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&skipped_rows);
        let memory = Arc::new(MemoryBudget::new(memory_budget_bytes));
        let answer = async move { batch_query::run(&query, &connectors, &counter, &memory).await };
        let mut rows = self.planning.spawn(answer).await?.map_err(failed)?;
        let schema = rows.schema();
        send(events, rows_started(&schema, None, true)?).await?;
        while let Some(batch) = rows.try_next().await.map_err(failed)? {
            send_rows(events, &batch).await?;
        }
        let skipped_rows = skipped_rows.load(Ordering::Relaxed);
        if skipped_rows > 0 {
            // No job: an id that no other news has.
            let job_id = unique_id().to_string();
            let progress = Progress { job_id, skipped_rows, ..Progress::default() };
            send(events, Event::Progress(progress)).await?;
        }
        send(events, Event::RowsFinished(RowsFinished {})).await
    }

    /// Runs a query and shows what it did.
    pub(super) async fn analyze(
        &self,
        query: Arc<BatchQuery>,
        memory_budget_bytes: usize,
        events: &Events,
    ) -> Result<(), Stop> {
        let connectors = self.connectors.clone();
        let memory = Arc::new(MemoryBudget::new(memory_budget_bytes));
        let client = events.clone();
        let analyzed = self.planning.spawn(async move {
            tokio::select! {
                text = batch_query::analyze(&query, &connectors, &memory) => Ok(text),
                () = client.closed() => Err(Stop::Gone),
            }
        });
        let text = analyzed.await??.map_err(Error::of_query)?;
        show_plan("batch plan", &text, events).await
    }
}
