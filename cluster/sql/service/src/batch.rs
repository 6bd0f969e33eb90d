//! Batch queries, which the master answers itself.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::datatypes::Schema;
use futures::TryStreamExt;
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
use rainstorm_planner::users::User;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{Progress, RowsFinished};
use rainstorm_runtime::batch_query;

use crate::direct::IndexedRows;
use crate::events::{Events, Stop, rows_started, send, send_rows, show};
use crate::quoting::Quoting;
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
}

impl BatchQueries {
    pub(crate) fn new(statements: &Arc<Statements>) -> Self {
        Self { statements: Arc::clone(statements) }
    }

    /// Runs a query and sends its result, unless it is stopped first.
    pub(crate) async fn run(&self, step: BatchStep<'_>, events: &Events) -> Result<(), Stop> {
        let BatchStep {
            query,
            connectors,
            memory_budget_bytes,
            analyzed,
            timeout,
            name,
            user,
            zone,
            quoting,
        } = step;
        let _permit = self.statements.queries.admit(user)?;
        let memory = Arc::new(MemoryBudget::in_process(memory_budget_bytes));
        let rows_out = AtomicU64::new(0);
        let indexed = connectors.storage.extension::<IndexedRows>();
        let answer = async {
            if let Some(rows) =
                indexed.and_then(|indexed| indexed.result.clone()).filter(|_| !analyzed)
            {
                return show(
                    events,
                    Arc::new(with_shown_zone(query.plan.schema().inner(), zone)),
                    vec![rows],
                )
                .await;
            }
            if !analyzed {
                return self
                    .send_result(query, connectors, (zone, quoting), &memory, &rows_out, events)
                    .await;
            }
            let text = batch_query::analyze(query, connectors, &memory).await;
            let mut lines = vec![text.map_err(Error::of_query)?];
            lines.extend(indexed.iter().flat_map(|indexed| indexed.lines.clone()));
            show_plan("batch plan", &lines.join("\n"), events).await
        };
        let reads_jobs = batch_query::reads_table(query, JOBS_TABLE);
        let delay = if reads_jobs { JOBS_TABLE_DELAY } else { LISTING_DELAY };
        let user = user.map(User::name);
        let listing = Listing { name, user, state: JobState::Running, delay, rows_out: &rows_out };
        let answer = self.statements.with_timeout(timeout, Box::pin(answer));
        self.statements.supervise(listing, events, answer).await
    }

    async fn send_result(
        &self,
        query: &BatchQuery,
        connectors: &ConnectorContext,
        (zone, quoting): (Zone, Quoting),
        memory: &Arc<MemoryBudget>,
        rows_out: &AtomicU64,
        events: &Events,
    ) -> Result<(), Stop> {
        let (skipped_rows, notes) = (Arc::new(AtomicU64::new(0)), Arc::default());
        let rows = batch_query::run_noting(query, connectors, &skipped_rows, &notes, memory).await;
        let mut rows = rows.map_err(Error::of_query)?;
        // The plan has the labels of the columns.
        let planned = query.plan.schema().fields().iter().map(|field| Label::of(field));
        let schema = rows.schema();
        let fields = schema.fields().iter().zip(planned).map(|(field, label)| label.attach(field));
        let schema = with_shown_zone(&Schema::new(fields.collect::<Vec<_>>()), zone);
        send(events, rows_started(&schema, None, true)?).await?;
        loop {
            let batch = rows.try_next().await;
            // A warning comes first, because it may explain an error.
            send_warnings(&notes, matches!(batch, Ok(None)), quoting, events).await?;
            let Some(batch) = batch.map_err(Error::of_query)? else { break };
            send_rows(events, &batch).await?;
            rows_out.fetch_add(batch.num_rows() as u64, Ordering::Relaxed);
        }
        let skipped_rows = skipped_rows.load(Ordering::Relaxed);
        if skipped_rows > 0 {
            // The client adds up progress by job id, so the id only has to be unique.
            let job_id = unique_id().to_string();
            let progress = Progress { job_id, skipped_rows, ..Progress::default() };
            send(events, Event::Progress(progress)).await?;
        }
        send(events, Event::RowsFinished(RowsFinished {})).await
    }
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
