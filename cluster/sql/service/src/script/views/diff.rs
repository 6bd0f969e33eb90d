//! SHOW DIFF: the rows that differ between a view and its draft, for the same input.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::datatypes::{Schema, SchemaRef};
use futures::TryStreamExt as _;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::connector::{self, SplitState};
use rainstorm_core::{Error, Result};
use rainstorm_jobs::{Manifest, OperatorKey};
use rainstorm_relation::{Snapshot, net_of_replacement};
use rainstorm_timeline::Timeline;

use super::builds::Build;
use super::dropped;
use crate::events::{Events, Stop, show};
use crate::own_thread::on_own_thread;
use crate::script::ScriptRun;
use crate::script::pipelines::Pipelines;
use crate::subscription::net::NetChanges;

/// The pause before the positions of two views are compared again.
const PAUSE: Duration = Duration::from_millis(15);

/// How far a view has read each split of its external tables, by table and split.
type Positions = BTreeMap<String, BTreeMap<String, String>>;

impl ScriptRun {
    /// Sends the changes that lead from the first view to the second, with the columns of `schema`.
    pub(in crate::script) async fn diff(
        &self,
        views: &[Arc<TableDefinition>; 2],
        schema: SchemaRef,
        events: &Events,
    ) -> Result<(), Stop> {
        let rows = Box::pin(self.rows_for_same_input(views)).await?;
        let (context, key) = (self.scripts.node.connectors.clone(), views[1].primary_key.clone());
        let shown = Arc::clone(&schema);
        let compare = async move {
            let columns = Arc::new(Schema::new(schema.fields()[1..].to_vec()));
            let key =
                key.iter().map(|name| columns.index_of(name).ok()).collect::<Option<Vec<_>>>();
            let changes = net_of_replacement(Vec::new(), rows, &columns, &context).into_stream();
            let changes = NetChanges::collect(changes, &columns, &key.unwrap_or_default()).await?;
            let mut batches = Vec::new();
            for chunk in changes.chunks(TARGET_BATCH_ROWS) {
                let (kinds, rows) = chunk?;
                let kinds: ArrayRef =
                    Arc::new(StringViewArray::from_iter_values(kinds.iter().map(|it| it.symbol())));
                let rows =
                    RecordBatch::try_new(Arc::clone(&schema), [&[kinds], rows.columns()].concat());
                batches.push(rows.map_err(|error| Error::compute("compare two views", error))?);
            }
            Ok(batches)
        };
        show(events, shown, on_own_thread(compare).await?).await
    }

    /// Reads two views at one timestamp, and at equal positions in the external tables that both read.
    async fn rows_for_same_input(
        &self,
        views: &[Arc<TableDefinition>; 2],
    ) -> Result<[Snapshot; 2], Stop> {
        let (scripts, mut reader) = (&self.scripts, self.session.reader());
        let (timeline, clock) = (scripts.timeline().await?, &scripts.node.clock);
        let relations = views.iter().map(|view| view.managed().ok_or_else(|| dropped(&view.name)));
        let relations = relations.collect::<Result<Vec<_>>>()?;
        let deadline = clock.instant() + reader.settings.timeout;
        reader.settings.fails_if_behind = false;
        loop {
            let mut read = scripts.relations.read(&timeline, &relations, &reader, false).await?;
            if let Some(warning) = read.warning {
                let cause = warning.split(';').next().unwrap_or_default();
                return Err(Error::Invalid(format!(
                    "cannot compare the views at one timestamp: {cause}"
                ))
                .into());
            }
            let mut rows = |index: usize| {
                read.snapshots
                    .remove(relations[index].url())
                    .ok_or_else(|| dropped(&views[index].name))
            };
            let rows = [rows(0)?, rows(1)?];
            let [old, new] = [0, 1].map(|index| {
                scripts.pipelines.positions_of(&timeline, &views[index], &rows[index])
            });
            let differing = match (old?, new?) {
                (Some(old), Some(new)) => {
                    match old
                        .into_iter()
                        .find(|(table, own)| new.get(table).is_some_and(|it| it != own))
                    {
                        Some((table, _)) => table,
                        None => return Ok(rows),
                    }
                }
                _ => String::new(),
            };
            if clock.instant() >= deadline {
                return Err(Error::Invalid(format!(
                    "the two views have not been at the same position in table '{differing}' within {:?}; \
                     try again, or let both read a view of that table",
                    reader.settings.timeout
                ))
                .into());
            }
            // Sources that have caught up are at the same position if their barriers come at once.
            let builds = views
                .iter()
                .filter_map(|view| scripts.pipelines.views.served(&view.materialization()?));
            builds.filter_map(|build| Build::job(&build)).for_each(|job| job.request_checkpoint());
            clock.sleep(PAUSE).await;
        }
    }
}

impl Pipelines {
    /// Returns the positions at which a view has these rows, or `None` if it has moved on.
    fn positions_of(
        &self,
        timeline: &Timeline,
        view: &TableDefinition,
        rows: &Snapshot,
    ) -> Result<Option<Positions>> {
        let (url, mut positions) = (rows.relation.url(), Positions::new());
        let record = view.materialization().ok_or_else(|| dropped(&view.name))?;
        let Some(graph) = self.views.served(&record).and_then(|build| build.job()?.graph()) else {
            return Err(Error::Invalid(format!(
                "cannot compare the views: '{}' is not running",
                view.name
            )));
        };
        let sources = graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        let sources = sources
            .filter(|it| it.query.is_none() && ManagedScan::ticked_relation(&it.options).is_none());
        let sources: Vec<_> = sources.collect();
        let checkpoint = timeline.checkpoint(url).filter(|_| !sources.is_empty());
        let Some(checkpoint) = checkpoint else { return Ok(Some(positions)) };
        if timeline.latest(url)?.changed != rows.changed {
            return Ok(None);
        }
        let manifest = Manifest::from_json(&checkpoint.manifest)?;
        for spec in sources {
            let log = connector::source(spec, &self.node.connectors)?.enumerator();
            let position = |SplitState { split, finished, .. }: &SplitState| {
                let offset = log.as_ref().and_then(|log| log.next_offset(split));
                let position =
                    offset.map_or_else(|| split.position.clone(), |offset| offset.to_string());
                (split.id.clone(), if *finished { String::new() } else { position })
            };
            let splits =
                manifest.sources.get(&OperatorKey(spec.id)).into_iter().flat_map(|it| &it.splits);
            let is_current = |name: &&String| view.input_name_in(record.build, name) == spec.table;
            let table = record.inputs().iter().find(is_current).unwrap_or(&spec.table);
            positions.entry(table.clone()).or_default().extend(splits.map(position));
        }
        Ok(Some(positions))
    }
}
