//! Chooses the timestamp at which a step reads its tables and views, and gives their rows to its scans.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::{DataType, FieldRef};
use futures::FutureExt as _;
use rainstorm_builtin::http::LogEnds;
use rainstorm_catalog::{Catalog, GenerationId, TableDefinition};
use rainstorm_core::connector::timeline::{DIRECTORY, ManagedScan, Reads, is_managed_directory};
use rainstorm_core::connector::{ConnectorContext, view_errors};
use rainstorm_core::graph::{BatchQuery, SinkTarget, SourceSpec};
use rainstorm_core::time::{ClockRef, Instant};
use rainstorm_core::{Error, Result};
use rainstorm_filesystem::MONITOR_INTERVAL;
use rainstorm_planner::settings::ReadSettings;
use rainstorm_planner::steps::JobPlan;
use rainstorm_planner::users::Role;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_relation::{Snapshot, StatementRows};
use rainstorm_runtime::batch_query::{map_tables, tables_of, with_small_sides_held};
use rainstorm_timeline::{Behind, Definition, Opener, Timeline, check_past_columns, stored_bytes};

use super::ScriptRun;
use super::pipelines::Pipelines;
use crate::direct::{IndexedRows, in_one_partition_if_small};
use crate::events::{Events, Stop, send, with_state};
use crate::planning::{Planned, ScriptPlanner};
use crate::quoting::Quoting;
use crate::script::views::hand_over;
use crate::session::floors::Floor;
use crate::sql_state::LOCK_NOT_AVAILABLE;
use crate::table_paths;

/// How often a statement looks whether a view that is being rebuilt has its new rows.
const REBUILD_INTERVAL: Duration = Duration::from_millis(20);
const READS_NEWEST: &str =
    "the statement reads the newest rows, which may disagree with other tables and views";

/// A session as it reads.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    pub(crate) floor: Floor,
    pub(crate) settings: ReadSettings,
    /// Applies to the errors of sources, which may be about any of their tables.
    pub(crate) quoting: Quoting,
}

/// Returns whether each value of a column is either the same in the planned type, or an error.
fn can_be_read_as(present: &DataType, planned: &DataType) -> bool {
    let places = |data_type: &DataType| match data_type {
        DataType::Decimal128(_, scale) => Some(*scale),
        other => other.is_integer().then_some(0),
    };
    present == planned || places(planned).is_some_and(|own| places(present) == Some(own))
}

impl Reader {
    pub(super) fn quoting_for(planned: &Planned) -> Quoting {
        Quoting::allowed_if(planned.user.as_ref().is_none_or(|user| user.role != Role::None))
    }
}

/// The relations of a statement at one timestamp.
#[derive(Debug, Default)]
pub(crate) struct Read {
    /// By the URLs with which the statement was planned.
    pub(crate) snapshots: BTreeMap<String, Snapshot>,
    /// Set if they have no timestamp in common, or a table of a source is not current.
    pub(crate) warning: Option<String>,
    /// Whether they have none in common.
    pub(crate) is_behind: bool,
}

/// The tables and views of one leader, as its statements read them.
pub(crate) struct Relations {
    pub(super) clock: ClockRef,
    pub(super) timeline: Arc<Opener>,
    pub(super) planner: Arc<ScriptPlanner>,
    pub(super) pipelines: Arc<Pipelines>,
}

impl Relations {
    pub(crate) fn new(pipelines: &Arc<Pipelines>) -> Self {
        Self {
            clock: Arc::clone(&pipelines.node.clock),
            timeline: Arc::clone(pipelines.runner.timeline()),
            planner: Arc::clone(&pipelines.planner),
            pipelines: Arc::clone(pipelines),
        }
    }

