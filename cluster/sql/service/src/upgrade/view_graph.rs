//! Connects the plan of a view that release 0.2 has built to the timeline. Its stateful operators and
//! their ids stay as they are.

use std::sync::Arc;

use rainstorm_catalog::Catalog;
use rainstorm_core::connector::timeline::{Following, ManagedScan, ManagedSink, Reads};
use rainstorm_core::connector::{self, ConnectorContext};
use rainstorm_core::graph::{ChangelogMode, JobGraph, OperatorSpec, SinkTarget, SourceSpec, Stage};
use rainstorm_core::{Error, Result};
use rainstorm_timeline::Definition;

/// The variable that marks the job of such a view once it has moved.
pub(crate) const MOVED_VARIABLE: &str = "moved to the timeline";

/// Makes the graph of a build read its managed inputs by ticks, and commit its output to the timeline.
pub(crate) fn put_on_timeline(
    graph: &mut JobGraph,
    definitions: &Catalog,
    view: &str,
    build: &str,
) -> Result<()> {
    let has_ttl = graph.settings.state_ttl.is_some();
    let scan_of = |stage: &Stage| ticked_scan(graph, stage.source.as_ref()?, definitions);
    let marks: Vec<_> = graph.stages.iter().map(scan_of).collect();
    for (stage, mark) in graph.stages.iter_mut().zip(marks) {
        if let Some(source) = &mut stage.source
            && let Some(mark) = mark
        {
            mark.add_to(&mut source.options);
        }
        let relation = stage.sink.as_ref().and_then(Definition::of_sink);
        let is_own = |relation: &Definition| relation.url().rsplit('/').next() == Some(build);
        if let Some(relation) = relation.filter(is_own) {
            write_changes(stage, Definition { name: view.to_owned(), ..relation }, has_ttl)?;
        }
    }
    Ok(())
}

/// Returns the mark for a source that follows a managed relation, unless it needs its versions.
pub(crate) fn ticked_scan(
    graph: &JobGraph,
    source: &SourceSpec,
    definitions: &Catalog,
) -> Option<ManagedScan> {
    let table = definitions.exact_table(&source.table).filter(|table| table.is_ticked())?;
    let mut operators = graph.stages.iter().flat_map(|stage| &stage.chain);
    if table.has_versions() && operators.any(|it| matches!(it.spec, OperatorSpec::TemporalJoin(_)))
    {
        return None;
    }
    let relation = table.managed()?;
    let is_bounded = connector::source(source, &ConnectorContext::for_planning()).ok()?.bounded();
    if is_bounded || source.options.get("path")? != relation.url() {
        return None;
    }
    let following = match (relation.is_log, relation.key.is_empty()) {
        (true, _) => Following::Offsets,
        (false, true) => Following::Insertions,
        (false, false) => Following::Lines,
    };
    Some(ManagedScan { relation, reads: Reads::Ticks(following), indexes: Vec::new(), files: None })
}

/// Makes the last stage of a view pass on its changes, which it has so far encoded as upserts.
fn write_changes(stage: &mut Stage, relation: Definition, has_ttl: bool) -> Result<()> {
    let Stage { chain, sink: Some(sink), .. } = stage else { return Ok(()) };
    let has_key = !relation.key.is_empty();
    if has_key {
        let encoding = chain.split_off(chain.len().saturating_sub(2));
        let encoding: Vec<_> = encoding.iter().map(|node| &node.spec).collect();
        if !matches!(encoding[..], [OperatorSpec::ChangelogEncode(_), OperatorSpec::Filter(_)]) {
            return Err(Error::Internal(format!("view '{}' writes no upserts", relation.name)));
        }
        (sink.changelog, sink.upsert_key) = (ChangelogMode::Retract, Some(relation.key.clone()));
    }
    sink.schema = Arc::clone(&relation.schema);
    if let SinkTarget::Connector { options, primary_key, .. } = &mut sink.target {
        primary_key.clone_from(&relation.key);
        ManagedSink {
            relation: Arc::new(relation),
            has_upserts: has_key && has_ttl,
            is_external: false,
        }
        .add_to(options);
    }
    Ok(())
}
