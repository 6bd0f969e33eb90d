//! What a backup of SDFS lacks, and the jobs that a cluster restored from it does not start.
//!
//! A restored job returns to a checkpoint in the backup. Systems outside SDFS have moved on since,
//! and the original cluster may still use them. A job that changes such a system therefore stays
//! stopped, unless the user asks otherwise. A job that only reads from one continues.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use object_store::ObjectStore;
use rainstorm_base::time::{ClockRef, SystemClock};
use rainstorm_catalog::{Catalog, SharedSource};
use rainstorm_core::connector::{self, Connector, ConnectorContext, LeaseStore};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::storage::Storage;
use rainstorm_core::{Error, Result};
use rainstorm_filesystem::infer::InferredTables;
use rainstorm_jobs::record::{DesiredState, JobRecord, JobRecords};
use rainstorm_jobs::{JobState, location};
use rainstorm_macros::boxed;
use rainstorm_planner::Planner;
use rainstorm_planner::context::Session;
use rainstorm_planner::settings::TimelineUse;
use rainstorm_planner::steps::Step;
use rainstorm_planner::users::USER;
use rainstorm_proto::client::ExecuteRequest;

use crate::events::Stop;
use crate::inference::FileInference;
use crate::planning::{RESTORED_VARIABLE, VIEW_VARIABLE, script_of};
use crate::planning_threads;
use crate::script::views::job_of;
use crate::session::catalog::SharedCatalog;

type Options = BTreeMap<String, String>;

const USES_SLOT: &str = "uses a replication slot";

/// How a cluster depends on systems outside SDFS.
#[derive(Debug)]
pub struct Outside {
    files: Arc<dyn ObjectStore>,
    context: ConnectorContext,
    planner: Planner,
    catalog: SharedCatalog,
    /// The data and the credentials that are not in SDFS.
    missing: BTreeSet<String>,
    /// Why parts of the cluster could not be examined.
    errors: Vec<String>,
    /// The running jobs and views that change other systems, by name, with what they do.
    jobs: BTreeMap<String, String>,
    views: BTreeMap<String, String>,
    /// The jobs of the sinks that would not notice what they have written since the backup, by name.
    unaware_sinks: BTreeMap<String, String>,
    /// The ids of the shared sources that use a replication slot, by name.
    sources: BTreeMap<String, String>,
    /// The locations of checkpoints on S3, by job.
    checkpoints: BTreeMap<String, String>,
    leases: Vec<String>,
}

impl Outside {
    /// Examines the catalog, and plans the running jobs and views. It changes nothing.
    ///
    /// # Errors
    /// `Storage` if the jobs or the leases cannot be listed.
    #[boxed]
    pub async fn of(files: Arc<dyn ObjectStore>) -> Result<Self> {
        let clock: ClockRef = Arc::new(SystemClock);
        let planner = Planner::new(&clock);
        let storage = Storage::new([("sdfs".to_owned(), Arc::clone(&files))]);
        let context = ConnectorContext { storage, clock };
        let mut outside = Self {
            catalog: SharedCatalog::new(Arc::clone(&files), planner.clone())
                .offline(&context.clock),
            leases: LeaseStore::open(&context)?.names().await?,
            files,
            context,
            planner,
            missing: BTreeSet::new(),
            errors: Vec::new(),
            jobs: BTreeMap::new(),
            views: BTreeMap::new(),
            unaware_sinks: BTreeMap::new(),
            sources: BTreeMap::new(),
            checkpoints: BTreeMap::new(),
        };
        // A leader starts nothing that it cannot read, so such errors do not prevent a restore.
        if let Err(error) = Box::pin(outside.examine_catalog()).await {
            outside.errors.push(error.to_string());
        }
        for name in JobRecords::new(&outside.files).names().await? {
            if let Err(error) = Box::pin(outside.examine_job(&name)).await {
                outside.errors.push(format!("cannot examine job {name}: {error}"));
            }
        }
        Ok(outside)
    }

    /// Returns one line for each thing that a backup lacks.
    pub fn missing(&self) -> Vec<String> {
        let checkpoints = self.checkpoints.iter();
        let checkpoints =
            checkpoints.map(|(job, url)| format!("the checkpoints of job {job}: {url}"));
        self.missing.iter().chain(&self.leases).cloned().chain(checkpoints).collect()
    }

