//! Runs the statements that start, stop and remove the jobs of materialized views.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use object_store::path::Path;
use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Materialization, TableDefinition};
use rainstorm_core::{Error, Result};
use rainstorm_jobs::JobState;
use rainstorm_master::registry::late_rows::{REMEDY, lacks};
use rainstorm_pipelines::build::{Failure, State};
use rainstorm_planner::Audience;
use rainstorm_planner::steps::{ViewAction, ViewStep};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_timeline::{Timeline, Timestamp};

use super::builds::{Build, view_id};
use super::origins::advice;
use super::warnings::Lineage;
use super::{dropped, errors};
use crate::events::{Events, Stop, send};
use crate::quoting::Quoting;
use crate::script::ScriptRun;
use crate::script::notices::Notices;
use crate::script::pipelines::{Pipelines, resigned};
use crate::statements::Listing;

/// How long a statement waits before it is listed as a job, which can then be cancelled.
const LISTING_DELAY: Duration = Duration::from_secs(15);
/// How often the client that waits for a build is told of its job's warnings and waits.
const NOTICE_INTERVAL: Duration = Duration::from_millis(250);
/// The setting that turns delta joins off.
const DELTA_JOIN_STRATEGY: &str = "table.optimizer.delta-join.strategy";
/// How often FLUSH looks whether a sink has published its checkpoint.
const PUBLICATION_INTERVAL: Duration = Duration::from_millis(20);

impl ScriptRun {
    /// Changes a view in the catalog, and waits until its reconciler has acted.
    pub(in crate::script) async fn view_step(
        &self,
        step: &ViewStep,
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(), Stop> {
        let (scripts, rows_out) = (&self.scripts, &AtomicU64::new(0));
        let work = async {
            let audience = self.audience().await;
            let apply = Box::pin(scripts.pipelines.apply(step, &audience, events));
            let done = scripts.pipelines.stopped.run_until_cancelled(apply).await;
            done.ok_or_else(resigned)??;
            Box::pin(scripts.record_target(&step.id)).await;
            if step.action == ViewAction::Resume {
                Box::pin(scripts.pipelines.await_error_limit(&step.id)).await?;
                Box::pin(self.await_writes(&step.name)).await?;
            }
            Ok(())
        };
        let listing = Listing {
            name: None,
            user: self.started_by.as_deref(),
            state: JobState::Running,
            delay: LISTING_DELAY,
            rows_out,
        };
        let work = scripts.statements.with_timeout(timeout, work);
        Box::pin(scripts.statements.supervise(listing, events, work)).await
    }

    /// Waits, for as long as a query would, until a view has the writes that it has missed. Its readers
    /// are no longer warned that it is suspended.
    pub(in crate::script) async fn await_writes(&self, name: &str) -> Result<(), Stop> {
        let (scripts, mut reader) = (&self.scripts, self.session.reader());
        let catalog = &scripts.planner.catalog.snapshot().await?.catalog;
        let is_served = |view: &&Arc<_>| {
            TableDefinition::materialization(view).is_some_and(|it| it.served.is_some())
        };
        let view = catalog.exact_table(name).filter(is_served).and_then(|view| view.managed());
        let Some((view, timeline)) = view.zip(scripts.runner.timeline().if_open()) else {
            return Ok(());
        };
        reader.floor.raise(timeline.now());
        reader.settings.fails_if_behind = false;
        scripts.relations.read(&timeline, &[view], &reader, false).await.map(drop)
    }
}

impl Pipelines {
    pub(super) async fn apply(
        self: &Arc<Self>,
        step: &ViewStep,
        audience: &Audience,
        events: &Events,
    ) -> Result<(), Stop> {
        let change = |record: &mut Materialization| {
            record.is_suspended = step.action == ViewAction::Suspend;
            if let ViewAction::Build(build) = step.action {
                record.build = record.build.max(build);
            }
        };
        if step.action == ViewAction::Remove {
            return Ok(self.await_removal(&step.id).await?);
        }
        if matches!(step.action, ViewAction::Build(_)) && !step.is_forced {
            Box::pin(self.check_history(&step.name)).await?;
        }
        let record = self.change_view((&step.name, &step.id), change).await?;
        if step.action == ViewAction::Resume {
            Box::pin(self.warn_of_resumed(&step.name, &record, events)).await?;
        }
        let quoting = Quoting::allowed_if(audience.may_read_inputs(&step.name, &record));
        let build = self.reconcile(&record.build_name(record.build));
        let mut notices = Notices::new(quoting);
        let (mut states, mut catalog) = (build.state.subscribe(), self.planner.catalog.changes());
        let is_building = matches!(step.action, ViewAction::Build(_));
        loop {
            let has_acted = self.has_acted(step, record.build, &build, quoting).await;
            // A warning comes first, because it may explain an error.
            if is_building {
                self.report_build(&step.name, &build, &mut notices, audience, events).await?;
            }
            if has_acted? {
                if is_building {
                    let built = Materialization { served: Some(record.build), ..record };
                    Box::pin(self.warn_of_missing_rows(&step.name, &built, events)).await?;
                }
                return Ok(());
            }
            tokio::select! {
                _ = states.changed() => {}
                _ = catalog.changed() => {}
                () = self.node.clock.sleep(NOTICE_INTERVAL), if is_building => {}
            }
        }
    }

