//! Batch queries. The leader answers the small ones itself, and [`workers`] the large ones.

mod workers;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::{Schema, SchemaRef};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt};
use rainstorm_base::ids::unique_id;
use rainstorm_base::sync::lock;
use rainstorm_core::Error;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::postgres::label::Label;
use rainstorm_core::time::{Zone, with_shown_zone};
use rainstorm_formats::notes::InputNotes;
use rainstorm_jobs::JobState;
use rainstorm_master::context::Context;
use rainstorm_master::nodes::workers::Workers;
use rainstorm_planner::settings::Placement;
use rainstorm_planner::users::User;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{Progress, RowsFinished};
use rainstorm_runtime::batch_query;

use self::workers::OnWorkers;
pub(crate) use self::workers::QueryWorkers;
use crate::direct::IndexedRows;
use crate::events::{Events, Stop, rows_started, send, send_rows, show};
use crate::quoting::Quoting;
use crate::results::{ResultMemory, Results};
use crate::show::analyze::show_plan;
use crate::statements::{LISTING_DELAY, Listing, Statements};

/// The system table that lists jobs.
const JOBS_TABLE: &str = "rainstorm.jobs";
/// How long a query of that table runs before it is listed: it should not find itself there.
const JOBS_TABLE_DELAY: Duration = Duration::from_secs(5);

/// A batch query and how to run it.
pub(crate) struct BatchStep<'a> {
    pub(crate) query: &'a BatchQuery,
    /// The context of its sources, which has the rows of its managed relations.
    pub(crate) connectors: &'a ConnectorContext,
    pub(crate) memory_budget_bytes: usize,
    pub(crate) placement: Placement,
    /// Whether measurements are shown instead of rows.
    pub(crate) analyzed: bool,
    pub(crate) timeout: Option<Duration>,
    /// The name of its script, if that has one.
    pub(crate) name: Option<&'a str>,
    pub(crate) user: Option<&'a User>,
    /// The zone in which the client shows instants.
    pub(crate) zone: Zone,
    pub(crate) quoting: Quoting,
}

/// Runs batch queries. The engine gives each one its own threads.
pub(crate) struct BatchQueries {
    statements: Arc<Statements>,
    pub(crate) results: Results,
    pub(crate) workers: Arc<QueryWorkers>,
}

impl BatchQueries {
    pub(crate) fn new(statements: &Arc<Statements>, node: &Context, workers: &Workers) -> Self {
        Self {
            statements: Arc::clone(statements),
            results: Results::new(&node.clock),
            workers: Arc::new(QueryWorkers::new(node, workers)),
        }
    }

    /// Runs a query and sends its result, unless it is stopped first.
    pub(crate) async fn run(&self, step: BatchStep<'_>, events: &Events) -> Result<(), Stop> {
        let _permit = self.statements.queries.admit(step.user)?;
        let rows_out = AtomicU64::new(0);
        let reads_jobs = batch_query::reads_table(step.query, JOBS_TABLE);
        let listing = Listing {
            name: step.name,
            user: step.user.map(User::name),
            state: JobState::Running,
            delay: if reads_jobs { JOBS_TABLE_DELAY } else { LISTING_DELAY },
            rows_out: &rows_out,
        };
        let answer = Box::pin(self.answer(&step, &rows_out, events));
        let answer = self.statements.with_timeout(step.timeout, answer);
        self.statements.supervise(listing, events, answer).await
    }

    async fn answer(
        &self,
        step: &BatchStep<'_>,
        rows_out: &AtomicU64,
        events: &Events,
    ) -> Result<(), Stop> {
        let indexed = step.connectors.storage.extension::<IndexedRows>();
        if let Some(rows) =
            indexed.and_then(|indexed| indexed.result.clone()).filter(|_| !step.analyzed)
        {
            let schema = with_shown_zone(step.query.plan.schema().inner(), step.zone);
            return show(events, Arc::new(schema), vec![rows]).await;
        }
        if let Some(running) = Box::pin(self.workers.start(step, events)).await? {
            return Box::pin(step.relay(running, self.results.open(), rows_out, events)).await;
        }
        let memory = Arc::new(MemoryBudget::in_process(step.memory_budget_bytes));
        if !step.analyzed {
            return step.send_result(&memory, &self.results, rows_out, events).await;
        }
        let text = batch_query::analyze(step.query, step.connectors, &memory).await;
        let mut lines = vec![text.map_err(Error::of_query)?];
        lines.extend(indexed.iter().flat_map(|indexed| indexed.lines.clone()));
        show_plan("batch plan", &lines.join("\n"), events).await
    }
}

