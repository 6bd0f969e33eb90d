//! Warns a statement that reads a view whose rows are out of date, or that makes a view stale.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Materialization, Namespace, TableDefinition};
use rainstorm_core::connector::view_errors;
use rainstorm_core::time::TimestampMs;
use rainstorm_jobs::JobState;
use rainstorm_pipelines::build::State;
use rainstorm_planner::Audience;
use rainstorm_planner::steps::{Step, ViewAction};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_timeline::Timestamp;

use super::builds::url_of;
use super::origins::Removal;
use super::sources_of;
use super::status::Fault;
use crate::events::{Events, Stop, send};
use crate::quoting::Quoting;
use crate::script::ScriptRun;
use crate::script::pipelines::Pipelines;
use crate::script::sources::SourceFault;

/// How long beyond its freshness the job of a view may be restarting before readers are warned.
const RESTART_MS_MAX: i64 = 30_000;
/// The same for a job that cannot read one of its sources.
const BLOCKED_MS_MAX: i64 = 3000;
/// How often the views of a running statement are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A view, followed by the views that it depends on, with their records.
pub(in crate::script) struct Lineage {
    views: Vec<(String, Materialization)>,
    /// Whether the errors of the first view are read, and not its rows.
    is_of_errors: bool,
}

impl Lineage {
    /// Returns an empty lineage if the name is not that of a materialized view.
    pub(in crate::script) fn of(catalog: &Catalog, name: &str) -> Self {
        let (mut views, mut next) = (
            Vec::<(String, Materialization)>::new(),
            vec![view_errors::object_name(name).to_owned()],
        );
        while let Some(name) = next.pop() {
            if views.iter().all(|(known, _)| *known != name)
                && let Some(record) = catalog.exact_table(&name).and_then(|it| it.materialization())
            {
                next.extend(record.followed.iter().cloned());
                views.push((name, record));
            }
        }
        Self { views, is_of_errors: view_errors::view_name(name).is_some() }
    }

    /// Returns the views whose skipped rows a reader lacks. A reader of `ERRORS(view)` has those of that view.
    pub(in crate::script) fn views(&self) -> &[(String, Materialization)] {
        if self.is_of_errors { self.inputs() } else { &self.views }
    }

    pub(in crate::script) fn names(&self) -> impl Iterator<Item = &str> {
        self.views.iter().map(|(name, _)| name.as_str())
    }

    /// Returns the tables that its views follow.
    pub(in crate::script) fn followed(&self) -> impl Iterator<Item = &String> {
        self.views.iter().flat_map(|(_, record)| &record.followed)
    }

    /// Returns the views that the first one depends on.
    pub(super) fn inputs(&self) -> &[(String, Materialization)] {
        self.views.get(1..).unwrap_or_default()
    }
}

/// The tables that a step reads.
enum Reads {
    /// By name, each with its directory. A script's own table may have the name of a view.
    Tables(BTreeMap<String, Option<String>>),
    /// Those of this view, which is being built.
    InputsOf(String),
}

impl Reads {
    fn of(step: &Step) -> Option<Self> {
        let tables: BTreeMap<_, _> = match step {
            Step::View(step) if matches!(step.action, ViewAction::Build(_)) => {
                return Some(Self::InputsOf(step.name.clone()));
            }
            Step::Subscribe(it) => {
                [(it.view.name.clone(), it.view.options.get("path").cloned())].into()
            }
            _ => sources_of(step)
                .into_iter()
                .map(|mut it| (it.table, it.options.remove("path")))
                .collect(),
        };
        (!tables.is_empty()).then_some(Self::Tables(tables))
    }

    fn names(self, catalog: &Catalog) -> Vec<String> {
        match self {
            Self::Tables(mut tables) => {
                tables.retain(|name, path| {
                    let view = catalog.exact_table(name).filter(|table| {
                        table.is_materialized_view() || table.errors_of().is_some()
                    });
                    view.is_some_and(|it| it.options.get("path") == path.as_ref())
                });
                tables.into_keys().collect()
            }
            Self::InputsOf(view) => {
                let record = catalog.exact_table(&view).and_then(|it| it.materialization());
                record.map_or_default(|it| it.followed)
            }
        }
    }
}

