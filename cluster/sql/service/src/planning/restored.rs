//! Plans a restored script as it was planned when it started.
//!
//! Its settings and definitions come from the job's record, and its version of SQL semantics and the
//! planner's choices from the checkpoints. A script has one version for all its jobs. It adopts the
//! current one if no job graph changes, except in how subtasks share the work.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt as _;
use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_base::format::Format;
use rainstorm_catalog::{Catalog, Column, Namespace, TableDefinition};
use rainstorm_core::Error;
use rainstorm_core::connector::options::WatermarkOptions;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::semantics::{Semantics, SemanticsVersion};
use rainstorm_filesystem::infer::InferredTables;
use rainstorm_jobs::codec::encode_graph;
use rainstorm_jobs::record::{Definitions, JobRecords};
use rainstorm_jobs::restore::read_savepoint;
use rainstorm_jobs::{Manifest, PlanChoices};
use rainstorm_planner::context::Session;
use rainstorm_planner::steps::JobPlan;
use rainstorm_planner::users::User;
use rainstorm_proto::client::ExecuteRequest;

use super::{Planned, ScriptPlanner, script_of};
use crate::events::Stop;
use crate::session::uncommitted::changed_tables;
use crate::{job_names, users};

const SEMANTICS: Format = Format::new("SQL semantics", SemanticsVersion::CURRENT.0);

/// What is stored about the run that a script continues.
#[derive(Clone, Default)]
struct Started {
    /// The settings that apply unless the request or the script overrides them.
    settings: BTreeMap<String, String>,
    version: SemanticsVersion,
    definitions: Definitions,
    /// `None` if it has no checkpoint.
    choices: Option<PlanChoices>,
}

fn needs_upgrade(feature: &str) -> Stop {
    let message = format!(
        "{feature} cannot be used while a node of release 0.4 is a member of the cluster; finish the upgrade first"
    );
    Error::Invalid(message).into()
}

/// Returns whether a table gets ids, fills or wider types, with which release 0.4 would misread its files.
fn changes_columns_in_place(before: &Catalog, after: &Catalog) -> bool {
    changed_tables(after, before).into_iter().any(|new| {
        let old = before
            .exact_table(&new.name)
            .filter(|old| old.options.get("path") == new.options.get("path"));
        let is_widened = |old: &Column| {
            new.column_with_id(&old.name).is_some_and(|new| old.is_narrower_than(new))
        };
        !new.attributes.stored.is_empty()
            || old.is_some_and(|old| old.managed().is_some() && old.columns.iter().any(is_widened))
    })
}

/// Returns the name and the URL of each ordinary table whose directory no table has any longer.
pub fn moved_tables(before: &Catalog, now: &Catalog) -> Vec<(String, String)> {
    let is_ordinary = |table: &TableDefinition| {
        !table.is_materialized_view() && table.generation().is_none() && table.errors_of().is_none()
    };
    let moved = before.tables().filter(|table| is_ordinary(table)).filter_map(|table| {
        let stored = table.managed().filter(|stored| !stored.is_log)?;
        now.user_of(stored.url()).is_none().then(|| (table.name.clone(), stored.url().to_owned()))
    });
    moved.collect()
}

