//! Reconciles the jobs of materialized views with the catalog.
//!
//! Statements only change the catalog. Each build of a view has a task on the leader, its
//! *reconciler*, which starts, stops and removes its job. So an interrupted statement leaves
//! nothing half done.
//!
//! - `steps`: the statements, which wait for the reconcilers
//! - `drafts`, `seed`, `derived_rows`, `diff`: give a view another query, from what the old one has stored
//! - `switch`: builds several drafts, and applies them together with the definitions that they use
//! - `warnings`: what other statements are told about views that are out of date
//! - `indexes`: the indexes that delta joins read
//! - `status`: the rows of `rainstorm.materialized_views`
//! - `reconciler`, `facts`, `wait`: the task that drives the state machine of one build
//! - `messages`: collects the errors and warnings that are stored
//! - `stored`: submits, resumes, stops and removes the job of a build
//! - `backlog`: whether a build has caught up with its inputs
//! - `inputs`: whether it can continue to follow its tables
//! - `moving`: when a build of release 0.2 moves to the timeline
//! - `origins`, `indirect_origins`: whether a new build would lose rows
//! - `unique`: checks its unique indexes
//! - `forbidden`: whether it must not run
//! - `builds`: what the leader knows of each build

mod backlog;
mod builds;
mod derived_rows;
mod diff;
mod drafts;
mod errors;
mod facts;
mod forbidden;
pub(crate) mod indexes;
mod indirect_origins;
mod inputs;
pub(super) mod late_rows;
mod messages;
mod moving;
mod origins;
mod reconciler;
mod seed;
pub(crate) mod status;
mod steps;
mod stored;
pub(super) mod switch;
mod unique;
mod wait;
pub(super) mod warnings;
pub(super) mod widened;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use object_store::path::Path;
use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Materialization, TableDefinition};
use rainstorm_core::connector::view_errors;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::CheckpointStore;
use rainstorm_pipelines::build::ERROR_PAUSE;
use rainstorm_planner::prepared::literal_variables;
use rainstorm_planner::steps::Step;
use rainstorm_planner::write::WritePlan;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_runtime::batch_query::tables_of;
use rainstorm_timeline::{Definition, Timeline};
use tokio::sync::MutexGuard;

pub(crate) use self::builds::Views;
use self::builds::{Build, Index, url_of};
use self::reconciler::Reconciler;
use super::pipelines::Pipelines;
use crate::planning::{SINK_VARIABLE, TICKED_VARIABLE, VIEW_VARIABLE};

impl Pipelines {
    /// Starts a build's reconciler unless it is running.
    fn reconcile(self: &Arc<Self>, name: &str) -> Arc<Build> {
        self.reconcile_views();
        let start = || {
            let build = Arc::new(Build::new(name));
            let reconciler = Box::pin(Reconciler::run(Arc::clone(self), Arc::clone(&build)));
            self.spawn(reconciler);
            build
        };
        Arc::clone(lock(&self.views.builds).entry(name.to_owned()).or_insert_with(start))
    }

    /// Gives the views of the catalog their reconcilers, from now on.
    pub(crate) fn reconcile_views(self: &Arc<Self>) {
        if !self.views.is_watching.swap(true, Ordering::AcqRel) {
            self.mirror_sources();
            self.maintain_statuses();
            let follow = Box::pin(Arc::clone(self).follow_catalog());
            self.spawn(follow);
        }
    }

    async fn follow_catalog(self: Arc<Self>) {
        let mut changes = self.planner.catalog.changes();
        let mut is_first = true;
        loop {
            let mut users = self.planner.users.changes();
            if self.wake_forbidden().await.is_err() {
                // Statements and reconcilers report the error.
                self.node.clock.sleep(ERROR_PAUSE).await;
                continue;
            }
            if std::mem::take(&mut is_first) {
                self.adopt_replaced_builds().await;
            }
            tokio::select! {
                // The sender lives in `self`.
                _ = changes.changed() => {}
                _ = users.changed() => {}
            }
        }
    }

    /// Finds the builds that the catalog no longer names. An embedded cluster resumes no jobs, and so
    /// would never take them off the timeline.
    async fn adopt_replaced_builds(self: &Arc<Self>) {
        if lock(&self.views.builds).is_empty() {
            return;
        }
        let Ok(timeline) = self.runner.timeline().open().await else { return };
        for relation in timeline.relations().iter().filter(|it| timeline.is_view(it.url())) {
            // The errors of a view are removed with its build.
            let url =
                view_errors::view_url(relation.url()).unwrap_or_else(|| relation.url().to_owned());
            if let Some((_, name)) = url.rsplit_once('/') {
                self.reconcile(name);
            }
        }
    }