    /// Tells the creator of a build about the rows that it has skipped or dropped.
    pub(super) async fn warn_of_missing_rows(
        &self,
        name: &str,
        record: &Materialization,
        events: &Events,
    ) -> Result<(), Stop> {
        let errors = self.error_count(record);
        let skips = (errors > 0).then(|| format!("{}, which ERRORS lists", errors::skips(errors)));
        let lacks =
            lacks(self.late_rows(name, record).await).map(|lacks| format!("{lacks}; {REMEDY}"));
        let reset = self.warning_of_undone_reset(name, record).await;
        for text in skips.into_iter().chain(lacks).chain(reset) {
            let title = title(&self.planner.catalog.snapshot().await?.catalog, name);
            send(events, Event::Warning(format!("{title} {text}"))).await?;
        }
        Ok(())
    }

    /// Rebuilds a view with joins that store their rows.
    pub(super) async fn store_joins(
        self: &Arc<Self>,
        name: &str,
        audience: &Audience,
        events: &Events,
    ) -> Result<(), Stop> {
        Box::pin(self.check_history(name)).await?;
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let record = catalog.exact_table(name).and_then(|view| view.materialization());
        let id = record.ok_or_else(|| dropped(name))?.id;
        let change = |record: &mut Materialization| {
            record.settings.insert(DELTA_JOIN_STRATEGY.to_owned(), "none".to_owned());
            record.build += 1;
        };
        let build = ViewAction::Build(self.change_view((name, &id), change).await?.build);
        let mut step = ViewStep::new(name.to_owned(), id, build);
        step.is_forced = true;
        Box::pin(self.apply(&step, audience, events)).await
    }

    /// Warns if a resumed view stays stopped, or a sink may differ from its target.
    async fn warn_of_resumed(
        &self,
        name: &str,
        record: &Materialization,
        events: &Events,
    ) -> Result<(), Stop> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let Some(view) = catalog.exact_table(name) else { return Ok(()) };
        let forbidden = self.why_forbidden(view, catalog).await?;
        let forbidden = forbidden.map(|why| format!("it stays stopped, because {why}"));
        let restored = if view.is_sink() { self.warning_of_restore(record).await } else { None };
        for warning in forbidden.into_iter().chain(restored) {
            send(events, Event::Warning(format!("{} '{name}': {warning}", view.kind_of_view())))
                .await?;
        }
        Ok(())
    }