impl Pipelines {
    /// Returns the warning for a reader of a view whose rows are out of date, or were computed with
    /// faults that have been corrected since. `user` is the reader's identity.
    pub(in crate::script) async fn staleness(
        &self,
        lineage: &Lineage,
        user: Option<&str>,
    ) -> Option<String> {
        let warning = self.staleness_for(lineage, &Audience::default()).await?;
        let audience = self.planner.audience(user).boxed().await;
        if !audience.is_restricted() {
            return Some(warning);
        }
        Some(audience.masked(&self.staleness_for(lineage, &audience).boxed().await?, ""))
    }

    async fn staleness_for(&self, lineage: &Lineage, audience: &Audience) -> Option<String> {
        let Lineage { views, .. } = lineage;
        let (read, _) = views.first()?;
        let catalog = &self.planner.catalog.snapshot().await.ok()?.catalog;
        if let Some((table, fault)) = self.fault_of_sources(lineage, catalog) {
            let fault = fault.shown(Quoting::allowed_if(!audience.is_restricted()));
            return Some(format!(
                "the rows of materialized view '{read}' may be out of date: it depends on table '{table}', which {fault}"
            ));
        }
        for (name, record) in views {
            let fault = self.fault_of(record);
            if fault.is_none() && !self.is_restarting(record) {
                continue;
            }
            let age_ms = self.refreshed_ms(record).boxed().await;
            let age_ms = age_ms.map(|it| self.node.clock.now_ms() - it);
            let is_within = |limit_ms: i64| age_ms <= Some(record.freshness_ms as i64 + limit_ms);
            let cause = match fault {
                Some(Fault::Blocked(_)) if is_within(BLOCKED_MS_MAX) => continue,
                Some(fault) => fault
                    .shown(Quoting::allowed_if(audience.may_read_inputs(name, record)))
                    .predicate(),
                None if is_within(RESTART_MS_MAX) => continue,
                None => "is restarting".to_owned(),
            };
            let age = age_ms.map_or_else(|| "of unknown age".to_owned(), describe_age);
            let subject = if name == read {
                "it".to_owned()
            } else {
                format!("it depends on view '{name}', which")
            };
            return Some(format!(
                "the rows of materialized view '{read}' are {age}: {subject} {cause}"
            ));
        }
        let refresh = |name: &str| {
            if audience.sees(name) {
                format!("REFRESH MATERIALIZED VIEW {name}")
            } else {
                "a REFRESH".to_owned()
            }
        };
        if let Some((name, _)) = views.iter().find(|(_, record)| self.has_passed_the_clock(record))
        {
            return Some(format!(
                "the clock has been set back, so materialized view '{name}' may have compared its rows with \
                 a time that has not come yet; {} corrects that",
                refresh(name)
            ));
        }
        let (name, _) = views.iter().find(|(_, record)| self.has_old_results(record))?;
        Some(format!(
            "materialized view '{name}' was built by an earlier release and keeps that release's \
             results, some of which have been corrected since; {} adopts the corrections",
            refresh(name)
        ))
    }

    /// Returns a table of a source that one of these views reads and that is not kept current, with the cause.
    pub(in crate::script) fn fault_of_sources(
        &self,
        lineage: &Lineage,
        catalog: &Catalog,
    ) -> Option<(String, SourceFault)> {
        lineage.followed().find_map(|name| {
            Some((name.clone(), self.sources.fault_of(catalog.exact_table(name)?)?))
        })
    }

    /// Returns whether a view or one of its inputs is suspended, stale or failed, so that it is of no
    /// use to wait until it reaches `floor`. If a write up to then may have removed the cause of a
    /// failure, the failed view is retried at once instead.
    pub(in crate::script) fn is_out_of_service(
        &self,
        view: &str,
        catalog: &Catalog,
        floor: Timestamp,
    ) -> bool {
        let lineage = Lineage::of(catalog, view);
        let (fault, Lineage { views, .. }) = (self.fault_of_sources(&lineage, catalog), lineage);
        matches!(fault, Some((_, SourceFault::Stopped(_) | SourceFault::Recopying(_))))
            || views.is_empty()
            || views.iter().any(|(_, record)| self.is_stuck(record, floor))
    }

