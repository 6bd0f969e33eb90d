//! Starts the first build of a draft from what its original has stored.
//!
//! The original keeps running. Its last checkpoint is held, its state files are copied, and the draft's job
//! starts from them as from a savepoint.

use std::sync::Arc;

use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use rainstorm_catalog::{Catalog, Materialization, TableDefinition};
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::graph::{JobGraph, LateAggregate, OperatorSpec, SourceSpec};
use rainstorm_core::semantics::Semantics;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::inheritance::{Inheritance, Predecessor, Seed};
use rainstorm_jobs::{Manifest, PlanChoices, StatePlace, restore};
use rainstorm_planner::infer::{DELTA_JOINS, FILTERS_ABOVE_STATE};
use rainstorm_planner::steps::Step;
use rainstorm_proto::client::{ExecuteRequest, Restore};
use rainstorm_timeline::{Definition, HeldView, Timeline};

use super::builds::Build;
use super::derived_rows::Target;
use super::indirect_origins::has_fewer_scans;
use super::origins::Origins;
use super::stored::StoredBuild;
use super::{dropped, relation_of_newest};
use crate::events::Stop;
use crate::own_thread::on_own_thread;
use crate::planning::Planned;
use crate::script::pipelines::Pipelines;

const MAY_DIFFER: &str = "with KEEP STATE, the change applies only to future rows, so the view may \
    differ from its query; rows that the old WHERE or HAVING left out stay missing";

const STORES_JOINS: &str = "KEEP STATE needs the rows of the view's joins, so the view is first \
    rebuilt from its present query, with joins that store rows";

/// The view that a draft is to replace, at one of its checkpoints.
struct Original {
    table: Arc<TableDefinition>,
    /// The number of its served build.
    build: u64,
    graph: JobGraph,
    origins: Origins,
    checkpoint: Option<Manifest>,
    held: Option<HeldView>,
    /// The time up to which the checkpoint has read its input.
    read_until_ms: TimestampMs,
}

/// The definitions with which a draft is planned, and the view whose state it may take over.
#[derive(Clone, Copy)]
pub(super) struct Basis<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) original: Option<&'a Arc<TableDefinition>>,
}

impl<'a> Basis<'a> {
    /// Returns the basis of a draft that names its original.
    pub(super) fn of(catalog: &'a Catalog, draft: &TableDefinition) -> Result<Self> {
        let gone =
            || Error::Invalid("the view has been dropped or replaced in the meantime".to_owned());
        Ok(Self { catalog, original: Some(catalog.original_of(draft).ok_or_else(gone)?) })
    }
}

/// How a draft starts.
pub(super) struct Start {
    /// The tables that it reads from the beginning, or `None` if it takes over nothing.
    pub(super) unread: Option<Vec<String>>,
    /// What is kept and what is read again.
    pub(super) lines: Vec<String>,
    /// Why it cannot start, if it cannot.
    pub(super) refusal: Option<String>,
    pub(super) warning: Option<String>,
    /// Its aggregates that lack earlier rows, and the time since which each column covers all rows.
    pub(super) late: (Vec<LateAggregate>, Vec<Option<TimestampMs>>),
    /// Why its original must be rebuilt without delta joins first, if it must. It cannot be submitted then.
    pub(super) needs_stored_joins: Option<&'static str>,
    relation: Arc<Definition>,
    definitions: Catalog,
    request: ExecuteRequest,
    seed: Option<Seed>,
    /// Keeps the changes that the draft has yet to read.
    held: Option<HeldView>,
}

/// One plan of a draft, compared with its original.
struct Candidate {
    lines: Vec<String>,
    may_differ_from_query: bool,
    late: (Vec<LateAggregate>, Vec<Option<TimestampMs>>),
    seed: Option<Seed>,
    /// The original's tables that are read again, each with the clause that causes it.
    repeated: Vec<(String, String)>,
    /// The tables that the original does not read.
    added: Vec<String>,
    has_fewer_scans: bool,
}

