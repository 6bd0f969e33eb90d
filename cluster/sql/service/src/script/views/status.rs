//! The state of each materialized view, for `rainstorm.materialized_views` and the metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use rainstorm_base::sync::lock;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::{Catalog, Materialization, Namespace, Unreadable};
use rainstorm_core::connector::view_errors;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::JobState;
use rainstorm_pipelines::build::{Failure, State};
use rainstorm_pipelines::status::{ErrorState, LastError};
use rainstorm_planner::Audience;
use rainstorm_timeline::Timestamp;

use super::builds::{Build, url_of};
use super::warnings::Lineage;
use crate::planning::RESTORED_VARIABLE;
use crate::quoting::Quoting;
use crate::script::pipelines::Pipelines;
use crate::upgrade;
use crate::view_estimate::rows_of_source;

/// The state of a materialized view.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ViewStatus {
    /// The view's name.
    pub name: String,
    /// `building`, `running`, `restarting`, `rebuilding`, `complete`, `suspended`, `stale` or
    /// `failed`.
    pub state: &'static str,
    /// How far it may lag behind its input.
    pub freshness_ms: u64,
    /// The time as of which it is current, if that is known.
    pub refreshed_ms: Option<TimestampMs>,
    /// The last checkpoint that has been published, if this leader knows it.
    pub checkpoint: Option<u64>,
    /// The job of its newest build.
    pub job_id: String,
    /// Why that job is not running or not reading a source, or why a view that it depends on is not.
    pub error: Option<String>,
    /// The settings of its jobs that differ from the defaults.
    pub settings: BTreeMap<String, String>,
    /// The rows that its job has read, while it is being built.
    pub build_rows_read: Option<u64>,
    /// The rows of its inputs, while it is being built and if all of them are managed relations.
    pub build_rows_expected: Option<u64>,
    /// The number of rows in `ERRORS(view)`.
    pub error_count: u64,
    pub(in crate::script) is_complete: bool,
}

impl ViewStatus {
    /// The values of [`state`](Self::state).
    #[doc(hidden)]
    pub const STATES: [&str; 8] = [
        "building",
        "running",
        "restarting",
        "rebuilding",
        "complete",
        "suspended",
        "stale",
        "failed",
    ];

    /// Returns the age of its rows, if that is known.
    #[doc(hidden)]
    #[must_use]
    pub fn lag_ms(&self, now_ms: TimestampMs) -> Option<i64> {
        if self.is_complete { Some(0) } else { self.refreshed_ms.map(|it| (now_ms - it).max(0)) }
    }

    fn of_unreadable(view: &Unreadable) -> Self {
        Self {
            name: view.name.clone(),
            state: "failed",
            freshness_ms: 0,
            refreshed_ms: None,
            checkpoint: None,
            job_id: String::new(),
            error: Some(view.reason.clone()),
            settings: BTreeMap::new(),
            build_rows_read: None,
            build_rows_expected: None,
            error_count: 0,
            is_complete: false,
        }
    }
}

/// Why a view does not follow its input.
pub(super) enum Fault {
    Suspended,
    /// It needs a rebuild, which would lose rows.
    Stale(String),
    Failed(String),
    /// The owner of a sink may not read its input.
    Forbidden(String),
    /// Its job cannot read a source or write its table at the moment. The text begins with "waiting".
    Blocked(String),
}

impl Fault {
    /// Returns the rest of a sentence whose subject is the view.
    pub(super) fn predicate(&self) -> String {
        match self {
            Self::Suspended => "is suspended".to_owned(),
            Self::Stale(why) => format!("is stale: {why}"),
            Self::Failed(error) => format!("has failed: {error}"),
            Self::Forbidden(why) => format!("has stopped: {why}"),
            Self::Blocked(reason) => format!("is {reason}"),
        }
    }

    /// Returns the fault with its cause as it may be shown.
    pub(super) fn shown(self, quoting: Quoting) -> Self {
        match self {
            Self::Stale(why) => Self::Stale(quoting.cause(why)),
            Self::Failed(error) => Self::Failed(quoting.cause(error)),
            Self::Blocked(_) if quoting == Quoting::Hidden => {
                Self::Blocked("waiting for another system".to_owned())
            }
            Self::Suspended | Self::Forbidden(_) | Self::Blocked(_) => self,
        }
    }
}