    /// Returns why VERIFY cannot compare a view or a sink with its inputs now, if it cannot.
    pub(in crate::script) async fn why_incomparable(
        &self,
        view: &TableDefinition,
        catalog: &Catalog,
        now: Timestamp,
    ) -> Option<String> {
        let record = view.materialization()?;
        if self.has_old_results(&record) && !view.is_sink() {
            return Some(
                "it keeps the results of an earlier release until it is refreshed".to_owned(),
            );
        }
        if self.error_count(&record) > 0 {
            return Some(format!("its query fails on the rows in ERRORS({})", view.name));
        }
        let lineage = Lineage::of(catalog, &view.name);
        let is_healing = matches!(
            self.fault_of_sources(&lineage, catalog),
            Some((_, SourceFault::Recopying(_)))
        );
        if record.served.is_some()
            && (is_healing || !self.is_out_of_service(&view.name, catalog, now))
        {
            return None;
        }
        Some(
            self.staleness(&lineage, catalog.owner(Namespace::Relation, &view.name))
                .await
                .unwrap_or_else(|| "it is not running".to_owned()),
        )
    }

    fn is_stuck(&self, record: &Materialization, floor: Timestamp) -> bool {
        let build = self.views.newest(record).filter(|_| !record.is_suspended);
        let Some(build) = build else { return record.is_suspended };
        let failed_at = match build.state() {
            State::Failed(failed) if !self.has_recovered(&build, &failed) => Timestamp(failed.at),
            state => return matches!(state, State::Stale(_) | State::Forbidden(_)),
        };
        let timeline = self.runner.timeline().if_open().filter(|_| floor > failed_at);
        let may_recover = timeline.is_some_and(|it| it.has_changed(&build.url, failed_at));
        if may_recover && !std::mem::replace(&mut lock(&build.notes).is_awaited, true) {
            build.wake.notify_one();
        }
        !may_recover
    }

    fn has_failed(&self, Lineage { views, .. }: &Lineage) -> bool {
        views.iter().any(|(_, record)| matches!(self.fault_of(record), Some(Fault::Failed(_))))
    }

    fn has_passed_the_clock(&self, record: &Materialization) -> bool {
        let timeline =
            self.runner.timeline().if_open().filter(|timeline| timeline.lead().is_some());
        let served = timeline.zip(record.served);
        served.is_some_and(|(timeline, build)| {
            timeline.has_passed_the_clock(&url_of(&record.build_name(build)))
        })
    }

    fn has_old_results(&self, record: &Materialization) -> bool {
        self.views.served(record).is_some_and(|build| lock(&build.notes).has_old_results)
    }

    pub(super) fn is_restarting(&self, record: &Materialization) -> bool {
        let is_interrupted = |state| !matches!(state, JobState::Running | JobState::Finished);
        self.views.newest(record).is_some_and(|build| {
            build.job().is_some_and(|job| is_interrupted(job.state()))
                && build.state() != State::Complete
        })
    }

    /// Starts the views of an embedded cluster if a script without a session would wait for one.
    async fn reconcile_if_behind(self: &Arc<Self>, names: &[String], catalog: &Catalog) {
        if names.is_empty() || self.views.is_watching.load(Ordering::Acquire) {
            return;
        }
        let Ok(timeline) = self.runner.timeline().open().await else { return };
        let records = names.iter().filter_map(|name| {
            catalog.exact_table(view_errors::object_name(name))?.materialization()
        });
        let mut urls = records.filter_map(|it| Some(url_of(&it.build_name(it.served?))));
        if urls.any(|url| timeline.behind_since(&url).is_some()) {
            self.reconcile_views();
        }
    }
}

/// The warnings about views that a step may cause.
pub(in crate::script) struct ViewWarnings {
    reads: Option<Reads>,
    removal: Removal,
    /// Whether the step keeps reading, so that it must learn of later faults.
    is_unbounded: bool,
}

impl ViewWarnings {
    pub(in crate::script) fn of(step: &Step) -> Self {
        let is_unbounded = match step {
            Step::Job(job) => !job.bounded,
            step => matches!(step, Step::Subscribe(_)),
        };
        Self { reads: Reads::of(step), removal: Removal::by(step), is_unbounded }
    }
}

