//! The estimates of `EXPLAIN CREATE MATERIALIZED VIEW`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::delta_join::DeltaJoin;
use rainstorm_core::graph::{JobGraph, SourceSpec};
use rainstorm_core::{OperatorId, Result};
use rainstorm_relation::Snapshot;
use rainstorm_runtime::estimate::{Estimate, Sample, estimate};
use rainstorm_runtime::operator::costs_of_a_change;
use rainstorm_timeline::{Definition, Timeline, Timestamp};

/// What the stored inputs tell about a view.
pub(crate) struct Measured {
    samples: BTreeMap<OperatorId, Sample>,
    /// The shared indexes, by the names of their relations and columns.
    indexes: BTreeMap<String, Index>,
}

struct Index {
    bytes: u64,
    /// Whether its runs are stored already.
    exists: bool,
}

/// Returns the newest rows of a relation, without waiting for any view.
pub(crate) async fn newest(
    timeline: &Arc<Timeline>,
    relation: Arc<Definition>,
) -> Result<Option<Snapshot>> {
    let moment = timeline.read(&[relation], Timestamp::default(), Duration::ZERO).await?;
    Ok(moment.snapshots.into_values().next())
}

/// Returns the newest rows of a source, if it follows a managed relation by ticks.
pub(crate) async fn rows_of_source(
    timeline: &Arc<Timeline>,
    source: &SourceSpec,
) -> Option<Snapshot> {
    newest(timeline, ManagedScan::ticked_relation(&source.options)?).await.ok()?
}

impl Measured {
    /// Samples the inputs of a view. One that cannot be read gets no sample.
    pub(crate) async fn of(
        graph: &JobGraph,
        timeline: &Arc<Timeline>,
        context: &ConnectorContext,
    ) -> Result<Self> {
        let (mut samples, mut indexes) = (BTreeMap::new(), BTreeMap::new());
        for source in graph.stages.iter().filter_map(|stage| stage.source.as_ref()) {
            if let Some(snapshot) = rows_of_source(timeline, source).await
                && let Ok((blocks, rows)) = snapshot.sample(&source.schema, context).await
            {
                samples.insert(source.id, Sample { blocks, rows });
            }
        }
        for (relation, columns) in graph.delta_joins().values().flat_map(DeltaJoin::indexes) {
            if relation.key.starts_with(&columns) {
                continue;
            }
            let names = columns.iter().map(|column| relation.schema.field(*column).name().as_str());
            let name = format!("{} ({})", relation.name, names.collect::<Vec<_>>().join(", "));
            let mut bytes = timeline.index_bytes(&relation, &columns).await?;
            let exists = bytes > 0;
            if !exists && let Some(rows) = newest(timeline, relation).await? {
                let names = read_columns(graph, &rows.relation);
                bytes = timeline.estimated_view_index_bytes(&rows, &columns, &names).await?;
            }
            indexes.insert(name, Index { bytes, exists });
        }
        Ok(Self { samples, indexes })
    }

    /// Runs the operators on the samples, and returns the lines for EXPLAIN.
    pub(crate) fn describe(&self, graph: &JobGraph) -> String {
        let nodes = graph.dataflow();
        let Estimate { rows, states } = estimate(&nodes, &self.samples);
        let mut lines = vec![format!("rows of the result: {}", figure(rows, |it| it.to_string()))];
        let state = |(title, bytes): &(_, _)| format!("state of {title}: {}", figure(*bytes, size));
        lines.extend(states.iter().map(state));
        for (name, Index { bytes, exists }) in &self.indexes {
            let fate = if *exists { "exists" } else { "is built when a change needs it" };
            lines.push(format!("index of {name}: {}, {fate}", size(*bytes)));
        }
        let state: Option<u64> = states.iter().map(|(_, bytes)| *bytes).sum();
        let new = self.indexes.values().filter(|index| !index.exists).map(|index| index.bytes);
        lines.push(format!("all state: {}", figure(state, size)));
        lines.push(format!("all new indexes: {}", size(new.sum())));
        lines.extend(costs_of_a_change(&nodes).iter().map(|cost| format!("one change: {cost}")));
        let sources = graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        let unsampled =
            sources.filter(|it| it.query.is_none() && !self.samples.contains_key(&it.id));
        lines.extend(unsampled.map(|source| format!("not sampled: table '{}'", source.table)));
        lines.join("\n")
    }
}

/// Returns the names of the columns that a view reads of a relation.
fn read_columns(graph: &JobGraph, relation: &Definition) -> BTreeSet<String> {
    let sources = graph.stages.iter().filter_map(|stage| stage.source.as_ref());
    let own = sources.filter(|source| {
        ManagedScan::ticked_relation(&source.options)
            .is_some_and(|read| read.url() == relation.url())
    });
    own.flat_map(|source| source.schema.fields()).map(|field| field.name().clone()).collect()
}

fn figure(value: Option<u64>, text: impl Fn(u64) -> String) -> String {
    value.map_or_else(|| "unknown".to_owned(), text)
}

fn size(bytes: u64) -> String {
    let units = [(30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(bits, _)| bytes >> bits > 0) {
        Some((bits, unit)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes} bytes"),
    }
}