impl From<&LastError> for Fault {
    fn from(error: &LastError) -> Self {
        let message = error.message.clone();
        match error.state {
            ErrorState::Stale => Self::Stale(message),
            ErrorState::Forbidden => Self::Forbidden(message),
            ErrorState::Failed | ErrorState::Suspended | ErrorState::Waiting => {
                Self::Failed(message)
            }
        }
    }
}

/// The columns of SHOW SINKS.
pub(in crate::script) fn sink_columns() -> SchemaRef {
    let text = |name| Field::new(name, DataType::Utf8View, true);
    let fields = ["name", "relation", "connector", "state"].map(text).into_iter();
    let fields =
        fields.chain([Field::new("lag_ms", DataType::Int64, true), text("job"), text("error")]);
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

impl Pipelines {
    /// Returns the rows of SHOW SINKS, for the sinks with these ids.
    pub(in crate::script) async fn sink_rows(
        &self,
        ids: &[String],
        audience: &Audience,
    ) -> Result<RecordBatch> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let sinks: Vec<_> =
            catalog.materialized_views().filter(|(_, it)| ids.contains(&it.id)).collect();
        let (mut texts, mut lags) = (Vec::new(), Vec::new());
        for (sink, record) in sinks {
            let status = self.sink_status(&sink.name, &record, catalog, audience).await;
            lags.push(status.lag_ms(self.node.clock.now_ms()));
            let ViewStatus { name, state, job_id, error, .. } = status;
            let input =
                sink.sink_input().filter(|input| audience.sees(view_errors::object_name(input)));
            let input = input.map(|input| {
                view_errors::view_name(input)
                    .map_or_else(|| input.to_owned(), |view| format!("ERRORS({view})"))
            });
            let restored = self.warning_of_restore(&record).await;
            let error =
                error.into_iter().chain(restored).reduce(|one, other| format!("{one}; {other}"));
            texts.push([
                Some(name),
                input,
                sink.sink_connector(),
                Some(state.to_owned()),
                Some(job_id),
                error.or_else(|| catalog.warning_about_columns(sink)),
            ]);
        }
        let column = |index: usize| {
            Arc::new(texts.iter().map(|row| row[index].clone()).collect::<StringViewArray>())
                as ArrayRef
        };
        let mut columns: Vec<_> = (0..6).map(column).collect();
        columns.insert(4, Arc::new(Int64Array::from(lags)));
        RecordBatch::try_new(sink_columns(), columns)
            .map_err(|error| Error::compute("list sinks", error))
    }

    async fn sink_status(
        &self,
        name: &str,
        record: &Materialization,
        catalog: &Catalog,
        audience: &Audience,
    ) -> ViewStatus {
        let mut status = self.status_of(name, record, catalog).await;
        let is_forbidden = matches!(self.fault_of(record), Some(Fault::Forbidden(_)));
        let quoting = Quoting::allowed_if(is_forbidden || audience.may_read_inputs(name, record));
        let own = status.error.take().map(|error| quoting.cause(error));
        self.add_faults_of_inputs(&mut status, catalog).await;
        if status.error.is_some() && audience.is_restricted() {
            status.error = Some("one of its inputs is out of date".to_owned());
        }
        status.error = own.or(status.error);
        status
    }

    /// Returns the warning for a sink that was restored from a backup, and cannot tell what it has written since.
    pub(super) async fn warning_of_restore(&self, record: &Materialization) -> Option<String> {
        let stored = self.node.job_records().read(&record.build_name(record.build)).await.ok()?;
        stored.submission?.request.variables.contains_key(RESTORED_VARIABLE).then(|| {
            "it was restored from a backup, and its target may differ: what it wrote after that backup \
             is not undone. To make them equal, run VERIFY SINK … REPAIR, or drop the sink, empty the target and create the sink again"
                .to_owned()
        })
    }

    /// Describes the materialized views, sorted by name.
    pub(crate) async fn view_statuses(&self) -> Result<Vec<ViewStatus>> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let unreadable = catalog.unreadable().filter(|it| it.is_materialized_view);
        let mut statuses: Vec<_> = unreadable.map(ViewStatus::of_unreadable).collect();
        let views: Vec<_> = catalog.materialized_views().filter(|(it, _)| !it.is_sink()).collect();
        for (view, record) in views {
            statuses.push(self.status_with_inputs(&view.name, &record, catalog).await);
        }
        statuses.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(statuses)
    }

    /// Describes the sinks.
    pub(crate) async fn sink_statuses(&self) -> Result<Vec<ViewStatus>> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let sinks: Vec<_> =
            catalog.materialized_views().filter(|(view, _)| view.is_sink()).collect();
        let mut statuses = Vec::new();
        for (sink, record) in sinks {
            statuses.push(self.status_with_inputs(&sink.name, &record, catalog).await);
        }
        Ok(statuses)
    }

    /// Describes a view or a sink, with the faults of the views and sources that it depends on.
    pub(in crate::script) async fn status_with_inputs(
        &self,
        name: &str,
        record: &Materialization,
        catalog: &Catalog,
    ) -> ViewStatus {
        let mut status = self.status_of(name, record, catalog).await;
        self.add_faults_of_inputs(&mut status, catalog).await;
        status
    }

    pub(super) fn fault_of(&self, record: &Materialization) -> Option<Fault> {
        if record.is_suspended {
            return Some(Fault::Suspended);
        }
        let build = self.views.newest(record)?;
        match build.state() {
            State::Stale(why) => Some(Fault::Stale(why)),
            State::Forbidden(why) => Some(Fault::Forbidden(why)),
            State::Failed(failed) if !self.has_recovered(&build, &failed) => {
                Some(Fault::Failed(failed.error))
            }
            _ => build
                .job()
                .and_then(|job| {
                    let other_system = job.waits_for_source().or_else(|| job.waits_for_sink());
                    other_system.or_else(|| job.waits_for_pool())
                })
                .map(Fault::Blocked),
        }
    }

    /// Returns whether a build has committed a checkpoint since it failed. Readers may see that
    /// checkpoint before the reconciler does.
    pub(super) fn has_recovered(&self, build: &Build, failed: &Failure) -> bool {
        failed.is_overcome_by(self.last_checkpoint(build))
    }

    /// Returns the number of a build's last checkpoint on the timeline, or 0.
    pub(super) fn last_checkpoint(&self, build: &Build) -> u64 {
        let timeline = self.runner.timeline().if_open();
        let checkpoint = timeline.and_then(|timeline| timeline.checkpoint(&build.url));
        checkpoint.map_or(0, |checkpoint| checkpoint.number)
    }

    /// Makes a view no more current than the views that it depends on, if those do not follow their
    /// input. Its own job cannot tell that from a quiet input.
    async fn add_faults_of_inputs(&self, status: &mut ViewStatus, catalog: &Catalog) {
        let lineage = Lineage::of(catalog, &status.name);
        if let Some((table, fault)) = self.fault_of_sources(&lineage, catalog) {
            status.error.get_or_insert(format!("it depends on table '{table}', which {fault}"));
        }
        for (name, record) in lineage.inputs() {
            let fault = self.fault_of(record);
            if fault.is_none() && !self.is_restarting(record) {
                continue;
            }
            if let Some(refreshed_ms) = self.refreshed_ms(record).await {
                status.refreshed_ms = status.refreshed_ms.min(Some(refreshed_ms));
            }
            // A suspension is intended.
            if let Some(fault) = fault.filter(|fault| !matches!(fault, Fault::Suspended)) {
                let error = format!("it depends on view '{name}', which {}", fault.predicate());
                status.error.get_or_insert(error);
            }
        }
    }

    async fn status_of(
        &self,
        name: &str,
        record: &Materialization,
        catalog: &Catalog,
    ) -> ViewStatus {
        let inherited = match catalog.id(Namespace::Relation, name) {
            Some(object) => self.inherited_error(object, record).await,
            None => None,
        };
        let job_id = record.build_name(record.build);
        let build = self.views.newest(record);
        let fault = match (self.fault_of(record), &inherited) {
            (None, Some(inherited)) => Some(Fault::from(inherited)),
            (fault, _) => fault,
        };
        let job = build.as_ref().and_then(|build| build.job());
        let is_complete = fault.is_none()
            && record.served == Some(record.build)
            && build.is_some_and(|build| build.state() == State::Complete);
        let state = match (&fault, record.served) {
            (Some(Fault::Suspended | Fault::Forbidden(_)), _) => "suspended",
            (Some(Fault::Stale(_)), _) => "stale",
            (Some(Fault::Failed(_)), _) => "failed",
            (_, None) => "building",
            (_, Some(served)) if served != record.build => "rebuilding",
            _ if is_complete => "complete",
            _ if job.as_ref().is_some_and(|job| job.state() == JobState::Running) => "running",
            _ => "restarting",
        };
        let building = job.clone().filter(|_| matches!(state, "building" | "rebuilding"));
        let error = match fault {
            Some(Fault::Stale(error) | Fault::Failed(error) | Fault::Forbidden(error)) => {
                Some(error)
            }
            _ => job.map(|job| job.describe().error).filter(|error| !error.is_empty()),
        };
        let error = error.or(inherited.map(|inherited| inherited.message));
        let served = self.views.served(record).and_then(|build| build.job());
        let checkpoint = served.map(|job| job.freshness().checkpoint).filter(|number| *number > 0);
        ViewStatus {
            name: name.to_owned(),
            state,
            freshness_ms: record.freshness_ms,
            settings: record.settings.clone(),
            build_rows_read: building.as_ref().map(|job| job.progress().rows_in),
            build_rows_expected: self.input_rows(building.and_then(|job| job.graph())).await,
            error_count: self.error_count(record),
            refreshed_ms: self.refreshed_ms(record).await,
            checkpoint,
            job_id,
            error,
            is_complete,
        }
    }

    /// Estimates the rows of a job's inputs, if all of them are managed relations.
    async fn input_rows(&self, graph: Option<Arc<JobGraph>>) -> Option<u64> {
        let (graph, timeline, mut rows) = (graph?, self.runner.timeline().if_open()?, 0);
        for stage in &graph.stages {
            if let Some(source) = &stage.source {
                rows += Box::pin(rows_of_source(&timeline, source)).await?.estimated_rows();
            }
        }
        Some(rows)
    }

    /// Returns the time as of which the served rows of a view are current. If its job has not run
    /// under this leader, that is the time of its last stored checkpoint.
    pub(super) async fn refreshed_ms(&self, record: &Materialization) -> Option<TimestampMs> {
        let name = record.build_name(record.served?);
        let (build, url, now) = (self.views.build(&name), url_of(&name), self.node.clock.now_ms());
        let freshness = build.as_ref().map_or_default(|build| build.freshness());
        let timeline = self.runner.timeline().open().await.ok();
        let timeline = timeline.filter(|timeline| timeline.is_view(&url));
        if let Some(as_of_ms) = freshness.as_of_ms {
            let Some(timeline) = timeline else { return Some(as_of_ms) };
            let of_inputs = timeline.behind_since(&url).map_or(now, Timestamp::ms);
            let own = match timeline.checkpoint(&url) {
                _ if !freshness.is_settled => as_of_ms,
                // A sink with an outbox commits its rows before it writes them.
                Some(unwritten) if unwritten.number > freshness.checkpoint => unwritten.at.ms(),
                _ => now,
            };
            return Some(of_inputs.min(own));
        }
        // Later checkpoints prove nothing while a source cannot be read.
        if let Some(known) = build.as_ref().and_then(|build| lock(&build.notes).stored_ms) {
            return Some(known);
        }
        let stored_ms = match timeline {
            Some(timeline) => timeline.checkpoint(&url).map(|checkpoint| checkpoint.at.ms()),
            None => upgrade::views::stored_ms(&self.checkpoints_of(&name), &*self.node.files).await,
        };
        build.inspect(|build| lock(&build.notes).stored_ms = stored_ms);
        stored_ms
    }
}
