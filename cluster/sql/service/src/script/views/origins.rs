//! Prevents a rebuild that would lose the history of a view.
//!
//! A build records its *origins*: the offsets at which it starts to read its logs, such as http
//! tables and Kafka topics. If a new build would start later, it would miss rows that this one has.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rainstorm_base::format::Format;
use rainstorm_catalog::{Catalog, Materialization, TableDefinition};
use rainstorm_core::connector::maintenance::Maintenance;
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::graph::{JobGraph, SinkSpec, SinkTarget};
use rainstorm_core::{Error, Result, connector};
use rainstorm_filesystem::feed::History;
use rainstorm_filesystem::{MONITOR_INTERVAL, overlap};
use rainstorm_planner::steps::{Step, ViewAction};
use rainstorm_proto::client::ExecuteRequest;
use serde::{Deserialize, Serialize};

use super::builds::url_of;
use super::warnings::Lineage;
use super::{job_of, sources_of};
use crate::events::Stop;
use crate::script::pipelines::Pipelines;

/// The variable of a build's submission that holds its origins, as JSON.
const VARIABLE: &str = "origins of the view";
const FORMAT: Format = Format::new("origins", 1);
/// How long the systems that have the logs may take to answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The offset of a build's first row, by table and split.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Origins(BTreeMap<String, BTreeMap<String, u64>>);

impl Origins {
    /// Reads the origins of a submitted build. If they are unknown, as for a build of release 0.2.0,
    /// it counts as having read each log from offset 0.
    pub(super) fn of(request: &ExecuteRequest) -> Self {
        #[derive(Deserialize)]
        struct Stored {
            offsets: Origins,
        }
        let stored =
            request.variables.get(VARIABLE).and_then(|it| FORMAT.decode(it.as_bytes()).ok());
        stored.map_or_default(|it: Stored| it.offsets)
    }

    pub(super) fn record_in(&self, request: &mut ExecuteRequest) {
        if !self.0.is_empty() {
            let stored = serde_json::json!({ "version": FORMAT.version(), "offsets": self });
            request.variables.insert(VARIABLE.to_owned(), stored.to_string());
        }
    }

    fn offset(&self, table: &str, split: &str) -> Option<u64> {
        self.0.get(table)?.get(split).copied()
    }

    fn splits(&self) -> impl Iterator<Item = (&str, &str, u64)> {
        self.0.iter().flat_map(|(table, splits)| {
            splits.iter().map(move |(split, offset)| (&**table, &**split, *offset))
        })
    }

    /// Gives the tables that have been renamed the names that they have in `earlier`. The only split of
    /// an `http` table has its name too.
    fn named_as_in(self, earlier: &Self, former_name: impl Fn(&str) -> String) -> Self {
        let renamed = self.0.into_iter().map(|(table, mut splits)| {
            let former = Some(former_name(&table)).filter(|name| earlier.0.contains_key(name));
            let former = former.unwrap_or_else(|| table.clone());
            if earlier.offset(&former, &former).is_some()
                && let Some(offset) = splits.remove(&table)
            {
                splits.insert(former.clone(), offset);
            }
            (former, splits)
        });
        Self(renamed.collect())
    }

    /// Returns those of one table under its present name. They may have been recorded under a `former` one.
    pub(super) fn in_table(&self, table: &str, former: &str) -> Self {
        let known = self.0.get_key_value(former).or_else(|| self.0.get_key_value(table));
        let Some((name, splits)) = known else { return Self::default() };
        let mut splits = splits.clone();
        if let Some(offset) = splits.remove(name) {
            splits.insert(table.to_owned(), offset);
        }
        Self([(table.to_owned(), splits)].into())
    }

    /// Keeps the partitions of the Kafka topics that both have. Returns whether there are any.
    pub(super) fn keep_common_topics(&mut self, other: &mut Self) -> bool {
        let topic =
            |split: &str| split.rsplit_once('-').map_or(split, |(topic, _)| topic).to_owned();
        let topics = |origins: &Self| -> BTreeSet<_> {
            origins.splits().map(|(_, split, _)| topic(split)).collect()
        };
        let common = &topics(self) & &topics(other);
        for splits in self.0.values_mut().chain(other.0.values_mut()) {
            splits.retain(|split, _| common.contains(&topic(split)));
        }
        !common.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.splits().next().is_none()
    }