    /// Returns why parts of the cluster could not be examined.
    pub fn errors(&self) -> &[String] {
        &self.errors
    }

    /// Keeps a restored cluster, which has not started yet, from changing other systems. If it
    /// `resumes`, only its checkpoints on S3 are left alone. Returns what the user has to know.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn detach(&self, resumes: bool) -> Result<Vec<String>> {
        let mut notes = Vec::new();
        for (name, job) in &self.unaware_sinks {
            self.mark_as_restored(job).await?;
            notes
                .push(format!("the target of sink {name} keeps what was written after the backup"));
        }
        for (name, url) in &self.checkpoints {
            location::disown(&*self.files, name).await?;
            self.stop_job(name, &format!("keeps its checkpoints in {url}")).await?;
            notes.push(format!(
                "job {name} is stopped: it keeps its checkpoints in {url}. `rainstorm submit \
                 --restore` continues from the newest one there, so tables in SDFS would lack the \
                 rows between the backup and that checkpoint"
            ));
        }
        let jobs = self.jobs.iter().filter(|(name, _)| !self.checkpoints.contains_key(*name));
        if resumes {
            notes.extend(jobs.map(|(name, does)| format!("job {name} resumes, and {does}")));
            let views = self.views.iter();
            notes.extend(views.map(|(name, does)| format!("view {name} resumes, and {does}")));
            let sources = self.sources.keys();
            notes.extend(sources.map(|name| format!("source {name} resumes, and {USES_SLOT}")));
            return Ok(notes);
        }
        for (name, does) in jobs {
            self.stop_job(name, does).await?;
            notes.push(format!(
                "job {name} is stopped: it {does}. Resume it with `rainstorm submit FILE.sql \
                 --name {name} --restore`"
            ));
        }
        for (name, does) in &self.views {
            self.suspend_view(name).await?;
            notes.push(format!(
                "view {name} is suspended: it {does}. Resume it with ALTER MATERIALIZED VIEW … RESUME, \
                 or a sink with ALTER SINK … RESUME"
            ));
        }
        for (name, id) in &self.sources {
            self.change_catalog(|catalog| catalog.detach_source(id)).await?;
            notes.push(format!(
                "source {name} is stopped: it {USES_SLOT}. Resume it with ALTER SOURCE … SET and \
                 any of its options, such as 'hostname'"
            ));
        }
        LeaseStore::open(&self.context)?.forget_all().await?;
        notes.extend(self.leases.iter().map(|lease| {
            format!("this cluster will not drop {lease}: drop it yourself once no cluster uses it")
        }));
        Ok(notes)
    }

    async fn stop_job(&self, name: &str, does: &str) -> Result<()> {
        let now = self.context.clock.now_ms();
        let stop = |record: &mut JobRecord| {
            if let Some(submission) = &mut record.submission {
                submission.desired_state = DesiredState::Stopped;
            }
            let running = record.jobs.values_mut();
            for job in running.filter(|job| !job.state().is_some_and(JobState::is_end)) {
                (job.state, job.ended_ms) = (JobState::Cancelled.into(), now);
                job.error = format!("it was stopped by the restore of a backup, because it {does}");
            }
        };
        JobRecords::new(&self.files).update(name, stop).await
    }

    async fn mark_as_restored(&self, job: &str) -> Result<()> {
        let mark = |record: &mut JobRecord| {
            if let Some(submission) = &mut record.submission {
                submission.request.variables.insert(RESTORED_VARIABLE.to_owned(), String::new());
            }
        };
        JobRecords::new(&self.files).update(job, mark).await
    }

    async fn suspend_view(&self, name: &str) -> Result<()> {
        let suspend = |catalog: &mut Catalog| {
            let before = catalog.clone();
            let named = before.materialized_views().filter(|(view, _)| view.name == name);
            for (view, mut record) in named {
                record.is_suspended = true;
                catalog.put_table(view.with_materialization(&record));
            }
        };
        self.change_catalog(suspend).await
    }

    async fn change_catalog(&self, change: impl FnOnce(&mut Catalog)) -> Result<()> {
        let base = self.catalog.snapshot().await?;
        let mut catalog = base.catalog.clone();
        change(&mut catalog);
        if self.catalog.commit(&base, &catalog).await? {
            return Ok(());
        }
        Err(Error::Internal("the catalog has changed during a restore".to_owned()))
    }

    async fn examine_catalog(&mut self) -> Result<()> {
        let snapshot = self.catalog.snapshot().await?;
        let catalog = &snapshot.catalog;
        for table in catalog.tables() {
            self.note_table(&table.name, &table.connector, &table.options);
        }
        for source in catalog.sources() {
            let SharedSource { id, connector, .. } = &source.record;
            if connector::named(connector).is_none_or(|known| known.log().needs_slot()) {
                self.sources.insert(source.name().to_owned(), id.clone());
            }
        }
        for (view, record) in catalog.materialized_views() {
            let (definitions, request) = job_of(view, &record, catalog, &BTreeMap::new());
            let steps = self.plan(&request, &definitions, &InferredTables::default()).await;
            let is_aware = |steps: &Vec<Step>| steps.iter().all(|step| self.is_aware(step));
            if view.is_sink() && !steps.as_ref().is_some_and(is_aware) {
                self.unaware_sinks.insert(view.name.clone(), request.job_name);
            }
            if !record.is_suspended {
                let effects = self.effects(steps);
                self.views.extend(effects.map(|effects| (view.name.clone(), effects)));
            }
        }
        Ok(())
    }

    async fn examine_job(&mut self, name: &str) -> Result<()> {
        let url = location::url_on_s3(&*self.files, name).await?;
        let record = JobRecords::new(&self.files).read(name).await?;
        self.checkpoints.extend(url.map(|url| (name.to_owned(), url)));
        let running = record.submission.as_ref();
        let running = running.filter(|it| it.desired_state == DesiredState::Running);
        let Some(mut request) = running.map(|it| it.request.clone()) else { return Ok(()) };
        if request.variables.contains_key(VIEW_VARIABLE) {
            return Ok(());
        }
        request.variables.remove(USER);
        for (key, value) in record.last_run.iter().flat_map(|run| run.settings.clone()) {
            request.settings.entry(key).or_insert(value);
        }
        let definitions = self.catalog.parse(record.definitions().catalog.clone()).await?;
        let inferred = InferredTables::from_json(&record.definitions().inferred)?;
        let steps = self.plan(&request, &definitions, &inferred).await;
        let effects = self.effects(steps);
        self.jobs.extend(effects.map(|effects| (name.to_owned(), effects)));
        Ok(())
    }

    /// Plans a script with the newest version of SQL semantics that accepts it. Its tables are the
    /// same in all versions. Returns `None` if no version does.
    async fn plan(
        &self,
        request: &ExecuteRequest,
        definitions: &Catalog,
        inferred: &InferredTables,
    ) -> Option<Vec<Step>> {
        for version in (1..=SemanticsVersion::CURRENT.0).rev() {
            let mut session = Session::default();
            session.catalog.inherit(definitions);
            session.settings.fix_semantics_version(SemanticsVersion(version));
            for (key, value) in BTreeMap::from_iter(&request.settings) {
                // A setting that this release no longer knows is ignored.
                let _ = session.settings.set(key, value);
            }
            if request.variables.contains_key(VIEW_VARIABLE) {
                session.settings.mark_as_view();
                session.settings.use_timeline(TimelineUse::Reads);
            }
            let inference = FileInference::new(self.context.storage.clone(), inferred.clone());
            let (planner, script) = (self.planner.clone(), script_of(request));
            let planned: Result<_, Stop> =
                planning_threads::plan(planner, session, script, inference, None).await;
            if let Ok((_, steps)) = planned {
                return Some(steps.into_iter().map(|timed| timed.step).collect());
            }
        }
        None
    }

    /// Notes the tables of a script, and describes how it changes other systems, if it does.
    fn effects(&mut self, steps: Option<Vec<Step>>) -> Option<String> {
        let Some(steps) = steps else {
            return Some("cannot be planned here, and so may write outside SDFS".to_owned());
        };
        let mut effects = BTreeSet::new();
        for step in &steps {
            match step {
                Step::Job(plan) => {
                    for stage in &plan.graph.stages {
                        if let Some(source) = &stage.source {
                            self.note_table(&source.table, &source.connector, &source.options);
                            let connector = connector::named(&source.connector);
                            effects.extend(connector.and_then(|it| {
                                it.read_effects().effect_of_reading(&source.options)
                            }));
                            let log = connector
                                .filter(|connector| connector.log().needs_slot())
                                .and_then(|connector| connector.log().shared_log(&source.options));
                            effects.extend(log.map(|log| format!("{USES_SLOT} of {log}")));
                        }
                        effects.extend(stage.sink.as_ref().and_then(|sink| self.note_sink(sink)));
                    }
                }
                Step::Maintain(sink, _) => effects.extend(self.note_sink(sink)),
                // A script repeats its COPY statements when it resumes.
                Step::Copy(file) if !is_in_sdfs(file.path()) => {
                    effects.insert(format!("writes to {}", file.path()));
                }
                _ => {}
            }
        }
        (!effects.is_empty()).then(|| Vec::from_iter(effects).join(" and "))
    }

    fn note_sink(&mut self, sink: &SinkSpec) -> Option<String> {
        let SinkTarget::Connector { connector, options, .. } = &sink.target else { return None };
        self.note_table(&sink.table, connector, options);
        target_outside(connector, options).map(|place| format!("writes to {place}"))
    }

    /// Returns whether the sinks of a step undo what they wrote after its checkpoint, or refuse to continue.
    fn is_aware(&self, step: &Step) -> bool {
        let Step::Job(plan) = step else { return true };
        plan.graph.stages.iter().filter_map(|stage| stage.sink.as_ref()).all(|sink| {
            let SinkTarget::Connector { connector: name, options, .. } = &sink.target else {
                return true;
            };
            let created = connector::sink(sink, &self.context);
            let keeps_progress =
                |it: &dyn Connector| it.files().has_files() || it.catalog().is_some();
            target_outside(name, options).is_none()
                || match created.as_ref().ok().and_then(|sink| sink.outbox()) {
                    Some(outbox) => outbox.refuses_rollback(),
                    None => connector::named(name).is_some_and(keeps_progress),
                }
        })
    }

    fn note_table(&mut self, name: &str, connector: &str, options: &Options) {
        let place = place_outside(connector, options);
        self.missing.extend(place.map(|place| format!("table {name}: {place}")));
        for value in options.values() {
            for kind in ["env", "file"] {
                for rest in value.split(&format!("{{{{{kind}:")).skip(1) {
                    let Some((target, _)) = rest.split_once("}}") else { continue };
                    self.missing
                        .insert(format!("the value of {{{{{kind}:{target}}}}} on the nodes"));
                }
            }
        }
    }
}

