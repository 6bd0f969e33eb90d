//! Adds the row checks of sources, and the stages that write dead-letter tables.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::error::{DataFusionError, Result};
use rainstorm_catalog::{TableDefinition, sink_of};
use rainstorm_core::connector::timeline::ManagedSink;
use rainstorm_core::connector::{self, DEAD_LETTER_TABLE, SINK_DEAD_LETTER_TABLE, view_errors};
use rainstorm_core::graph::{
    CollectErrorsSpec, JobGraph, OperatorSpec, RowCheck, SideOutput, SinkTarget, SourceSpec, Stage,
};
use rainstorm_core::{OperatorId, StageId};
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::tokenizer::Span;

use super::expr::physical;
use crate::rejects::{Check, Rejects};

/// Makes a source reject the rows that fail these checks. It must read the columns that they use.
///
/// # Errors
/// If an expression cannot be planned.
pub(crate) fn add_checks(spec: &mut SourceSpec, checks: &[&Check]) -> Result<()> {
    let schema = DFSchema::try_from(Arc::clone(&spec.schema))?;
    let lowered = |check: &&Check| {
        Ok(RowCheck { subject: check.subject.clone(), expr: physical(&check.expr, &schema)? })
    };
    let checks = checks.iter().map(lowered).collect::<Result<_>>()?;
    spec.add_checks(checks).map_err(|error| DataFusionError::External(Box::new(error)))
}

/// A stage that writes a dead-letter table.
struct Writer<'a> {
    table: &'a TableDefinition,
    /// The source of a lookup table, if the stage serves only that. Such a source keeps reading
    /// after a barrier while the rest of the job waits for it, so it must not be aligned with others.
    lookup: Option<OperatorId>,
    inputs: Vec<(StageId, SideOutput)>,
}

/// Appends a stage for each dead-letter table, and gives their sinks ids.
///
/// # Errors
/// If the table for late rows is needed and cannot be used.
pub(super) fn add_stages(graph: &mut JobGraph, rejects: &Rejects) -> Result<()> {
    let mut writers: Vec<Writer<'_>> = Vec::new();
    for stage in &graph.stages {
        for (kind, table) in side_outputs(graph, stage, rejects)? {
            let first = graph.sources_of(stage.id).first().map(|source| source.id);
            let lookup = first.filter(|_| graph.is_table_of_lookup(stage.id));
            match writers.iter_mut().find(|it| it.table == table && it.lookup == lookup) {
                Some(writer) => writer.inputs.push((stage.id, kind)),
                None => writers.push(Writer { table, lookup, inputs: vec![(stage.id, kind)] }),
            }
        }
    }
    for Writer { table, inputs, .. } in &writers {
        graph.add_dead_letter_stage(sink_of(table, None), inputs);
    }
    if !writers.is_empty() {
        graph.assign_ids();
    }
    Ok(())
}

/// Makes the job of a materialized view skip errors. Any other job stays as it is.
///
/// # Errors
/// If the view runs in batch mode.
pub(super) fn add_errors_stage(graph: &mut JobGraph, spec: CollectErrorsSpec) -> Result<()> {
    let sink = graph.stages.iter().find_map(|stage| match &stage.sink.as_ref()?.target {
        SinkTarget::Connector { options, .. } => view_errors::sink_for(
            &ManagedSink::of(options).ok()?.filter(|mark| !mark.is_external)?.relation,
        ),
        SinkTarget::Client => None,
    });
    let Some(sink) = sink else { return Ok(()) };
    if graph
        .stages
        .iter()
        .filter_map(|stage| stage.source.as_ref())
        .any(|source| source.query.is_some())
    {
        let message = "ON ERROR SKIP is not supported for a query that runs only in batch mode";
        return Err(fail(unsupported(Span::empty(), message)));
    }
    graph.add_errors_stage(spec, sink);
    graph.assign_ids();
    Ok(())
}

/// Returns the side outputs of a stage, each with its table.
fn side_outputs<'a>(
    graph: &JobGraph,
    stage: &Stage,
    rejects: &'a Rejects,
) -> Result<Vec<(SideOutput, &'a TableDefinition)>> {
    let earlier = || graph.stages[..stage.id.index()].iter().filter_map(|it| it.source.as_ref());
    // A table has two sources if it is both streamed and looked up, or if a scan has a hint.
    let source = stage.source.as_ref().filter(|own| !earlier().any(|it| reads_same_rows(it, own)));
    let rejected = source.and_then(|source| source.options.get(DEAD_LETTER_TABLE.key));
    let unwritable = stage.sink.as_ref().and_then(|sink| match &sink.target {
        SinkTarget::Connector { options, .. } => options.get(SINK_DEAD_LETTER_TABLE.key),
        SinkTarget::Client => None,
    });
    let late = if graph.drops_late_rows(stage.id) { rejects.late_target()? } else { None };
    let failed = stage.chain.iter().filter_map(|node| match &node.spec {
        OperatorSpec::PythonCall(call) => call.function.dead_letter_table(),
        _ => None,
    });
    let failed: BTreeSet<_> = failed.collect();
    if failed.len() > 1 {
        let message =
            "calls of functions with different dead-letter tables are not supported in one stage";
        return Err(fail(
            unsupported(Span::empty(), message).with_help("give them the same table"),
        ));
    }
    let all = [
        (SideOutput::Failed, failed.first().and_then(|name| rejects.target(name))),
        (SideOutput::Rejected, rejected.and_then(|name| rejects.target(name))),
        (SideOutput::Late, late),
        (SideOutput::Unwritable, unwritable.and_then(|name| rejects.target(name))),
    ];
    Ok(all.into_iter().filter_map(|(kind, table)| Some((kind, table?.as_ref()))).collect())
}

fn reads_same_rows(one: &SourceSpec, other: &SourceSpec) -> bool {
    one.table == other.table
        && connector::reads_same_rows(&one.connector, &one.options, &other.options)
}