impl ScriptRun {
    /// Runs a step, and sends its warnings about views. If those cannot be determined, the step still
    /// runs: a script needs no catalog.
    pub(in crate::script) async fn warning_of_views(
        &self,
        ViewWarnings { reads, mut removal, is_unbounded }: ViewWarnings,
        step: BoxFuture<'_, Result<(), Stop>>,
        events: &Events,
    ) -> Result<(), Stop> {
        if self.is_view || self.is_resumed {
            return step.await;
        }
        let mut views = BTreeMap::new();
        if let Some(reads) = reads
            && let Ok(snapshot) = self.scripts.planner.catalog.snapshot().await
        {
            let names = reads.names(&snapshot.catalog);
            self.scripts.pipelines.reconcile_if_behind(&names, &snapshot.catalog).boxed().await;
            views.extend(names.into_iter().map(|name| (name, false)));
        }
        // A failed view may recover while the step waits for it, and another may fail.
        self.warn_of_stale(&mut views, false, events).await?;
        if let Err(error) = self.scripts.pipelines.before_removal(&mut removal).boxed().await {
            tracing::warn!(%error, "cannot find the views that follow a table");
        }
        let mut had_errors = false;
        let done = tokio::select! {
            done = step => done,
            Err(stop) = self.keep_warning(&mut views, &mut had_errors, events), if is_unbounded => return Err(stop),
        };
        done.and(self.warn_of_stale(&mut views, true, events).await)?;
        self.warn_of_errors(&views, &mut had_errors, events).await?;
        let stale = self.scripts.pipelines.after_removal(removal).await;
        for warning in stale.unwrap_or_else(|it| vec![format!("cannot check the views: {it}")]) {
            send(events, Event::Warning(warning)).await?;
        }
        Ok(())
    }

    /// Warns of each view that is out of date, unless its flag says that it was at the last call.
    async fn warn_of_stale(
        &self,
        views: &mut BTreeMap<String, bool>,
        includes_failed: bool,
        events: &Events,
    ) -> Result<(), Stop> {
        for (name, was_stale) in views {
            let Ok(snapshot) = self.scripts.planner.catalog.snapshot().await else { break };
            let lineage = Lineage::of(&snapshot.catalog, name);
            if !includes_failed && self.scripts.pipelines.has_failed(&lineage) {
                continue;
            }
            let user = self.session.user.as_ref().map(|user| user.identity.as_str());
            let warning = self.scripts.pipelines.staleness(&lineage, user).await;
            let is_news = !std::mem::replace(was_stale, warning.is_some());
            if let Some(warning) = warning.filter(|_| is_news) {
                send(events, Event::Warning(warning)).await?;
            }
        }
        Ok(())
    }

    /// Warns if the views lack rows that fail, unless they did at the last call.
    async fn warn_of_errors(
        &self,
        views: &BTreeMap<String, bool>,
        had_errors: &mut bool,
        events: &Events,
    ) -> Result<(), Stop> {
        if views.is_empty() {
            return Ok(());
        }
        let Ok(snapshot) = self.scripts.planner.catalog.snapshot().await else { return Ok(()) };
        let lineages: Vec<_> =
            views.keys().map(|name| Lineage::of(&snapshot.catalog, name)).collect();
        let user = self.session.user.as_ref().map(|user| user.identity.as_str());
        let warning = self.scripts.pipelines.warning_of_errors(&lineages, user).await;
        let is_news = !std::mem::replace(had_errors, warning.is_some());
        if let Some(warning) = warning.filter(|_| is_news) {
            send(events, Event::Warning(warning)).await?;
        }
        Ok(())
    }

    async fn keep_warning(
        &self,
        views: &mut BTreeMap<String, bool>,
        had_errors: &mut bool,
        events: &Events,
    ) -> Result<Infallible, Stop> {
        if views.is_empty() {
            return std::future::pending().await;
        }
        loop {
            self.scripts.node.clock.sleep(CHECK_INTERVAL).await;
            self.warn_of_stale(views, true, events).await?;
            self.warn_of_errors(views, had_errors, events).await?;
        }
    }
}

fn describe_age(age_ms: TimestampMs) -> String {
    let seconds = age_ms.max(0) / 1000;
    match seconds {
        ..120 => format!("{seconds} s old"),
        120..7200 => format!("{} min old", seconds / 60),
        _ => format!("{} h old", seconds / 3600),
    }
}