impl Candidate {
    /// Says how the draft may differ from its query.
    fn warning(&self, draft: &TableDefinition) -> Option<String> {
        let mut draft = draft.clone();
        draft.set_late_aggregates(&self.late.0, &self.late.1);
        let late = draft.columns.iter().filter_map(|column| {
            Some(format!("column '{}' only {}", column.name, draft.coverage_of(&column.name)?))
        });
        let parts: Vec<_> =
            late.chain(self.may_differ_from_query.then(|| MAY_DIFFER.to_owned())).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

impl Pipelines {
    /// Decides what a draft takes over from its original.
    pub(super) async fn start_of(
        self: &Arc<Self>,
        timeline: &Arc<Timeline>,
        draft: &TableDefinition,
        Basis { catalog, original }: Basis<'_>,
        keeps_state: bool,
    ) -> Result<Start, Stop> {
        let shared = &self.planner.catalog.snapshot().await?.catalog;
        let record = draft.materialization().ok_or_else(|| dropped(&draft.name))?;
        let relation = relation_of_newest(draft, &record).ok_or_else(|| dropped(&draft.name))?;
        let build = Build::new(&record.build_name(record.build));
        let stored = StoredBuild { pipelines: self, build: &build, timeline };
        let (definitions, mut request) = stored.new_job(draft, &record, catalog).await?;
        let Some(original) = original else {
            let origins = Box::pin(self.origins(draft, &record, catalog)).await;
            origins.unwrap_or_default().record_in(&mut request);
            return Ok(Start::without_state(relation, definitions, request));
        };
        let mut original = Box::pin(self.original(timeline, original)).await?;
        let job = (&definitions, &request);
        let mut best =
            Box::pin(self.best_candidate(timeline, &original, job, Some(&build.name), keeps_state))
                .await?;
        let mut needs_stored_joins = None;
        if keeps_state
            && !best.repeated.is_empty()
            && Box::pin(self.assume_stored_joins(&mut original, shared, timeline)).await?
        {
            best = Box::pin(self.best_candidate(timeline, &original, job, None, true)).await?;
            needs_stored_joins = Some(STORES_JOINS);
        }
        let refusal = if let Some((table, cause)) = best.repeated.first().filter(|_| keeps_state) {
            Some(format!(
                "KEEP STATE is not possible, because {cause}, so table '{table}' must be read again; it \
                 allows only changes to the filters, expressions and aggregates of append-only input"
            ))
        } else if let Some(table) = best.added.first().filter(|_| keeps_state) {
            Some(format!(
                "KEEP STATE is not possible, because the view has not read table '{table}'"
            ))
        } else {
            let origins =
                Box::pin(self.origins_of_draft((draft, &record), catalog, &original, &best)).await;
            origins.map(|origins| origins.record_in(&mut request)).err()
        };
        let unread = best.repeated.iter().map(|(table, _)| table).chain(&best.added).cloned();
        let held = original.held.filter(|_| best.seed.is_some());
        let warning = best.warning(draft).filter(|_| refusal.is_none());
        Ok(Start {
            unread: Some(unread.collect()),
            lines: best.lines,
            warning,
            late: best.late,
            needs_stored_joins: needs_stored_joins.filter(|_| refusal.is_none()),
            refusal,
            relation,
            definitions,
            request,
            seed: best.seed,
            held,
        })
    }

    /// Plans a draft so that it reads the fewest tables again. It gets a seed if its job has a name.
    async fn best_candidate(
        &self,
        timeline: &Timeline,
        original: &Original,
        (definitions, request): (&Catalog, &ExecuteRequest),
        job: Option<&str>,
        keeps_state: bool,
    ) -> Result<Candidate, Stop> {
        let mut best: Option<Candidate> = None;
        for choices in choices_for(original, keeps_state) {
            let planned =
                Box::pin(self.planner.plan_with(definitions, request, Some(&choices))).await;
            let next = match (planned, &best) {
                (Err(_), Some(_)) => continue,
                (planned, _) => candidate(timeline, original, planned?, (job, keeps_state))?,
            };
            if best.as_ref().is_none_or(|best| next.repeated.len() < best.repeated.len()) {
                best = Some(next);
            }
            if best.as_ref().is_some_and(|best| best.repeated.is_empty()) {
                break;
            }
        }
        Ok(best.ok_or_else(|| Error::Internal("a draft has no plan".to_owned()))?)
    }

    /// Gives a running original with delta joins the graph that it would have without them. Returns whether
    /// it is such a view.
    async fn assume_stored_joins(
        self: &Arc<Self>,
        original: &mut Original,
        catalog: &Catalog,
        timeline: &Arc<Timeline>,
    ) -> Result<bool, Stop> {
        let record = original.table.materialization().filter(|record| !record.is_suspended);
        let checkpoint =
            original.checkpoint.as_mut().filter(|_| !original.graph.delta_joins().is_empty());
        let Some((record, checkpoint)) = record.zip(checkpoint) else { return Ok(false) };
        checkpoint.choices.remove(DELTA_JOINS[0]);
        let build = Build::new(&record.build_name(original.build));
        let stored = StoredBuild { pipelines: self, build: &build, timeline };
        let (definitions, request) = stored.new_job(&original.table, &record, catalog).await?;
        let planned = self.planner.plan_with(&definitions, &request, Some(&checkpoint.choices));
        original.graph = job_in(Box::pin(planned).await?)?.0;
        Ok(true)
    }

    async fn original(
        &self,
        timeline: &Arc<Timeline>,
        table: &Arc<TableDefinition>,
    ) -> Result<Original, Stop> {
        let record = table.materialization().ok_or_else(|| dropped(&table.name))?;
        let relation = table.managed().filter(|relation| timeline.is_view(relation.url()));
        let Some((build, relation)) = record.served.zip(relation) else {
            let message = format!(
                "materialized view '{}' is not running on the timeline yet; try again",
                table.name
            );
            return Err(Error::Invalid(message).into());
        };
        super::hand_over(timeline, table).await?;
        let (name, records) = (record.build_name(build), self.node.job_records());
        // The state of a broken view comes from other columns than its inputs have now.
        let is_broken =
            self.planner.catalog.snapshot().await?.catalog.why_broken(&record).is_some();
        let held = timeline.hold_view(&relation).await?.filter(|_| !is_broken);
        let mut checkpoint =
            held.as_ref().map(|it| Manifest::from_json(&it.checkpoint.manifest)).transpose()?;
        let request =
            records.read(&name).await?.submission.ok_or_else(|| dropped(&table.name))?.request;
        let graph = if let Some(running) = self.views.build(&name).and_then(|it| it.job()?.graph())
        {
            JobGraph::clone(&running)
        } else {
            let stored = records.latest_manifests(&name, &self.node.writer).await?.pop();
            let restore = stored.as_ref().map(|_| Restore { epoch: 0 });
            let resumed = ExecuteRequest { restore, from: String::new(), ..request.clone() };
            let graph = job_in(Box::pin(self.planner.plan(&resumed, Some(&name))).await?)?.0;
            // Without the outline, the ids of the checkpoint are not known.
            let outlined = checkpoint.as_ref().filter(|it| it.query.is_some()).cloned().or(stored);
            checkpoint.take_if(|_| outlined.is_none());
            outlined.map_or_else(
                || graph.clone(),
                |manifest| restore::with_stored_ids(&graph, &manifest),
            )
        };
        let at = held.as_ref().map_or_default(|held| held.checkpoint.at);
        let mut sources = graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        let is_idle = sources.all(|source| ManagedScan::follows_timeline(&source.options))
            && !timeline.has_changed(relation.url(), at);
        Ok(Original {
            read_until_ms: if is_idle { self.node.clock.now_ms() } else { at.ms() },
            table: Arc::clone(table),
            build,
            graph,
            origins: Origins::of(&request),
            checkpoint,
            held,
        })
    }

    /// Returns the origins of a draft, or else why it would lose rows of its original.
    async fn origins_of_draft(
        &self,
        (draft, record): (&TableDefinition, &Materialization),
        catalog: &Catalog,
        original: &Original,
        candidate: &Candidate,
    ) -> Result<Origins, String> {
        const NEW_VIEW: &str = "a new view starts with the rows that remain";
        let unknown = |error| format!("cannot tell whether its inputs have their history: {error}");
        let mut later = match self.origins(draft, record, catalog).await {
            Err(_) if candidate.repeated.is_empty() => Origins::default(),
            later => later.map_err(unknown)?,
        };
        let added = later.retain(|table| !candidate.added.iter().any(|added| added == table));
        let cause = |table: &str| {
            candidate.repeated.iter().find(|it| it.0 == table).map(|it| it.1.as_str())
        };
        let former_name = |table: &str| original.table.input_name_in(original.build, table);
        let inherited =
            original.origins.inherited_by(later, |table| cause(table).is_some(), former_name);
        let mut origins = inherited.map_err(|(table, lost)| {
            format!(
                "{}, so it must be computed again, but {lost}; KEEP STATE applies a changed filter or \
                 expression or a new aggregate to future rows only, and {NEW_VIEW}",
                cause(&table).unwrap_or_default()
            )
        })?;
        origins.extend(added);
        if !candidate.added.is_empty() {
            let lost = self.lost_through_other_views(
                (draft, &origins),
                catalog,
                &original.table,
                candidate.has_fewer_scans,
            );
            if let Some(lost) = Box::pin(lost).await.map_err(unknown)? {
                return Err(format!("{lost}; {NEW_VIEW}"));
            }
        }
        Ok(origins)
    }
}

impl Start {
    fn without_state(
        relation: Arc<Definition>,
        definitions: Catalog,
        request: ExecuteRequest,
    ) -> Self {
        Self {
            unread: None,
            lines: Vec::new(),
            refusal: None,
            warning: None,
            late: Default::default(),
            needs_stored_joins: None,
            relation,
            definitions,
            request,
            seed: None,
            held: None,
        }
    }

    /// Writes the seed and submits the job. Returns `false`, and submits nothing, if the original has
    /// deleted a state file of the held checkpoint meanwhile.
    pub(super) async fn submit(
        &mut self,
        stored: StoredBuild<'_>,
        timeline: &Arc<Timeline>,
    ) -> Result<bool> {
        let mut request = self.request.clone();
        if let Some((Seed { mut manifest, derived }, held)) =
            self.seed.take().zip(self.held.as_ref())
        {
            let (files, directory) =
                (&stored.pipelines.node.files, seed_directory(&stored.build.name));
            for (number, place) in manifest.state.iter_mut().enumerate() {
                let StatePlace::File { path, .. } = place else { continue };
                let copy = directory.clone().join(format!("{number}.state"));
                match files.copy(&Path::from(path.as_str()), &copy).await {
                    Err(object_store::Error::NotFound { .. }) => return Ok(false),
                    copied => {
                        copied
                            .map_err(|error| Error::storage("copy the state of a view", error))?;
                    }
                }
                *path = copy.to_string();
            }
            for rows in derived {
                let (pipelines, timeline) = (Arc::clone(stored.pipelines), Arc::clone(timeline));
                let prefix = directory.clone().join(format!("derived-{}", manifest.state.len()));
                let target =
                    Target { pipelines, timeline, relation: Arc::clone(&self.relation), prefix };
                manifest.state.extend(on_own_thread(target.write(rows, held.rows.clone())).await?);
            }
            let path = directory.join("manifest.json");
            let json = serde_json::to_vec(&manifest)
                .map_err(|error| Error::Internal(error.to_string()))?;
            files
                .put(&path, json.into())
                .await
                .map_err(|it| Error::storage("write the state of a view", it))?;
            request.from = path.to_string();
        }
        stored.store(&self.definitions, request).await.map(|()| true)
    }
}

/// Returns the directory of a build's seed, which is needed until its first checkpoint.
pub(super) fn seed_directory(build: &str) -> Path {
    Path::from_iter(["jobs", build, "seed"])
}

/// Returns the choices with which a draft is planned: those of its original, and then the same with
/// filters at other places.
fn choices_for(original: &Original, keeps_state: bool) -> Vec<PlanChoices> {
    let checkpoint = original.checkpoint.as_ref();
    let mut own = checkpoint.map_or_default(|manifest| manifest.choices.clone());
    let mut operators = original.graph.stages.iter().flat_map(|stage| &stage.chain);
    if !operators.any(|node| matches!(node.spec, OperatorSpec::ChangelogJoin(_))) {
        // There is no state of a join to inherit.
        let [subject, value] = DELTA_JOINS.map(str::to_owned);
        own.insert(subject, value);
    }
    let [subject, values @ ..] = FILTERS_ABOVE_STATE;
    if keeps_state && checkpoint.is_some() {
        // Below its aggregation, a HAVING condition would not apply to the stored groups.
        own.entry(subject.to_owned()).or_insert_with(|| values[0].to_owned());
    }
    let other = |value: Option<&str>| {
        let mut choices = own.clone();
        choices.remove(subject);
        choices.extend(value.map(|value| (subject.to_owned(), value.to_owned())));
        Some(choices).filter(|choices| *choices != own && checkpoint.is_some())
    };
    let others = [None].into_iter().chain(values.map(Some)).filter_map(other);
    [own.clone()].into_iter().chain(others).collect()
}

fn job_in(planned: Planned) -> Result<(JobGraph, Semantics)> {
    let job = planned
        .steps
        .into_iter()
        .find_map(|step| if let Step::Job(job) = step { Some(job.graph) } else { None });
    job.zip(planned.semantics.first().copied())
        .ok_or_else(|| Error::Internal("a view has no job".to_owned()))
}

fn candidate(
    timeline: &Timeline,
    original: &Original,
    planned: Planned,
    (job, keeps_state): (Option<&str>, bool),
) -> Result<Candidate> {
    let choices = planned.replan_inputs.choices.clone();
    let (mut graph, semantics) = job_in(planned)?;
    if original.graph.settings.key_groups != graph.settings.key_groups {
        let earlier = restore::with_earlier_key_groups(graph.clone());
        graph = if earlier.settings.key_groups == original.graph.settings.key_groups {
            earlier
        } else {
            graph
        };
    }
    let former_name = |table: &str| original.table.input_name_in(original.build, table);
    let is_same_table = |old: &SourceSpec, new: &SourceSpec| {
        let current = |source: &SourceSpec| {
            let relation = ManagedScan::ticked_relation(&source.options)?;
            Some(timeline.current(relation.url()).unwrap_or(relation).url().to_owned())
        };
        match (current(old), current(new)) {
            (Some(old), Some(new)) => old == new,
            _ => {
                old.connector == new.connector
                    && [new.table.clone(), former_name(&new.table)].contains(&old.table)
            }
        }
    };
    let predecessor = Predecessor {
        graph: &original.graph,
        checkpoint: original.checkpoint.as_ref(),
        errors: original.held.as_ref().map_or_default(|held| held.errors),
        is_same_table: &is_same_table,
    };
    let inheritance = Inheritance::new(predecessor, &graph, keeps_state)?;
    let (repeated, added): (Vec<_>, Vec<_>) =
        inheritance.new_sources().partition(|(it, _)| inheritance.was_read(it));
    let mut seed = job.map(|job| inheritance.seed(job)).transpose()?.flatten();
    if let Some(Seed { manifest, .. }) = &mut seed {
        (manifest.semantics, manifest.choices) = (semantics, choices);
    }
    Ok(Candidate {
        lines: inheritance.describe(),
        late: inheritance.late_aggregates(original.table.late_aggregates(), original.read_until_ms),
        may_differ_from_query: inheritance.may_differ_from_query()?,
        seed,
        repeated: repeated
            .into_iter()
            .map(|(it, cause)| (it.table.clone(), cause.to_owned()))
            .collect(),
        added: added.into_iter().map(|(it, _)| it.table.clone()).collect(),
        has_fewer_scans: has_fewer_scans(&graph, &original.graph, former_name),
    })
}