    /// Returns the views of the present catalog, after telling the reconcilers of any change.
    async fn view_index(self: &Arc<Self>) -> Result<MutexGuard<'_, Index>> {
        let mut index = self.views.index.lock().await;
        let snapshot = self.planner.catalog.snapshot().await?;
        if !Arc::ptr_eq(&snapshot, &index.snapshot) {
            let builds = index.advance(snapshot);
            self.views.wake_outdated(&index);
            for name in builds {
                self.reconcile(&name);
            }
        }
        Ok(index)
    }

    fn checkpoints_of(&self, build: &str) -> CheckpointStore {
        let directory = Path::from_iter(["jobs", build, "steps", "1"]);
        CheckpointStore::new(Arc::clone(&self.node.files), directory, &self.node.writer)
    }

    /// Hands a script of an earlier leader to a reconciler if it is the job of a view. Returns
    /// whether it is.
    pub(super) async fn adopt_view_job(self: &Arc<Self>, name: &str) -> Result<bool> {
        let submission = self.node.job_records().read(name).await?.submission;
        let is_view = submission.is_some_and(|it| it.request.variables.contains_key(VIEW_VARIABLE));
        if is_view {
            self.reconcile(name);
        }
        Ok(is_view)
    }

    /// Changes the record of a view in the catalog, and returns the new record.
    async fn change_view(
        self: &Arc<Self>,
        (name, id): (&str, &str),
        change: impl Fn(&mut Materialization),
    ) -> Result<Materialization> {
        let timeline = self.runner.timeline().if_open();
        loop {
            let base = self.planner.catalog.snapshot().await?;
            let table = base.catalog.exact_table(name).ok_or_else(|| dropped(name))?;
            let before = table.materialization().filter(|it| it.id == id);
            let before = before.ok_or_else(|| dropped(name))?;
            let (mut record, mut catalog) = (before.clone(), base.catalog.clone());
            change(&mut record);
            let mut changed = table.with_materialization(&record);
            let served = before.served.map(|served| url_of(&before.build_name(served)));
            if served.zip(timeline.as_ref()).is_some_and(|(url, timeline)| timeline.is_view(&url)) {
                changed.succeed(table);
            }
            catalog.put_table(changed);
            // The commit is never interrupted: the cached catalog must match the stored one.
            let planner = Arc::clone(&self.planner);
            let commit = async move { planner.catalog.commit(&base, &catalog).await };
            let internal = |error: tokio::task::JoinError| Error::Internal(error.to_string());
            if record == before || rainstorm_base::spawn(commit).await.map_err(internal)?? {
                return Ok(record);
            }
        }
    }
}

/// Returns the definitions and the request of a view's newest build.
pub(crate) fn job_of(
    view: &TableDefinition,
    record: &Materialization,
    catalog: &Catalog,
    removals: &BTreeMap<String, u64>,
) -> (Catalog, ExecuteRequest) {
    let (definitions, text) = record.ticked_job(view, catalog, removals);
    let markers =
        [VIEW_VARIABLE, TICKED_VARIABLE].map(|marker| (marker.to_owned(), view.name.clone()));
    let sink = view.is_sink().then(|| relation_of_newest(view, record)).flatten();
    let sink =
        sink.map(|relation| (SINK_VARIABLE.to_owned(), serde_json::json!(relation).to_string()));
    let request = ExecuteRequest {
        variables: literal_variables(&text).into_iter().chain(markers).chain(sink).collect(),
        text,
        settings: record.settings.clone().into_iter().collect(),
        job_name: record.build_name(record.build),
        base_directory: "/".to_owned(),
        detached: true,
        ..ExecuteRequest::default()
    };
    (definitions, request)
}

/// Returns the relation that the newest build of a view writes.
fn relation_of_newest(view: &TableDefinition, record: &Materialization) -> Option<Arc<Definition>> {
    let mut served = record.clone();
    served.served = Some(record.build);
    view.with_materialization(&served).managed()
}

/// Gives the views and subscribers of the relation that a table has replaced to that table. The catalog
/// changes first, so whoever sees the new definition calls this before relying on it.
pub(crate) async fn hand_over(timeline: &Timeline, table: &TableDefinition) -> Result<()> {
    match table.predecessor().zip(table.options.get("path")) {
        Some((predecessor, url)) => timeline.succeed(&predecessor, url).await,
        None => Ok(()),
    }
}

/// Returns the tables that a step scans.
fn sources_of(step: &Step) -> Vec<SourceSpec> {
    let tables =
        |spec: &SourceSpec| spec.query.as_deref().map_or_else(|| vec![spec.clone()], tables_of);
    match step {
        Step::Batch { query, .. } => tables_of(query),
        Step::Write(write) => {
            let mut write = WritePlan::clone(write);
            write.queries_mut().into_iter().flat_map(|query| tables_of(query)).collect()
        }
        Step::Job(job) => {
            job.graph.stages.iter().filter_map(|it| it.source.as_ref()).flat_map(tables).collect()
        }
        _ => Vec::new(),
    }
}

fn dropped(name: &str) -> Error {
    Error::Invalid(format!("materialized view '{name}' has been dropped"))
}