    /// Reads relations at one timestamp. With `in_files`, their files have all the rows.
    pub(crate) async fn read(
        &self,
        timeline: &Arc<Timeline>,
        relations: &[Arc<Definition>],
        reader: &Reader,
        in_files: bool,
    ) -> Result<Read, Stop> {
        let (settings, clock) = (reader.settings, &self.clock);
        let mut floor = reader.floor.get().max(timeline.opened()).max(settings.min_timestamp);
        if settings.is_strict {
            floor = floor.max(timeline.confirmed_now().await?);
        }
        let (deadline, mut served) = (clock.instant() + settings.timeout, relations.to_vec());
        let may_be_replaced = relations.iter().any(|relation| is_replaceable(relation.url()));
        let mut faults = Vec::new();
        let mut moment = loop {
            if may_be_replaced {
                (served, faults) =
                    Box::pin(self.served_now(timeline, &served, reader.quoting)).await?;
            }
            let moving = self.await_moves(timeline, &served, deadline).await?;
            let timeout = deadline.since(clock.instant());
            let moment = if in_files {
                timeline.read_files(&served, floor, timeout).boxed().await
            } else {
                timeline.read(&served, floor, timeout).await
            };
            if !may_be_replaced {
                break moment?;
            }
            // A build leaves the timeline as soon as it is replaced, perhaps before it was read.
            let catalog = &self.planner.catalog.snapshot().await?.catalog;
            if served.iter().any(|it| {
                as_served(it, catalog, timeline)
                    .is_some_and(|now| now.managed().is_some_and(|now| now.url() != it.url()))
            }) {
                continue;
            }
            let mut moment = moment?;
            moment.behind.extend(moving);
            let is_stuck = |view: &Arc<Definition>| {
                moment.behind.iter().any(|behind| behind.url == view.url())
                    && self.pipelines.is_out_of_service(&view.name, catalog, floor)
            };
            if moment.behind.is_empty()
                || clock.instant() >= deadline
                || served.iter().any(is_stuck)
            {
                break moment;
            }
            clock.sleep(REBUILD_INTERVAL).await;
        };
        let warning = disagreement(&served, &moment.behind, settings.timeout);
        let fault = faults.into_iter().next();
        // A table that has stopped is the cause for which others are behind.
        let warning = warning.map(|warning| fault.clone().unwrap_or(warning));
        if let Some(warning) = warning.as_ref().filter(|_| settings.fails_if_behind) {
            return Err(view_behind(warning));
        }
        reader.floor.raise(moment.floor);
        let snapshots = relations.iter().zip(&served).filter_map(|(planned, served)| {
            let snapshot = moment.snapshots.get_mut(served.url())?.clone();
            Some((planned.url().to_owned(), snapshot))
        });
        let is_behind = warning.is_some();
        let warning = warning.map(|warning| format!("{warning}; {READS_NEWEST}")).or(fault);
        Ok(Read { snapshots: snapshots.collect(), warning, is_behind })
    }

