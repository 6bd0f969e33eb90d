//! Protects the readers of a table without a key from an UPDATE or DELETE that they cannot follow.
//!
//! Such a statement rewrites files, so a job that follows them would read rows again and miss the
//! deletions. The first one also rebuilds the table's views, which must not lose rows by that.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Change, Namespace};
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::graph::{OperatorNode, OperatorSpec};
use rainstorm_core::{Error, Result};
use rainstorm_filesystem::feed::is_following;
use rainstorm_filesystem::overlap;
use rainstorm_planner::steps::{Step, ViewAction, ViewStep};
use rainstorm_proto::client::execute_event::Event;

use super::{ScriptRun, Scripts};
use crate::events::{Events, Stop, send};
use crate::planning::{Planned, VIEW_VARIABLE};

/// How often a statement looks whether the new build of a view is served.
const BUILD_INTERVAL: Duration = Duration::from_millis(10);
/// How long it waits for a build that has failed, perhaps on a row that has just been deleted.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(5);

/// The tables that the checkpoints of stopped scripts follow, by the script's name and last run.
#[derive(Debug, Default)]
pub(crate) struct StoppedFollowers(Mutex<BTreeMap<(String, u64), Vec<Followed>>>);

type Options = BTreeMap<String, String>;

/// A job that prevents a statement, and what to do about it.
struct Follower {
    job: String,
    remedy: String,
}

/// A table in the checkpoint of a stopped script.
#[derive(Debug, Clone)]
enum Followed {
    /// The options of a table whose definition the script has kept.
    Defined(Options),
    /// The name of any other table.
    Named(String),
}

impl Followed {
    fn is(&self, table: &Definition) -> bool {
        match self {
            Self::Defined(options) => overlap(options, &table.options),
            Self::Named(name) => *name == table.name,
        }
    }
}

impl Scripts {
    /// Refuses a script whose first UPDATE or DELETE of a table would harm a reader. This precedes
    /// the change of the catalog, which starts the new builds of the views.
    pub(super) async fn check_first_changes(&self, planned: &Planned) -> Result<()> {
        let Some(before) = planned.shared_catalog().map(|shared| &shared.catalog) else {
            return Ok(());
        };
        // The statement itself checks again, after the script has removed those jobs.
        let removes_jobs = planned
            .steps
            .iter()
            .any(|it| matches!(it, Step::StopJob { .. } | Step::DropJob { .. }));
        let mut names = Vec::new();
        for (space, name, change) in planned.catalog_changes() {
            let table = planned.catalog().exact_table(&name).filter(|table| table.is_mutable());
            let was_append_only = before.exact_table(&name).is_some_and(|it| !it.is_mutable());
            if (space, change, was_append_only) == (Namespace::Relation, Change::Altered, true)
                && let Some(table) = table.filter(|table| !table.is_materialized_view())
                && let Some(table) = table.managed()
            {
                if !removes_jobs {
                    self.check_not_followed(&table).await?;
                }
                names.push(name);
            }
        }
        for step in &planned.steps {
            if let Step::View(ViewStep { name, is_implied: true, .. }) = step
                && let Some(view) = before.exact_table(name)
                && let Some(record) = view.materialization()
            {
                if let Some(view) = view.managed()
                    && let Some(follower) = self.follower_of(&view).await?.filter(|_| !removes_jobs)
                {
                    return Err(Error::Invalid(format!(
                        "cannot update or delete rows of '{}': materialized view '{name}' must be \
                         rebuilt for that, but {} follows its present rows; {}",
                        names.join("', '"),
                        follower.job,
                        follower.remedy
                    )));
                }
                let lost = self.pipelines.lost_history(view, &record, before).await;
                if let Some(lost) = lost.unwrap_or_else(|error| Some(error.to_string())) {
                    return Err(Error::Invalid(format!(
                        "cannot update or delete rows of '{}': materialized view '{name}' cannot be \
                         rebuilt for that: {lost}; drop the view, or accept the loss with REFRESH \
                         MATERIALIZED VIEW {name} FORCE",
                        names.join("', '")
                    )));
                }
            }
        }
        Ok(())
    }

    /// Refuses an UPDATE or DELETE of a table without a key if a job follows its files, or will when it
    /// is restored.
    pub(crate) async fn check_not_followed(&self, table: &Definition) -> Result<()> {
        if !table.key.is_empty() {
            return Ok(());
        }
        let Some(Follower { job, remedy }) = self.follower_of(table).await? else { return Ok(()) };
        Err(Error::Invalid(format!(
            "cannot update or delete rows of '{}': {job} follows the table, and can read only \
             insertions from a table without a PRIMARY KEY, because it needs append-only input or an \
             earlier release started it; {remedy}",
            table.name
        )))
    }