    /// Returns the origins of a draft, whose own would be `later`. It inherits these for the tables that it
    /// does not read again. `former_name` gives the name that a table has here.
    ///
    /// # Errors
    /// The first table of which the draft would miss rows, with a description of those.
    pub(super) fn inherited_by(
        &self,
        mut later: Self,
        is_read_again: impl Fn(&str) -> bool,
        former_name: impl Fn(&str) -> String,
    ) -> Result<Self, (String, String)> {
        for (table, splits) in &mut later.0 {
            let own = Self([(table.clone(), splits.clone())].into());
            let mut known = self.in_table(table, &former_name(table));
            if !is_read_again(table) {
                *splits = known.0.remove(table).unwrap_or_default();
            } else if let Some(lost) = known.missed_by(&own) {
                return Err((table.clone(), lost));
            }
        }
        Ok(later)
    }

    /// Removes the tables that fail a test, and returns them.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) -> Self {
        Self(self.0.extract_if(.., |table, _| !is_kept(table)).collect())
    }

    pub(super) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Describes the rows that a build with these origins has, and a `later` one would miss.
    pub(super) fn missed_by(&self, later: &Self) -> Option<String> {
        let skipped = later.splits().find_map(|(table, split, now)| {
            let then = self.offset(table, split).unwrap_or(0);
            let place = if split == table { String::new() } else { format!(" of {split}") };
            (now > then).then(|| {
                format!(
                    "a rebuild would read table '{table}' from offset {now}{place} instead of \
                     {then}, because retention has removed the earlier rows or the startup mode \
                     skips them, so the view would lose their history"
                )
            })
        });
        skipped.or_else(|| {
            let (table, split, _) = self.splits().find(|it| later.offset(it.0, it.1).is_none())?;
            Some(format!(
                "{split} has been removed from table '{table}', so a rebuild would lose its history"
            ))
        })
    }
}

/// The relations whose followers a step may cause to be rebuilt.
#[derive(Default)]
pub(in crate::script) struct Removal {
    /// The directory of a table that loses rows.
    paths: Vec<String>,
    /// A view that is refreshed.
    view: Option<String>,
    /// The views that follow the tables in those directories.
    followers: Vec<Follower>,
    /// Whether it removes whole files, for which a following job gets no retractions.
    removes_files: bool,
    /// The warnings about such jobs.
    warnings: Vec<String>,
}

/// A view that follows a table from which a step may remove rows.
struct Follower {
    view: String,
    /// The URL of its newest build.
    url: String,
    table: String,
    /// The table's last removal before the step, if the view polls its files.
    last_removal: Option<u64>,
}

impl Removal {
    pub(in crate::script) fn by(step: &Step) -> Self {
        let path = |sink: &SinkSpec, only_overwritten: bool| match &sink.target {
            SinkTarget::Connector { options, overwrite, .. } if *overwrite || !only_overwritten => {
                options.get("path").cloned()
            }
            _ => None,
        };
        let mut removal = Self::default();
        match step {
            Step::Job(job) => {
                let sinks = job.graph.stages.iter().filter_map(|stage| stage.sink.as_ref());
                removal.paths.extend(sinks.filter_map(|sink| path(sink, true)));
            }
            Step::Maintain(sink, operation)
                if !matches!(operation, Maintenance::ShowPartitions(_) | Maintenance::Compact) =>
            {
                removal.paths.extend(path(sink, false));
                removal.removes_files = *operation != Maintenance::Repair;
            }
            Step::View(step)
                if matches!(step.action, ViewAction::Build(2..)) && !step.is_implied =>
            {
                removal.view = Some(step.name.clone());
            }
            _ => {}
        }
        removal
    }
}

impl Pipelines {
    /// Returns the origins that a new build of a view would have.
    pub(super) async fn origins(
        &self,
        view: &TableDefinition,
        record: &Materialization,
        catalog: &Catalog,
    ) -> Result<Origins> {
        let (definitions, request) = job_of(view, record, catalog, &BTreeMap::new());
        let mut origins = Origins::default();
        if !definitions.tables().any(|table| table.connector != view.connector) {
            return Ok(origins);
        }
        let planned = match Box::pin(self.planner.plan_with(&definitions, &request, None)).await {
            Ok(planned) => planned,
            Err(Stop::Failed(failed)) => return Err(Error::Invalid(failed.message)),
            Err(Stop::Cancelled(_) | Stop::Disconnected) => return Err(Error::Cancelled),
        };
        let sources: Vec<_> = planned.steps.iter().flat_map(sources_of).collect();
        for spec in sources {
            let Some(log) = connector::source(&spec, &self.node.connectors)?.enumerator() else {
                continue;
            };
            let offsets = tokio::select! {
                offsets = log.offsets() => offsets?,
                () = self.node.clock.sleep(TIMEOUT) => {
                    return Err(Error::Invalid(format!("table '{}' does not answer", spec.table)));
                }
            };
            for (split, range) in offsets {
                let known =
                    origins.0.entry(spec.table.clone()).or_default().entry(split).or_default();
                *known = range.start.max(*known);
            }
        }
        Ok(origins)
    }