impl ScriptPlanner {
    /// Plans a script. A restored script gets the settings that it was started with, unless they
    /// are overridden now, and the version of SQL semantics that it was started with.
    pub(super) async fn plan_or_restore(
        &self,
        session: Session,
        request: &ExecuteRequest,
        resumed: Option<&str>,
    ) -> Result<Planned, Stop> {
        let mut kept = Started::default();
        if let Some(name) = resumed {
            // It keeps its definitions even if it has no checkpoint yet.
            let record = JobRecords::new(&self.files).read(name).await?;
            kept.definitions = record.definitions().clone();
        }
        let first = self.plan_as(&session, request, &kept).await;
        let is_stopped = matches!(first, Err(Stop::Cancelled(_) | Stop::Disconnected));
        if is_stopped || request.restore.is_none() && request.from.is_empty() {
            return Box::pin(self.runnable_by_all(first?, &session, request, kept)).await;
        }
        let mut started = self.started(&session, request, first.as_ref().ok(), resumed).await?;
        if resumed.is_some() {
            started.definitions.clone_from(&kept.definitions);
        }
        let chosen = first.as_ref().ok().map(|first| &first.replan_inputs.choices);
        let is_planned_alike = started.settings.is_empty()
            && started.definitions == kept.definitions
            && started.choices.as_ref().is_none_or(|stored| chosen == Some(stored));
        let current = if is_planned_alike {
            first
        } else {
            let current = Started { version: SemanticsVersion::CURRENT, ..started.clone() };
            self.plan_as(&session, request, &current).await
        };
        let has_no_job = current.as_ref().is_ok_and(|it| it.durable_jobs().next().is_none());
        if started.version == SemanticsVersion::CURRENT || has_no_job {
            return Box::pin(self.runnable_by_all(current?, &session, request, started)).await;
        }
        let old = self.plan_as(&session, request, &started).await?;
        let old = Planned { keeps_old_results: true, ..old };
        let Ok(current) = current else { return Ok(old) };
        if are_equal(old.durable_jobs(), current.durable_jobs())
            || Box::pin(self.only_spreads_further(&session, request, &started)).await
        {
            return Box::pin(self.runnable_by_all(current, &session, request, started)).await;
        }
        // What the script defines outlives its jobs.
        Ok(Planned { session: current.session, ..old })
    }

    /// Returns whether the jobs of the current version differ from those of an earlier one only in how subtasks
    /// share the work. They are then equal with one subtask.
    async fn only_spreads_further(
        &self,
        session: &Session,
        request: &ExecuteRequest,
        started: &Started,
    ) -> bool {
        let mut session = session.clone();
        session.settings.fix_parallelism(1);
        let current = Started { version: SemanticsVersion::CURRENT, ..started.clone() };
        let Ok(old) = self.plan_as(&session, request, started).await else { return false };
        let current = self.plan_as(&session, request, &current).await;
        current.is_ok_and(|current| are_equal(old.jobs(), current.jobs()))
    }

    /// Plans the jobs of a script with the previous version during a rolling upgrade. A worker of
    /// the previous release lacks the corrected functions, and its master cannot resume such a job.
    async fn runnable_by_all(
        &self,
        current: Planned,
        session: &Session,
        request: &ExecuteRequest,
        started: Started,
    ) -> Result<Planned, Stop> {
        let has_jobs = current.jobs().next().is_some();
        let before = current.shared_catalog().filter(|before| before.catalog != *current.catalog());
        if !has_jobs && before.is_none() || !self.members.has_release("0.4") {
            return Ok(current);
        } else if before
            .is_some_and(|before| changes_columns_in_place(&before.catalog, current.catalog()))
        {
            return Err(needs_upgrade("this change of a column"));
        } else if !has_jobs {
            return Ok(current);
        }
        let has_pool = current.replan_inputs.pools.iter().any(|pool| !pool.is_default());
        let feature = current.jobs().find_map(|(job, _)| new_feature(&job.graph));
        if let Some(feature) = feature.or(has_pool.then_some("a pool")) {
            return Err(needs_upgrade(feature));
        }
        let has_checkpoint = started.choices.is_some();
        let previous = Started { version: SemanticsVersion::V4, ..started };
        Ok(match self.plan_as(session, request, &previous).await {
            Ok(old) if are_equal(old.jobs(), current.jobs()) => {
                Planned { semantics: old.semantics, ..current }
            }
            Ok(old) if Box::pin(self.only_spreads_further(session, request, &previous)).await => {
                old
            }
            Ok(old) if !has_checkpoint => Planned { keeps_old_results: true, ..old },
            _ => current,
        })
    }

    async fn plan_as(
        &self,
        session: &Session,
        request: &ExecuteRequest,
        started: &Started,
    ) -> Result<Planned, Stop> {
        let mut session = session.clone();
        session.settings.fix_semantics_version(started.version);
        let kept = &started.definitions.catalog;
        if request.session.is_empty() && !kept.is_empty() {
            session.catalog.inherit(&self.catalog.parse(kept.clone()).await?);
        }
        let inferred = InferredTables::from_json(&started.definitions.inferred)?;
        let mut inference = self.inference(inferred, started.choices.as_ref());
        if !request.variables.contains_key(super::VIEW_VARIABLE) {
            inference = inference.with_contents();
        }
        Box::pin(self.plan_in(session, request, &started.settings, inference, !request.detached))
            .await
    }