    /// Returns the relations that are served in the place of these, and the warnings about the tables of
    /// sources among them.
    pub(super) async fn served_now(
        &self,
        timeline: &Timeline,
        relations: &[Arc<Definition>],
        quoting: Quoting,
    ) -> Result<(Vec<Arc<Definition>>, Vec<String>)> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let (mut served, mut faults) = (Vec::with_capacity(relations.len()), Vec::new());
        for planned in relations {
            let Some(table) = as_served(planned, catalog, timeline) else {
                served.push(Arc::clone(planned));
                continue;
            };
            hand_over(timeline, table).await?;
            if let Some(fault) = self.pipelines.sources.fault_of(table) {
                let message = format!("table '{}' {}", table.name, fault.shown(quoting));
                if table.generation().is_some_and(|id| id.number == 0) {
                    return Err(Error::Invalid(message));
                }
                faults.push(message);
            }
            let is_moved = table.options.get("path").is_some_and(|path| path != planned.url());
            let now =
                is_moved.then(|| table.managed()).flatten().unwrap_or_else(|| Arc::clone(planned));
            let is_lost = |field: &&FieldRef| {
                let own = now.schema.field_with_name(field.name());
                field.name() != "_row_id"
                    && !own.is_ok_and(|own| can_be_read_as(own.data_type(), field.data_type()))
            };
            if let Some(lost) = planned.schema.fields().iter().filter(|_| is_moved).find(is_lost) {
                let (name, column) = (&table.name, lost.name());
                return Err(Error::Invalid(format!(
                    "column '{column}' of '{name}' has changed since the statement began; run it again"
                )));
            }
            served.push(now);
        }
        Ok((served, faults))
    }

    /// Waits for the views of release 0.2 that are moving to the timeline. Returns those that still are.
    async fn await_moves(
        &self,
        timeline: &Timeline,
        relations: &[Arc<Definition>],
        deadline: Instant,
    ) -> Result<Vec<Behind>> {
        let views = || relations.iter().filter(|relation| relation.url().contains("/view-"));
        while views().next().is_some() {
            let catalog = &self.planner.catalog.snapshot().await?.catalog;
            let moving = views().filter(|view| {
                let path = as_served(view, catalog, timeline).and_then(|it| it.options.get("path"));
                self.pipelines.is_moving(&view.name, catalog, timeline)
                    && path.is_none_or(|it| it == view.url())
            });
            let behind =
                |view: &Arc<Definition>| Behind { url: view.url().to_owned(), is_blocked: false };
            let moving: Vec<_> = moving.map(behind).collect();
            if moving.is_empty() || self.clock.instant() >= deadline {
                return Ok(moving);
            }
            self.clock.sleep(REBUILD_INTERVAL).await;
        }
        Ok(Vec::new())
    }

    /// Writes the recent changes of the relations that these scans read by their paths.
    async fn flush_paths(&self, scans: &[SourceSpec]) -> Result<()> {
        let tables = scans.iter().map(|scan| &scan.options).collect();
        table_paths::flush(&self.timeline, tables).await
    }
}

impl ScriptRun {
    /// Reads the managed relations of some scans, and warns if they may disagree. Returns `None` if
    /// there are none.
    async fn read_scans(
        &self,
        scans: Vec<SourceSpec>,
        in_files: bool,
        events: &Events,
    ) -> Result<Option<(Arc<Timeline>, Read)>, Stop> {
        let (mut relations, mut by_path, mut in_files) = (Vec::new(), Vec::new(), in_files);
        let mut managed = Vec::new();
        for scan in scans {
            match ManagedScan::of(&scan.options)? {
                Some(ManagedScan { reads, .. }) if reads.follows_timeline() => {}
                Some(ManagedScan { relation, reads, .. }) => {
                    in_files |= reads == Reads::Files;
                    relations.push(relation);
                    managed.push(scan);
                }
                None => by_path.push(scan),
            }
        }
        self.scripts.relations.flush_paths(&by_path).await?;
        if relations.is_empty() {
            return Ok(None);
        }
        let timeline = self.scripts.timeline().await?;
        let reader = self.session.reader();
        self.scripts.relations.warn_of_lead(&timeline, reader.settings.as_of, events).await?;
        let (mut read, warnings) = match self.session.transaction() {
            _ if let Some(at) = reader.settings.as_of => {
                let read = self
                    .scripts
                    .relations
                    .read_as_of(&timeline, &relations, reader, at)
                    .boxed()
                    .await?;
                // Any other scan is checked by its source, which knows the columns that it reads.
                for scan in managed.iter().filter(|_| in_files) {
                    let rows = scan.options.get("path").and_then(|url| read.snapshots.get(url));
                    rows.map_or(Ok(()), |rows| check_past_columns(scan, &rows.relation))?;
                }
                (read, Vec::new())
            }
            Some(transaction) => self.read_in(&transaction, &relations, in_files).boxed().await?,
            None => (
                self.scripts.relations.read(&timeline, &relations, &reader, in_files).await?,
                Vec::new(),
            ),
        };
        for warning in warnings.into_iter().chain(read.warning.take()) {
            send(events, Event::Warning(warning)).await?;
        }
        Ok(Some((timeline, read)))
    }