/// Returns where a sink writes, unless its rows are known to stay in the cluster.
fn target_outside(connector: &str, options: &Options) -> Option<String> {
    let known = connector::named(connector);
    let directory =
        known.and_then(|known| known.option_roles().directory_option(options)).unwrap_or("path");
    let stays_inside = options.get(directory).is_some_and(|path| is_in_sdfs(path))
        || known.is_some_and(|known| {
            known.log().log_directory().is_some() || known.delivery().discards_rows()
        });
    let unknown_place = || (!stays_inside).then(|| format!("another system ({connector})"));
    place_outside(connector, options).or_else(unknown_place)
}

/// Returns where a table's rows are stored, if they are stored outside SDFS.
fn place_outside(connector: &str, options: &Options) -> Option<String> {
    if connector::named(connector).is_some_and(|it| it.log().log_directory().is_some()) {
        return None;
    }
    let directory =
        connector::named(connector).and_then(|it| it.option_roles().directory_option(options));
    match options.get(directory.unwrap_or("path")) {
        Some(path) => Some(path.clone()).filter(|path| !is_in_sdfs(path)),
        None => {
            connector::data_identity(connector, options).map(|it| format!("{connector} ({it})"))
        }
    }
}

fn is_in_sdfs(path: &str) -> bool {
    path.starts_with("sdfs:")
}