    /// Returns which rows of a view a rebuild would lose, if any.
    ///
    /// # Errors
    /// `Invalid` if that cannot be determined now.
    pub(in crate::script) async fn lost_history(
        &self,
        view: &TableDefinition,
        record: &Materialization,
        catalog: &Catalog,
    ) -> Result<Option<String>> {
        let Some(served) = record.served else { return Ok(None) };
        let compare = async {
            let (mut submission, mut compared) = (None, served);
            // FORCE has accepted any loss between the served build and the newest.
            for build in [record.build, served] {
                if submission.is_none() {
                    let name = record.build_name(build);
                    submission = self.node.job_records().read(&name).await?.submission;
                    compared = build;
                }
            }
            let recorded = submission.map_or_default(|it| Origins::of(&it.request));
            let later = self.origins(view, record, catalog).await?;
            Ok(recorded
                .missed_by(&later.named_as_in(&recorded, |it| view.input_name_in(compared, it))))
        };
        compare.await.map_err(|error: Error| {
            Error::Invalid(format!("cannot tell whether a rebuild would lose rows: {error}"))
        })
    }

    /// Notes the state of the followed tables from which a step is about to remove rows.
    pub(in crate::script) async fn before_removal(&self, removal: &mut Removal) -> Result<()> {
        if removal.paths.is_empty() && removal.view.is_none() {
            return Ok(());
        }
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        removal.warnings = self.warnings_about_jobs(removal, catalog);
        let timeline = self.runner.timeline().open().await?;
        let views: Vec<_> = catalog.materialized_views().collect();
        for (view, record) in views.into_iter().filter(|(view, _)| !view.is_sink()) {
            let url = url_of(&record.build_name(record.build));
            let is_ticked = timeline.is_view(&url);
            for name in &record.followed {
                let Some(table) = catalog.exact_table(name) else { continue };
                if !table.options.get("path").is_some_and(|path| removal.paths.contains(path)) {
                    continue;
                }
                let last_removal = if is_ticked && !record.may_poll(table, catalog) {
                    None
                } else {
                    Some(History::read(&table.options, &self.node.connectors).await?.last_removal)
                };
                let (view, url) = (view.name.clone(), url.clone());
                removal.followers.push(Follower { view, url, table: name.clone(), last_removal });
            }
        }
        Ok(())
    }

    /// Returns a warning for each running job that will not see what a step does.
    fn warnings_about_jobs(&self, removal: &Removal, catalog: &Catalog) -> Vec<String> {
        let mut warnings = Vec::new();
        for path in removal.paths.iter().filter(|_| removal.removes_files) {
            let jobs = self.running_followers(&[("path".to_owned(), path.clone())].into());
            warnings.extend(jobs.into_iter().map(|job| {
                format!("job {job} follows the table, and gets no retractions for the removed rows")
            }));
        }
        let Some(refreshed) = &removal.view else { return warnings };
        for (view, _) in catalog.materialized_views() {
            if Lineage::of(catalog, &view.name).names().any(|name| name == refreshed) {
                warnings.extend(self.warnings_about_followers(view));
            }
        }
        warnings
    }

    /// Returns a warning for each job that follows the files of a view which is about to get others.
    pub(super) fn warnings_about_followers(&self, view: &TableDefinition) -> Vec<String> {
        let warning = |job| {
            format!(
                "job {job} follows the former rows of materialized view '{}', and gets no further \
                 changes; start it again from the beginning",
                view.name
            )
        };
        self.running_followers(&view.options).into_iter().map(warning).collect()
    }

    /// Returns the running jobs, other than those of views, that follow the files of a table.
    pub(in crate::script) fn running_followers(
        &self,
        table: &BTreeMap<String, String>,
    ) -> Vec<String> {
        let mut running = self.jobs.unfinished().0;
        running.retain(|job| {
            !self.views.has_job(&job.script)
                && job.graph().is_some_and(|graph| follows(&graph, table))
        });
        running.iter().map(|job| job.id.as_str().to_owned()).collect()
    }