    /// Prepares queries that the leader runs, all at one timestamp. Returns the context of their
    /// sources. `are_shown` says that the client gets their rows.
    pub(super) async fn prepare_queries(
        &self,
        queries: &mut [&mut Arc<BatchQuery>],
        are_shown: bool,
        events: &Events,
    ) -> Result<ConnectorContext, Stop> {
        self.pin_transaction().boxed().await?;
        let scans: Vec<_> = queries.iter().flat_map(|query| tables_of(query)).collect();
        let context = self.context_with_sessions(&scans)?;
        let Some((timeline, read)) = self.read_scans(scans, false, events).await? else {
            for query in queries {
                in_one_partition_if_small(query, |_| None);
            }
            return Ok(context);
        };
        self.prepare_read(queries, are_shown, (&timeline, read), context).await
    }

    /// Like [`prepare_queries`](Self::prepare_queries), for relations that have been read.
    pub(super) async fn prepare_read(
        &self,
        queries: &mut [&mut Arc<BatchQuery>],
        are_shown: bool,
        (timeline, read): (&Arc<Timeline>, Read),
        mut context: ConnectorContext,
    ) -> Result<ConnectorContext, Stop> {
        let reads_files = |scan: SourceSpec| {
            ManagedScan::of(&scan.options).ok().flatten().is_some_and(|it| it.reads == Reads::Files)
        };
        let needs_pins = queries.iter().flat_map(|query| tables_of(query)).any(reads_files);
        for query in queries.iter_mut().filter(|_| needs_pins) {
            **query = pinned_query(query, &read)?;
        }
        let size_of = |scan: &SourceSpec| {
            let rows = read.snapshots.get(scan.options.get("path")?)?;
            (!rows.relation.is_log).then(|| stored_bytes(rows))
        };
        let (mut answered, results) = (IndexedRows::default(), &self.scripts.batch.results);
        for query in queries.iter_mut() {
            answered
                .answer(query, are_shown, timeline, &read.snapshots, &context, results)
                .boxed()
                .await?;
            in_one_partition_if_small(query, |url| Some(read.snapshots.get(url)?.estimated_rows()));
            **query = Arc::new(with_small_sides_held(query, size_of).map_err(Error::of_query)?);
        }
        let (logs, others): (Vec<_>, Vec<_>) =
            read.snapshots.into_iter().partition(|(_, rows)| rows.relation.is_log);
        let ends = LogEnds(logs.into_iter().map(|(url, log)| (url, log.end_row)).collect());
        let rows = others.into_iter().map(|(url, rows)| (url, timeline.row_source(rows)));
        context.storage = context
            .storage
            .with_extension(StatementRows(rows.collect()))
            .with_extension(ends)
            .with_extension(answered);
        Ok(context)
    }

    /// Makes a job read its bounded managed inputs at one timestamp. Returns their snapshots, and what the job
    /// must hold while it follows the files of others.
    pub(super) async fn prepare_job(
        &self,
        plan: &mut JobPlan,
        is_restored: bool,
        events: &Events,
    ) -> Result<(Read, Vec<Arc<()>>), Stop> {
        let graph = &mut plan.graph;
        let sources = graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        let tables =
            |it: &SourceSpec| it.query.as_deref().map_or_else(|| vec![it.clone()], tables_of);
        let mut scans: Vec<_> = sources.flat_map(tables).collect();
        scans.retain(|scan| !ManagedScan::follows_timeline(&scan.options));
        let timeline = self.scripts.runner.timeline();
        let followed = scans.iter().filter(|scan| scan.options.contains_key(MONITOR_INTERVAL));
        let mut tokens: Vec<_> =
            followed.filter_map(directory_of).map(|url| timeline.follow_files(url)).collect();
        if is_restored {
            // Its checkpoint names its files.
            let inputs = scans.iter().filter(|_| plan.bounded).filter_map(directory_of);
            tokens.extend(inputs.map(|url| timeline.lease_all_files(Some(url))));
            self.scripts.relations.flush_paths(&scans).await?;
            return Ok((Read::default(), tokens));
        }
        let Some((_, mut read)) = self.read_scans(scans, true, events).await? else {
            return Ok((Read::default(), tokens));
        };
        for sink in graph.stages.iter().filter_map(|stage| stage.sink.as_ref()) {
            // An overwrite must read exactly the files that it replaces, which it lists itself.
            if let SinkTarget::Connector { options, overwrite: true, .. } = &sink.target {
                read.snapshots.retain(|url, _| options.get("path") != Some(url));
            }
        }
        for source in graph.stages.iter_mut().filter_map(|stage| stage.source.as_mut()) {
            match &source.query {
                Some(query) => source.query = Some(pinned_query(query, &read)?),
                None => pin(source, &read)?,
            }
        }
        Ok((read, tokens))
    }
}