    /// Tells the client that waits for a build what its job warns of and waits for.
    async fn report_build(
        &self,
        view: &str,
        build: &Build,
        notices: &mut Notices,
        audience: &Audience,
        events: &Events,
    ) -> Result<(), Stop> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let lineage = Lineage::of(catalog, view);
        let job = build.job();
        if let Some(job) = &job {
            job.take_input_warnings(job.state() == JobState::Finished);
            notices.send_warnings(job, events).await?;
            notices.send_restart(job, events).await?;
            notices.send_rows_read(job, title(catalog, view), events).await?;
        }
        let pool = job.as_ref().map(|job| job.pool());
        let has_workers = pool
            .as_ref()
            .map_or(self.runner.has_workers(), |pool| self.runner.has_workers_in(pool));
        let reason = job
            .and_then(|job| job.waits_for_source().or_else(|| job.waits_for_sink()))
            .or_else(|| (!has_workers).then(|| pool.unwrap_or_default().awaited()))
            .or_else(|| {
                lock(&build.notes).retried_error.as_ref().map(|it| format!("waiting: {it}"))
            })
            .or_else(|| {
                let (table, fault) = self.fault_of_sources(&lineage, catalog)?;
                let fault = fault.shown(Quoting::allowed_if(!audience.is_restricted()));
                Some(format!("waiting for table '{table}', which {fault}"))
            })
            .or_else(|| {
                lineage.inputs().iter().find_map(|(name, record)| {
                    let quoting = Quoting::allowed_if(audience.may_read_inputs(name, record));
                    let fault = self.fault_of(record)?.shown(quoting).predicate();
                    Some(format!("waiting for view '{name}', which {fault}"))
                })
            });
        if let Some(reason) = notices.due_wait(reason, self.node.clock.instant()) {
            send(events, Event::Warning(format!("{} is {reason}", title(catalog, view)))).await?;
        }
        Ok(())
    }

    /// Refuses a REFRESH that would lose rows.
    async fn check_history(&self, name: &str) -> Result<()> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let view = catalog.exact_table(name).ok_or_else(|| dropped(name))?;
        let record = view.materialization().ok_or_else(|| dropped(name))?;
        let lost = self.lost_history(view, &record, catalog).await;
        match lost.unwrap_or_else(|error| Some(error.to_string())) {
            None => Ok(()),
            Some(lost) => Err(Error::Invalid(format!(
                "cannot refresh materialized view '{name}': {lost}; {}",
                advice(name)
            ))),
        }
    }

    async fn has_acted(
        &self,
        step: &ViewStep,
        number: u64,
        build: &Build,
        quoting: Quoting,
    ) -> Result<bool> {
        let (snapshot, name) = (self.planner.catalog.snapshot().await?, &step.name);
        let record = snapshot.catalog.exact_table(name).and_then(|it| it.materialization());
        let record = record.filter(|it| it.id == step.id).ok_or_else(|| dropped(name))?;
        let is_overtaken =
            record.build != number || record.is_suspended != (step.action == ViewAction::Suspend);
        let failed = |why: &str| {
            Err(Error::Invalid(format!("cannot build {}: {why}", title(&snapshot.catalog, name))))
        };
        match (step.action, &build.state()) {
            (ViewAction::Build(wanted), _) if record.served == Some(wanted) => Ok(true),
            (ViewAction::Build(wanted), _) if is_overtaken || wanted != number => failed(
                "it was suspended, or rows were removed from one of its tables, in the meantime",
            ),
            (ViewAction::Build(_), State::Failed(Failure { error, .. }) | State::Stale(error)) => {
                failed(&quoting.cause(error.clone()))
            }
            (ViewAction::Build(_), State::Forbidden(why)) => failed(why),
            (_, State::Forbidden(_)) => Ok(true),
            (ViewAction::Build(_), _) => Ok(false),
            (_, state) => Ok(is_overtaken || (*state == State::Suspended) == record.is_suspended),
        }
    }

    /// Waits until a sink has published its last checkpoint. Returns `false` if it goes out of service or
    /// has another build.
    pub(in crate::script) async fn await_publication(
        &self,
        timeline: &Timeline,
        sink: &TableDefinition,
        floor: Timestamp,
    ) -> Result<bool> {
        let (name, Some(record)) = (&sink.name, sink.materialization()) else { return Ok(true) };
        let Some(build) =
            self.views.newest(&record).filter(|_| record.served == Some(record.build))
        else {
            self.node.clock.sleep(PUBLICATION_INTERVAL).await;
            return Ok(false);
        };
        let wanted = timeline.checkpoint(&build.url).map_or(0, |checkpoint| checkpoint.number);
        while build.freshness().checkpoint < wanted && build.state() != State::Complete {
            // A restored job shows only with its next checkpoint that it has published the last one.
            if let Some(job) = build.job().filter(|job| job.freshness().checkpoint == 0) {
                job.request_checkpoint();
            }
            self.node.clock.sleep(PUBLICATION_INTERVAL).await;
            let now = &self.planner.catalog.snapshot().await?.catalog;
            if now.exact_table(name).is_none_or(|own| **own != *sink)
                || self.is_out_of_service(name, now, floor)
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the error that has stopped a sink into an external catalog.
    pub(in crate::script) fn refused_commit(
        &self,
        name: &str,
        catalog: &Catalog,
    ) -> Option<String> {
        let sink = catalog.exact_table(name).filter(|view| view.is_sink_into_catalog())?;
        let job = self.views.newest(&sink.materialization()?)?.job()?;
        Some(job.describe().error).filter(|error| !error.is_empty())
    }

    /// Waits until all builds of a dropped view are gone.
    pub(super) async fn await_removal(self: &Arc<Self>, id: &str) -> Result<()> {
        let mut builds = self.views.builds_of(id);
        for directory in ["jobs", Materialization::DIRECTORY] {
            let listed = self.node.files.list_with_delimiter(Some(&Path::from(directory))).await;
            let listed =
                listed.map_err(|error| Error::storage("list the files of a view", error))?;
            builds.extend(
                listed.common_prefixes.iter().filter_map(Path::filename).map(str::to_owned),
            );
        }
        builds.retain(|name| view_id(name) == id && name != id);
        let builds: Vec<_> = builds.iter().map(|name| self.reconcile(name)).collect();
        for build in builds {
            build.removed.cancelled().await;
        }
        Ok(())
    }
}

/// Returns how a message names a view, a sink, or the draft that CREATE OR REPLACE builds.
fn title(catalog: &Catalog, name: &str) -> String {
    let view = catalog.exact_table(name);
    let transient = view.filter(|view| view.draft().is_some_and(|draft| draft.is_transient));
    match transient.and_then(|draft| catalog.original_of(draft)) {
        Some(original) => format!("the new version of materialized view '{}'", original.name),
        None => format!("{} '{name}'", view.map_or("materialized view", |it| it.kind_of_view())),
    }
}
