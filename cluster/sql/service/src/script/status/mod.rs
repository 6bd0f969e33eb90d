//! EXPLAIN STATUS: says in a few lines what a view, a sink, a source or a job is waiting for.
//!
//! This module describes the object and its inputs. `dataflow` finds where the rows of its job stop.

mod dataflow;

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{RecordBatch, StringViewArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use futures::FutureExt as _;
use rainstorm_catalog::{Materialization, TableDefinition};
use rainstorm_core::connector::files::DEFAULT_CONNECTOR;
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, Result};
use rainstorm_filesystem::size::estimated_rows;
use rainstorm_master::registry::job::Job;
use rainstorm_master::registry::late_rows::{REMEDY, REMEDY_FOR_STORED, lacks};
use rainstorm_planner::steps::PipelineId;

use self::dataflow::Dataflow;
use super::ScriptRun;
use super::differences::counted;
use super::views::late_rows::remedy;
use super::views::warnings::Lineage;
use crate::events::{Events, Stop, show};

/// How long a statement waits for the first report of a view's job. An embedded cluster starts it on demand.
const START_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long the files of a table may take to list.
const LISTING_TIMEOUT: Duration = Duration::from_secs(2);

/// A view or a sink with the job of its newest build.
pub(super) struct StartedView {
    pub(super) table: Arc<TableDefinition>,
    record: Materialization,
    pub(super) job: Option<Arc<Job>>,
}

/// Returns the columns of EXPLAIN STATUS.
pub(super) fn columns() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("status", DataType::Utf8View, false)]))
}

fn dropped() -> Error {
    Error::Invalid("it has been dropped or replaced in the meantime".to_owned())
}

impl ScriptRun {
    pub(super) async fn explain_status(
        &self,
        id: &PipelineId,
        events: &Events,
    ) -> Result<(), Stop> {
        let lines = match id {
            PipelineId::View(id) => self.view_lines(id).boxed().await?,
            PipelineId::Source(id) => self.source_lines(id).boxed().await?,
            PipelineId::Job(name) => self.job_lines(name).boxed().await?,
        };
        let audience = self.audience().await;
        let lines =
            StringViewArray::from_iter_values(lines.iter().map(|line| audience.masked(line, "")));
        let rows = RecordBatch::try_new(columns(), vec![Arc::new(lines)]);
        show(events, columns(), vec![rows.map_err(|error| Error::compute("show a status", error))?])
            .await
    }

    /// Finds a view or a sink, and waits a moment if its job is just starting.
    pub(super) async fn started_view(&self, id: &str) -> Result<StartedView> {
        let clock = &self.scripts.node.clock;
        let deadline = clock.instant() + START_TIMEOUT;
        loop {
            let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
            let table = Arc::clone(catalog.view_with_id(id).ok_or_else(dropped)?);
            let record = table.materialization().ok_or_else(dropped)?;
            let status = self
                .scripts
                .pipelines
                .status_with_inputs(&table.name, &record, catalog)
                .boxed()
                .await;
            let job = self.scripts.jobs.find_by_name(&status.job_id);
            let has_reported =
                job.as_ref().is_some_and(|job| !job.state().is_end() && job.event_time().is_some());
            if has_reported
                || status.error.is_some()
                || record.is_suspended
                || status.is_complete
                || clock.instant() >= deadline
            {
                return Ok(StartedView { table, record, job });
            }
            clock.sleep(POLL_INTERVAL).await;
        }
    }

    async fn view_lines(&self, id: &str) -> Result<Vec<String>> {
        let StartedView { table, record, job } = self.started_view(id).boxed().await?;
        let pipelines = &self.scripts.pipelines;
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let name = &table.name;
        let status = pipelines.status_with_inputs(name, &record, catalog).boxed().await;
        let mut lines =
            vec![format!("{} '{name}' {}", table.kind_of_view(), in_state(status.state))];
        let audience = self.audience().await;
        let lineage = Lineage::of(catalog, name);
        let mut views = lineage.views().iter();
        if !views.all(|(name, record)| audience.may_read_inputs(name, record)) {
            lines.push(
                "the details are hidden, because this user may not read all of its inputs"
                    .to_owned(),
            );
            return Ok(lines);
        }
        let has_source_fault = pipelines.fault_of_sources(&lineage, catalog).is_some();
        let error = status.error.map(|error| {
            if has_source_fault && audience.is_restricted() {
                "one of its inputs is out of date".to_owned()
            } else {
                error
            }
        });
        lines.extend(error.map(|error| match status.state {
            "stale" | "suspended" => error,
            _ => format!("{error}; it continues by itself once that cause is removed"),
        }));
        for (view, _) in lineage.views().iter().filter(|(_, record)| record.is_suspended) {
            let kind =
                catalog.exact_table(view).map_or("", |view| view.kind_of_view()).to_uppercase();
            lines.push(format!(
                "'{view}' takes no changes while it is suspended; run ALTER {kind} {view} RESUME"
            ));
        }
        if status.error_count > 0 {
            lines.push(format!(
                "it skips {}; see SELECT * FROM ERRORS({name})",
                counted(status.error_count, "failing row")
            ));
        }
        lines.extend(
            lacks(pipelines.late_rows(name, &record).await)
                .map(|lacks| format!("it {lacks}; {}", remedy(name))),
        );
        for (input, record) in lineage.views().iter().filter(|(view, _)| view != name) {
            lines.extend(
                lacks(pipelines.late_rows(input, record).await)
                    .map(|lacks| format!("its input '{input}' {lacks}; {}", remedy(input))),
            );
        }
        if let Some(job) = job {
            lines.extend(
                self.dataflow_lines(&job, &format!("MATERIALIZED VIEW {name}")).boxed().await,
            );
        }
        Ok(lines)
    }