    /// Reads what is stored about the run that a request continues. `first` is its plan without
    /// that knowledge, if it has one.
    async fn started(
        &self,
        session: &Session,
        request: &ExecuteRequest,
        first: Option<&Planned>,
        resumed: Option<&str>,
    ) -> Result<Started, Stop> {
        let storage = first.map_or_default(|it| it.checkpoint_storage.clone());
        let user = User::of(&script_of(request).variables).filter(|it| it.as_owner().is_some());
        if user.is_some() && (!request.from.is_empty() || !storage.is_empty()) {
            return Err(users::denied("only admins may name the place of a checkpoint"));
        }
        let Some(restore) = request.restore else {
            self.locations.connect(&request.from, &storage).await?;
            let saved = match read_savepoint(&*self.files, &request.from).await {
                // Admission reports it.
                Err(Error::Restore { .. }) => return Ok(Started::default()),
                read => read?,
            };
            if resumed.is_none() {
                Box::pin(self.check_inputs_not_rewritten(&request.from, &saved)).await?;
            }
            return Ok(Started {
                settings: inherited(saved.semantics, first),
                version: known(saved.semantics.version, &request.from)?,
                definitions: Definitions::default(),
                choices: Some(saved.choices),
            });
        };
        let name = match resumed {
            Some(name) => Some(name.to_owned()),
            None => self.name(session, request, first).await,
        };
        let Some(name) = name else { return Ok(Started::default()) };
        job_names::check(&name)?;
        let records = JobRecords::new(&self.files);
        let record = records.read(&name).await?;
        user.map_or(Ok(()), |user| users::check_owner(&user, &name, &record))?;
        let definitions = record.definitions().clone();
        if resumed.is_none() {
            Box::pin(self.check_not_rewritten(&name, &definitions)).await?;
        }
        let settings = record.last_run.unwrap_or_default().settings;
        // A checkpoint with an older version than another is left from an abandoned run.
        let mut recorded = records.manifests(&name, restore, &self.writer).await?;
        if recorded.is_empty()
            && let Some((store, steps)) = self.locations.requested(&name, &storage)
        {
            // Another cluster may have run the job.
            let store: Arc<dyn ObjectStore> = Arc::new(store);
            recorded = JobRecords::manifests_at(&store, &steps, restore, &self.writer).await?;
        }
        let version = recorded.iter().map(|it| it.semantics.version).max().unwrap_or_default();
        // Each has the choices of the whole script.
        let choices = recorded.into_iter().map(|it| it.choices).reduce(|mut all, more| {
            all.extend(more);
            all
        });
        Ok(Started { settings, version: known(version, &name)?, definitions, choices })
    }

    /// Refuses to restore a job that would read or write the deleted directory of a table.
    async fn check_not_rewritten(&self, job: &str, kept: &Definitions) -> Result<(), Error> {
        if kept.catalog.is_empty() {
            return Ok(());
        }
        // A job needs no shared catalog for its restore.
        let Ok(shared) = self.catalog.snapshot().await else { return Ok(()) };
        let kept = self.catalog.parse(kept.catalog.clone()).await?;
        for (table, url) in moved_tables(&kept, &shared.catalog) {
            let directory = Path::from(url.trim_start_matches("sdfs:///"));
            let mut files = self.files.list(Some(&directory));
            if files.next().await.is_none() {
                let reason = format!(
                    "table '{table}' has been rewritten or deleted since it was started; start \
                     from the beginning with --fresh"
                );
                return Err(Error::Restore { what: format!("job {job}"), reason });
            }
        }
        Ok(())
    }