/// Returns whether a directory is that of a view, or of a table of a source.
fn is_replaceable(url: &str) -> bool {
    url.contains("/view-")
        || view_errors::view_url(url).is_some()
        || GenerationId::of_url(url).is_some()
}

/// Returns the present definition of a view or of a table of a source, whose rows may be in another
/// directory by now.
fn as_served<'a>(
    relation: &Definition,
    catalog: &'a Catalog,
    timeline: &Timeline,
) -> Option<&'a Arc<TableDefinition>> {
    let (url, table) = (relation.url(), catalog.exact_table(&relation.name)?);
    let path = table.options.get("path").filter(|_| {
        table.is_materialized_view() || table.errors_of().is_some() || table.generation().is_some()
    })?;
    // The number of a build or a generation ends the name of its directory.
    let object = |url: &str| url.rsplit_once('-').map(|(object, _)| object.to_owned());
    let is_successor = || {
        table.predecessor().is_some_and(|it| it == url)
            || timeline.current(url).is_some_and(|it| it.url() == path)
    };
    (path == url || object(path) == object(url) || is_successor()).then_some(table)
}

/// Returns the error of a statement that must not read a view which is behind.
pub(super) fn view_behind(warning: &str) -> Stop {
    with_state(LOCK_NOT_AVAILABLE, format!("{warning}; 'read.on-timeout' is 'error'"))
}

/// Says which views have not reached the statement's timestamp, if any.
fn disagreement(
    relations: &[Arc<Definition>],
    behind: &[Behind],
    timeout: Duration,
) -> Option<String> {
    let first = behind.iter().find(|view| view.is_blocked).or(behind.first())?;
    let name = &relations.iter().find(|relation| relation.url() == first.url)?.name;
    Some(if first.is_blocked {
        format!(
            "materialized view '{name}' is behind, because it or one of its inputs is not running"
        )
    } else {
        format!("materialized view '{name}' is still behind after {timeout:?}")
    })
}

/// Returns the directory of the managed relation in which a scan's path lies.
fn directory_of(scan: &SourceSpec) -> Option<&str> {
    let path = scan.options.get("path")?;
    let name = path.strip_prefix(DIRECTORY)?.strip_prefix('/')?.split('/').next()?;
    Some(&path[..DIRECTORY.len() + 1 + name.len()]).filter(|url| is_managed_directory(url))
}

/// Makes a scan read the files of its relation's snapshot.
fn pin(scan: &mut SourceSpec, read: &Read) -> Result<()> {
    if let Some(mut mark) = ManagedScan::of(&scan.options)?
        && let Some(snapshot) = read.snapshots.get(mark.relation.url())
    {
        // The source of an `http` table asks the leader for the recent rows.
        let changes = if snapshot.relation.is_log { Vec::new() } else { snapshot.changes.clone() };
        let json = serde_json::to_string(&Snapshot { changes, ..snapshot.clone() });
        mark.files = Some(json.map_err(|error| Error::Internal(error.to_string()))?);
        mark.add_to(&mut scan.options);
    }
    Ok(())
}

fn pinned_query(query: &BatchQuery, read: &Read) -> Result<Arc<BatchQuery>> {
    map_tables(query, |scan| pin(scan, read)).map(Arc::new).map_err(Error::of_query)
}