    /// Returns whether a view cannot follow what a step has done to its table.
    async fn is_cut_off(&self, follower: &Follower, catalog: &Catalog) -> Result<bool> {
        let Follower { url, table, last_removal, .. } = follower;
        let Some(before) = last_removal else {
            let timeline = self.runner.timeline().if_open();
            // Its next build may have replaced it already.
            return Ok(timeline.is_some_and(|it| it.why_broken(url).is_some() || !it.is_view(url)));
        };
        let Some(table) = catalog.exact_table(table) else { return Ok(false) };
        Ok(History::read(&table.options, &self.node.connectors).await?.last_removal != *before)
    }

    /// Returns a warning for each view that needs a rebuild after a step, and cannot have one.
    pub(in crate::script) async fn after_removal(&self, removal: Removal) -> Result<Vec<String>> {
        // Each relation that has lost rows, and the follower that this affects unless it affects all.
        let mut changed = Vec::from_iter(removal.view.map(|view| (view, None)));
        let mut warnings = removal.warnings;
        if changed.is_empty() && removal.followers.is_empty() {
            return Ok(warnings);
        }
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        for follower in removal.followers {
            if self.is_cut_off(&follower, catalog).await? {
                changed.push((follower.table, Some(follower.view)));
            }
        }
        let mut views: Vec<_> =
            catalog.materialized_views().filter(|(it, _)| !it.is_sink()).collect();
        while let Some((input, only)) = changed.pop() {
            let followers = views.extract_if(.., |(view, record)| {
                record.followed.contains(&input) && only.as_ref().is_none_or(|it| *it == view.name)
            });
            let followers: Vec<_> = followers.collect();
            for (view, record) in followers {
                let lost = self.lost_history(view, &record, catalog).await;
                match lost.unwrap_or_else(|error| Some(error.to_string())) {
                    None => changed.push((view.name.clone(), None)),
                    Some(lost) => warnings.push(format!(
                        "materialized view '{}' is now stale: {}",
                        view.name,
                        not_rebuilt(
                            &view.name,
                            &format!("rows were removed from '{input}'"),
                            &lost
                        )
                    )),
                }
            }
        }
        Ok(warnings)
    }
}

/// Returns whether a job follows the files of a table.
fn follows(graph: &JobGraph, table: &BTreeMap<String, String>) -> bool {
    graph.stages.iter().filter_map(|stage| stage.source.as_ref()).any(|source| {
        source.options.contains_key(MONITOR_INTERVAL)
            && overlap(&source.options, table)
            && !ManagedScan::follows_timeline(&source.options)
    })
}

/// Explains why a view is not rebuilt although there is a `cause` for it.
pub(super) fn not_rebuilt(view: &str, cause: &str, lost: &str) -> String {
    format!("{cause}, but {lost}; {}", advice(view))
}

/// Says how to rebuild a view although that loses rows.
pub(super) fn advice(view: &str) -> String {
    format!("it keeps its rows until REFRESH MATERIALIZED VIEW {view} FORCE accepts that loss")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origins(offsets: &[(&str, u64)]) -> Origins {
        let splits = offsets.iter().map(|(split, offset)| ((*split).to_owned(), *offset));
        Origins([("t".to_owned(), splits.collect())].into())
    }

    #[test]
    fn only_a_later_start_or_a_missing_split_loses_rows() {
        let recorded = origins(&[("a-0", 5), ("b-0", 0)]);
        assert_eq!(recorded.missed_by(&origins(&[("a-0", 5), ("a-1", 0), ("b-0", 0)])), None);
        for (later, part) in [
            (origins(&[("a-0", 6), ("b-0", 0)]), "from offset 6 of a-0 instead of 5"),
            (origins(&[("a-0", 5), ("a-1", 2), ("b-0", 0)]), "from offset 2 of a-1 instead of 0"),
            (origins(&[("a-0", 5)]), "b-0 has been removed"),
        ] {
            let missed = recorded.missed_by(&later).unwrap();
            assert!(missed.contains(part), "{missed}");
        }
    }

    #[test]
    fn origins_that_cannot_be_read_count_as_the_beginning() {
        let (mut request, recorded) = (ExecuteRequest::default(), origins(&[("t", 7)]));
        assert_eq!(Origins::of(&request), Origins::default());
        recorded.record_in(&mut request);
        assert_eq!(Origins::of(&request), recorded);
        for (version, expected) in [(1, recorded), (2, Origins::default())] {
            let stored = format!(r#"{{"version":{version},"offsets":{{"t":{{"t":7}}}}}}"#);
            request.variables.insert(VARIABLE.to_owned(), stored);
            assert_eq!(Origins::of(&request), expected);
        }
    }
}