    /// Refuses a savepoint with a position in a table that has been rewritten. The job would read
    /// all rows of that table again. A new table of the same name has other rows, and is accepted.
    async fn check_inputs_not_rewritten(&self, path: &str, saved: &Manifest) -> Result<(), Error> {
        let segments: Vec<_> = path.split('/').collect();
        let [.., job, "steps", _, "manifests", _] = segments[..] else { return Ok(()) };
        if job_names::check(job).is_err() {
            return Ok(());
        }
        let record = JobRecords::new(&self.files).read(job).await?;
        let kept = &record.definitions().catalog;
        if kept.is_empty() {
            return Ok(());
        }
        let Ok(shared) = self.catalog.snapshot().await else { return Ok(()) };
        let kept = self.catalog.parse(kept.clone()).await?;
        for (table, _) in moved_tables(&kept, &shared.catalog) {
            let id = kept.id(Namespace::Relation, &table);
            let still_exists = shared.catalog.ordered_relations().any(|(own, _)| Some(own) == id);
            if still_exists && saved.sources.values().any(|source| source.table == table) {
                let reason = format!(
                    "table '{table}' has been rewritten since, so the job would read its rows \
                     again; start from the beginning with --fresh"
                );
                return Err(Error::Restore { what: format!("savepoint {path}"), reason });
            }
        }
        Ok(())
    }

    /// Returns the name of a request's job. The script itself may give it, and may be valid only
    /// under earlier semantics.
    async fn name(
        &self,
        session: &Session,
        request: &ExecuteRequest,
        first: Option<&Planned>,
    ) -> Option<String> {
        if !request.job_name.is_empty() {
            return Some(request.job_name.clone());
        }
        if let Some(first) = first {
            return first.job_name.clone();
        }
        let oldest = Started { version: SemanticsVersion::V1, ..Started::default() };
        if let Ok(planned) = self.plan_as(session, request, &oldest).await {
            return planned.job_name;
        }
        // It may be valid only with the definitions in its record. Its SET alone also names it.
        let set = request.text.split(';').find(|statement| statement.contains(super::JOB_NAME));
        let naming = ExecuteRequest { text: set.unwrap_or_default().to_owned(), ..request.clone() };
        self.plan_as(session, &naming, &oldest).await.ok()?.job_name
    }
}

/// Returns the dialect and the time zone of a savepoint as settings, unless the script has them.
fn inherited(saved: Semantics, first: Option<&Planned>) -> BTreeMap<String, String> {
    let own = first.and_then(|it| it.durable_jobs().next()).map_or_default(|(_, own)| own);
    let default = Semantics::default();
    let mut settings = BTreeMap::new();
    if own.dialect == default.dialect && saved.dialect != default.dialect {
        settings.insert("table.sql-dialect".to_owned(), saved.dialect.name().to_owned());
    }
    if own.zone == default.zone && saved.zone != default.zone {
        settings.insert("table.local-time-zone".to_owned(), saved.zone.to_string());
    }
    settings
}

/// Refuses a version of SQL semantics that only a later release has.
fn known(version: SemanticsVersion, what: &str) -> Result<SemanticsVersion, Error> {
    let refused = |newer| Error::Restore { what: what.to_owned(), reason: format!("{newer}") };
    SEMANTICS.check(version.0).map(|()| version).map_err(refused)
}

/// Returns whether two plans of a script certainly run the same jobs.
fn are_equal<'a, Jobs: Iterator<Item = (&'a JobPlan, Semantics)>>(one: Jobs, other: Jobs) -> bool {
    let graphs = |jobs: Jobs| -> Option<Vec<_>> {
        jobs.map(|(plan, _)| encode_graph(&plan.graph).ok()).collect()
    };
    graphs(one).is_some_and(|one| graphs(other) == Some(one))
}

/// Names a feature of a job that the workers of the previous release lack.
fn new_feature(graph: &JobGraph) -> Option<&'static str> {
    let sources = || graph.stages.iter().filter_map(|stage| stage.source.as_ref());
    if graph.stages.iter().flat_map(|stage| &stage.chain).any(|node| node.spec.updates_windows()) {
        Some("EMIT CHANGES or ALLOW LATENESS")
    } else if let Some(option) =
        sources().find_map(|source| WatermarkOptions::of(&source.options).ok()?.advancing_option())
    {
        Some(option)
    } else {
        sources()
            .any(|source| source.request().holds_watermark.is_some())
            .then_some("a held watermark")
    }
}