    async fn source_lines(&self, id: &str) -> Result<Vec<String>> {
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let own = catalog.source_with_id(id).ok_or_else(dropped)?;
        let pipelines = &self.scripts.pipelines;
        let health = pipelines.health_of(own, catalog).await.ok_or_else(dropped)?;
        let mut lines = vec![format!("source '{}' {}", health.name, in_state(health.state))];
        let tables: Vec<_> =
            catalog.tables_of_source(id).filter(|table| table.mirror().is_some()).collect();
        if let Some(error) = health.error {
            lines.push(error);
            lines.push("check its database, and its options in SHOW CREATE SOURCE; SHOW SOURCES lists each table".to_owned());
        } else {
            lines.push(format!("it mirrors {}", counted(tables.len() as u64, "table")));
            let faults = tables.iter().filter_map(|table| {
                Some(format!("table '{}' {}", table.name, pipelines.sources.fault_of(table)?))
            });
            lines.extend(faults);
        }
        let skipped = own.record.skipped.clone();
        lines.extend(
            skipped
                .into_iter()
                .map(|(table, reason)| format!("it skips table '{table}': {reason}")),
        );
        Ok(lines)
    }

    async fn job_lines(&self, name: &str) -> Result<Vec<String>> {
        let job = self.scripts.jobs.find_by_name(name);
        let described = job
            .as_ref()
            .map(|job| job.describe())
            .or_else(|| self.scripts.listed_as(name).into_iter().next());
        let described = described.ok_or_else(|| {
            Error::Invalid(format!("there is no materialized view, sink, source or job '{name}'"))
        })?;
        let mut lines = vec![format!("job {} {}", described.id, in_state(&described.state))];
        if !described.error.is_empty() {
            lines.push(described.error);
        } else if let Some(cause) = described.restart_causes.last() {
            lines.push(format!(
                "it has had {}; the last cause: {cause}",
                counted(described.restarts.into(), "restart")
            ));
        }
        if let Some(job) = job {
            lines.extend(
                job.event_time()
                    .and_then(lacks)
                    .map(|lacks| format!("its result {lacks}; {REMEDY}; {REMEDY_FOR_STORED}")),
            );
            lines.extend(self.dataflow_lines(&job, &format!("JOB '{}'", job.id)).boxed().await);
        }
        Ok(lines)
    }

    /// Describes the flow of rows through a job. `altered` names the job or its view in ALTER.
    async fn dataflow_lines(&self, job: &Job, altered: &str) -> Vec<String> {
        let Some(dataflow) = Dataflow::of(job) else { return Vec::new() };
        let mut lines = vec![dataflow.totals()];
        for source in dataflow.silent_sources() {
            lines.push(self.why_silent(source).await);
        }
        lines.extend(job.warnings_after(0));
        lines.extend(dataflow.findings(altered, self.scripts.node.clock.now_ms()));
        lines
    }

    /// Says why a source has had no rows.
    async fn why_silent(&self, source: &SourceSpec) -> String {
        let table = &source.table;
        let node = &self.scripts.node;
        let is_managed = matches!(ManagedScan::of(&source.options), Ok(Some(_)));
        if source.connector == DEFAULT_CONNECTOR && !is_managed {
            let listed = tokio::select! {
                listed = estimated_rows(&node.connectors.storage, &source.options, 1) => listed,
                () = node.clock.sleep(LISTING_TIMEOUT) => Ok(None),
            };
            match listed {
                Err(Error::Invalid(reason)) => {
                    return format!(
                        "the path of table '{table}' does not exist or has no files: {reason}; check the option 'path'"
                    );
                }
                Err(error) => {
                    return format!("the files of table '{table}' cannot be listed: {error}");
                }
                Ok(_) => {}
            }
        }
        let filters: Vec<_> =
            source.filters.iter().map(rainstorm_core::wording::expression_sql).collect();
        let condition = if filters.is_empty() {
            String::new()
        } else {
            format!(" with {}", filters.join(" AND "))
        };
        let advice = if is_managed {
            "it waits for changes"
        } else {
            "check that rows arrive, and where the table starts reading"
        };
        format!("'{table}' has had no rows{condition} since the job started; {advice}")
    }
}

/// Returns the rest of a sentence whose subject is in this state.
fn in_state(state: &str) -> String {
    format!("{} {state}", if matches!(state, "failed" | "finished") { "has" } else { "is" })
}