    /// Returns a job that follows the files of a table, or will when it is restored.
    async fn follower_of(&self, table: &Definition) -> Result<Option<Follower>> {
        if let Some(job) = self.pipelines.running_followers(&table.options).first() {
            let remedy = "stop that job first, and remove it with DROP JOB".to_owned();
            return Ok(Some(Follower { job: format!("job {job}"), remedy }));
        }
        let mut stopped = self.jobs.unfinished().1;
        stopped.retain(|(name, _)| !self.pipelines.views.has_job(name));
        lock(&self.stopped_followers.0).retain(|run, _| stopped.contains(run));
        for run in stopped {
            let is_follower = |tables: &Vec<Followed>| tables.iter().any(|it| it.is(table));
            // A refusal is confirmed each time, because the checkpoints may have been removed.
            if lock(&self.stopped_followers.0).get(&run).is_some_and(|known| !is_follower(known)) {
                continue;
            }
            let tables = self.followed_by(&run.0).await?;
            if is_follower(&tables) {
                let remedy = format!("remove its checkpoints with DROP JOB '{}'", run.0);
                return Ok(Some(Follower { job: format!("the stopped job {}", run.0), remedy }));
            }
            lock(&self.stopped_followers.0).insert(run, tables);
        }
        Ok(None)
    }

    /// Returns the tables whose files the latest checkpoints of a script follow.
    async fn followed_by(&self, script: &str) -> Result<Vec<Followed>> {
        let records = self.node.job_records();
        let record = records.read(script).await?;
        let submitted = record.submission.as_ref().map(|it| &it.request.variables);
        // A view is rebuilt instead. Its reconciler may not have started yet.
        if submitted.is_some_and(|variables| variables.contains_key(VIEW_VARIABLE)) {
            return Ok(Vec::new());
        }
        let manifests = records.latest_manifests(script, &self.node.writer).await?;
        let sources = manifests.into_iter().flat_map(|manifest| manifest.sources.into_values());
        let names: Vec<_> =
            sources.filter(|source| is_following(&source.splits)).map(|it| it.table).collect();
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let kept = self.planner.catalog.parse(record.definitions().catalog.clone()).await?;
        let followed = |name: String| match kept.exact_table(&name) {
            Some(table) => Followed::Defined(table.options.clone()),
            None => Followed::Named(name),
        };
        Ok(names.into_iter().map(followed).collect())
    }
}

impl Scripts {
    /// Tells a statement if the view that it has rebuilt looks up the present rows of a table.
    async fn warn_of_lookups(
        &self,
        view: &str,
        catalog: &Catalog,
        events: &Events,
    ) -> Result<(), Stop> {
        let record = catalog.exact_table(view).and_then(|view| view.materialization());
        let graph = record.and_then(|record| self.pipelines.views.graph_of(&record));
        let is_lookup = |node: &OperatorNode| {
            matches!(node.spec, OperatorSpec::LookupJoin(_) | OperatorSpec::ExternalLookupJoin(_))
        };
        let mut stages = graph.iter().flat_map(|graph| &graph.stages);
        if !stages.any(|stage| stage.looks_up_changes() || stage.chain.iter().any(is_lookup)) {
            return Ok(());
        }
        let warning = format!(
            "materialized view '{view}' has been rebuilt, so its lookup join has given all rows the \
             present values of its table"
        );
        send(events, Event::Warning(warning)).await
    }
}

/// Returns whether a view or one of its inputs is suspended.
fn is_suspended(view: &str, catalog: &Catalog) -> bool {
    let record = catalog.exact_table(view).and_then(|view| view.materialization());
    record.is_some_and(|record| {
        record.is_suspended || record.followed.iter().any(|input| is_suspended(input, catalog))
    })
}

impl ScriptRun {
    /// Waits until readers see the build that an UPDATE or DELETE has made necessary. That statement
    /// has been committed, so a build that cannot finish is only a warning.
    pub(super) async fn await_rebuild(&self, step: &ViewStep, events: &Events) -> Result<(), Stop> {
        let (scripts, clock) = (&self.scripts, &self.scripts.node.clock);
        let ViewAction::Build(build) = step.action else { return Ok(()) };
        let mut deadline = clock.instant() + RECOVERY_TIMEOUT;
        loop {
            let snapshot = scripts.planner.catalog.snapshot().await?;
            let record =
                snapshot.catalog.exact_table(&step.name).and_then(|it| it.materialization());
            if !record.is_some_and(|it| it.id == step.id && it.served < Some(build)) {
                return scripts.warn_of_lookups(&step.name, &snapshot.catalog, events).await;
            }
            if !scripts.pipelines.is_out_of_service(
                &step.name,
                &snapshot.catalog,
                self.session.reader().floor.get(),
            ) {
                deadline = clock.instant() + RECOVERY_TIMEOUT;
            } else if clock.instant() >= deadline || is_suspended(&step.name, &snapshot.catalog) {
                let warning = format!(
                    "materialized view '{}' keeps its old rows until it is rebuilt, because it or one \
                     of its inputs is not running",
                    step.name
                );
                return send(events, Event::Warning(warning)).await;
            }
            clock.sleep(BUILD_INTERVAL).await;
        }
    }
}