impl QueryWorkers {
    /// Returns the rows of a query that no client reads, or `None` if the leader must run it.
    pub(crate) async fn rows(
        &self,
        query: &BatchQuery,
        connectors: &ConnectorContext,
        memory_budget_bytes: usize,
        placement: Placement,
    ) -> Option<BoxStream<'static, Result<RecordBatch, Error>>> {
        let step = BatchStep {
            query,
            connectors,
            memory_budget_bytes,
            placement,
            analyzed: false,
            timeout: None,
            name: None,
            user: None,
            zone: Zone::UTC,
            quoting: Quoting::allowed_if(false),
        };
        // Without a client for its warnings, it does not wait for an empty pool.
        let (events, _) = tokio::sync::mpsc::channel(1);
        let OnWorkers { attempt, first } = Box::pin(self.start(&step, &events)).await.ok()??;
        // The leader reports an error in the data, as it does for a small query.
        let first = stream::iter(first.ok()?).map(Ok);
        let rest = stream::try_unfold(attempt, async |mut attempt| {
            let next = attempt.next().await;
            let lost = |error| Error::External { message: format!("{error}"), is_transient: true };
            Ok(next.map_err(lost)?.map(|rows| (rows, attempt)))
        });
        Some(first.chain(rest).try_filter(|rows| std::future::ready(rows.num_rows() > 0)).boxed())
    }
}

impl BatchStep<'_> {
    async fn send_result(
        &self,
        memory: &Arc<MemoryBudget>,
        results: &Results,
        rows_out: &AtomicU64,
        events: &Events,
    ) -> Result<(), Stop> {
        let (skipped_rows, notes) = (Arc::new(AtomicU64::new(0)), Arc::default());
        let first = async {
            let rows =
                batch_query::run_noting(self.query, self.connectors, &skipped_rows, &notes, memory);
            let mut rows = rows.await.map_err(Error::of_query)?;
            self.start_rows(&rows.schema(), events).await?;
            Ok::<_, Stop>((rows.try_next().await, rows))
        };
        let (mut next, mut rows) = results.begin(first).await?;
        let mut result = results.open();
        loop {
            // A warning comes first, because it may explain an error.
            send_warnings(&notes, matches!(next, Ok(None)), self.quoting, events).await?;
            let Some(batch) = next.map_err(Error::of_query)? else { break };
            result.count(&batch)?;
            send_rows(events, &batch).await?;
            rows_out.fetch_add(batch.num_rows() as u64, Ordering::Relaxed);
            drop(batch);
            next = rows.try_next().await;
        }
        finish_rows(skipped_rows.load(Ordering::Relaxed), events).await
    }

    /// Sends the result that workers compute.
    async fn relay(
        &self,
        running: OnWorkers,
        mut result: ResultMemory<'_>,
        rows_out: &AtomicU64,
        events: &Events,
    ) -> Result<(), Stop> {
        let OnWorkers { mut attempt, first: mut next } = running;
        if let Ok(Some(first)) = &next {
            if self.analyzed {
                let plan = first.column(0).as_string::<i32>().value(0);
                return show_plan("batch plan", plan, events).await;
            }
            self.start_rows(first.schema_ref(), events).await?;
        }
        while let Ok(Some(batch)) = &next {
            if batch.num_rows() > 0 {
                result.count(batch)?;
                send_rows(events, batch).await?;
                rows_out.fetch_add(batch.num_rows() as u64, Ordering::Relaxed);
            }
            next = attempt.next().await;
        }
        if let Err(error) = &next
            && error.lost.is_some()
        {
            let mut failure = error.failure.clone();
            failure.message += ", and its result is incomplete; run it again";
            return Err(failure.into());
        }
        let (skipped_rows, notes) = attempt.findings().await;
        drop(attempt);
        send_warnings(&Mutex::new(notes), next.is_ok(), self.quoting, events).await?;
        next?;
        finish_rows(skipped_rows, events).await
    }

    async fn start_rows(&self, schema: &SchemaRef, events: &Events) -> Result<(), Stop> {
        // The plan has the labels of the columns.
        let planned = self.query.plan.schema().fields().iter().map(|field| Label::of(field));
        let fields = schema.fields().iter().zip(planned).map(|(field, label)| label.attach(field));
        let schema = with_shown_zone(&Schema::new(fields.collect::<Vec<_>>()), self.zone);
        send(events, rows_started(&schema, None, true)?).await
    }
}

async fn finish_rows(skipped_rows: u64, events: &Events) -> Result<(), Stop> {
    if skipped_rows > 0 {
        // The client adds up progress by job id, so the id only has to be unique.
        let job_id = unique_id().to_string();
        let progress = Progress { job_id, skipped_rows, ..Progress::default() };
        send(events, Event::Progress(progress)).await?;
    }
    send(events, Event::RowsFinished(RowsFinished {})).await
}

/// Sends the new warnings about the input of a query.
async fn send_warnings(
    notes: &Mutex<InputNotes>,
    is_finished: bool,
    quoting: Quoting,
    events: &Events,
) -> Result<(), Stop> {
    let warnings = lock(notes).take_warnings(is_finished);
    for warning in warnings {
        send(events, Event::Warning(quoting.warning(warning))).await?;
    }
    Ok(())
}
