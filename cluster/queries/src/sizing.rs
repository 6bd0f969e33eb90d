//! Decides whether a query is large, and whether workers can run it.

use std::collections::HashMap;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::execution::TaskContext;
use datafusion::logical_expr::{Expr, LogicalPlan, WindowFunctionDefinition};
use rainstorm_core::connector::timeline::{ManagedScan, Reads};
use rainstorm_core::connector::{self, ConnectorContext, is_read_once};
use rainstorm_core::graph::{BatchQuery, QueryTable, SourceSpec};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_filesystem::size::rows_in;
use rainstorm_functions::call_number;
use rainstorm_jobs::codec::{decode_query, encode_query};
use rainstorm_proto::graph as wire;
use rainstorm_relation::{Part, Snapshot, StatementRows};
use rainstorm_runtime::batch_query::at_time;

use crate::codec::{check_name, reason_of};

/// Where a query belongs.
#[derive(Debug)]
pub enum Size {
    /// The query reads so few rows that the leader runs it.
    Small,
    /// The query is large, but only the leader can run it, for this reason.
    LeaderOnly(String),
    /// Workers can run it.
    Large(LargeQuery),
}

/// A query in the form in which workers get it.
#[derive(Debug)]
pub struct LargeQuery {
    /// The estimated rows of its tables.
    pub rows: u64,
    pub(crate) plan: wire::Query,
    pub(crate) snapshots: HashMap<String, String>,
}

/// The scan of a table, with the most rows that the query takes from it.
type Scan = (SourceSpec, Option<usize>);

/// Returns where a query belongs. A table that cannot be listed counts as empty, so that the leader reports that.
pub(crate) async fn size_of(
    query: &BatchQuery,
    connectors: &ConnectorContext,
    worker_rows: u64,
    functions: &TaskContext,
) -> Size {
    let scans = scans_of(query);
    let mut rows: u64 = 0;
    for (spec, limit) in &scans {
        let all = estimated_rows(spec, connectors).await.unwrap_or(0);
        rows = rows.saturating_add(limit.map_or(all, |limit| all.min(limit as u64)));
    }
    if scans.is_empty() || rows < worker_rows {
        return Size::Small;
    }
    let large = snapshots_of(&scans, connectors).and_then(|snapshots| {
        Ok(LargeQuery {
            rows,
            plan: encode_for_workers(query, connectors, functions).map_err(reason_of)?,
            snapshots,
        })
    });
    large.map_or_else(Size::LeaderOnly, Size::Large)
}

fn scans_of(query: &BatchQuery) -> Vec<Scan> {
    let mut scans = Vec::new();
    // The visitor does not fail.
    let _ = query.plan.walk_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            scans.extend(QueryTable::spec_of(&scan.source).map(|spec| (spec.clone(), scan.fetch)));
        }
        Ok(TreeNodeRecursion::Continue)
    });
    scans
}

/// Returns the URL and the snapshot of the managed relation that a scan reads in this way.
fn snapshot_of<'a>(
    spec: &SourceSpec,
    reads: Reads,
    connectors: &'a ConnectorContext,
) -> Option<(String, &'a Snapshot)> {
    let mark = ManagedScan::of(&spec.options).ok()?.filter(|mark| mark.reads == reads)?;
    let rows = connectors.storage.extension::<StatementRows>()?.0.get(mark.relation.url())?;
    Some((mark.relation.url().to_owned(), rows.snapshot_for(spec)?))
}

/// Returns whether a scan reads files, without a snapshot that only its statement has.
fn reads_files(spec: &SourceSpec) -> bool {
    let is_plain = |mark: Option<ManagedScan>| mark.is_none_or(|mark| mark.reads == Reads::Files);
    spec.connector == "filesystem"
        && !is_read_once(&spec.connector, &spec.options)
        && ManagedScan::of(&spec.options).is_ok_and(is_plain)
}

async fn estimated_rows(spec: &SourceSpec, connectors: &ConnectorContext) -> Option<u64> {
    let managed = |reads| snapshot_of(spec, reads, connectors);
    if let Some((_, snapshot)) = managed(Reads::Rows).or_else(|| managed(Reads::Files)) {
        return Some(snapshot.estimated_rows().saturating_sub(updating_rows(snapshot)));
    }
    let source = reads_files(spec).then(|| connector::source(spec, connectors))?.ok()?;
    let splits = source.splits(1).await.ok()?;
    let bytes = splits.iter().filter_map(|split| source.split_bytes(split)).sum();
    Some(rows_in(bytes, spec.table_schema.fields().len()))
}

/// Returns the rows of the recent changes that update a relation with a key. They do not make it larger. The leader's
/// keyed store has already applied them, but a worker would do so again for each query.
fn updating_rows(snapshot: &Snapshot) -> u64 {
    if snapshot.relation.key.is_empty() {
        return 0;
    }
    let parts = snapshot.changes.iter().flat_map(|change| &change.parts);
    parts.filter(|part| part.has_retractions()).map(Part::rows).sum()
}

/// Returns the snapshots that workers need for some scans, or the reason why they cannot read one of the tables.
fn snapshots_of(
    scans: &[Scan],
    connectors: &ConnectorContext,
) -> Result<HashMap<String, String>, String> {
    let mut snapshots = HashMap::new();
    for (spec, _) in scans {
        let scheme = spec.options.get("path").and_then(|path| path.split_once("://"));
        if let Some((url, snapshot)) = snapshot_of(spec, Reads::Rows, connectors) {
            snapshots
                .insert(url, serde_json::to_string(snapshot).map_err(|error| error.to_string())?);
        } else if !reads_files(spec) || scheme.is_none_or(|(scheme, _)| scheme == "file") {
            return Err(format!("it reads '{}'", spec.table));
        }
    }
    Ok(snapshots)
}

/// Encodes a query with the leader's time, and checks that a worker will decode the same query.
///
/// # Errors
/// If it will not.
pub fn encode_for_workers(
    query: &BatchQuery,
    connectors: &ConnectorContext,
    functions: &TaskContext,
) -> datafusion::error::Result<wire::Query> {
    let query = at_time(query, connectors.clock.now_ms())?;
    let check = |expr: &Expr| expr.apply(|part| check_call(part, functions));
    query.plan.walk_with_subqueries(|node| node.walk_expressions(check))?;
    let plan = encode_query(&query)?;
    decode_query(&plan, functions)?;
    Ok(plan)
}

/// Refuses the call of a function that workers do not have, such as one that uses the session.
fn check_call(
    expr: &Expr,
    functions: &TaskContext,
) -> datafusion::error::Result<TreeNodeRecursion> {
    let aggregate = |function: &datafusion::logical_expr::AggregateUDF| {
        check_name(function.name(), function, functions.aggregate_functions().get(function.name()))
    };
    match expr {
        Expr::ScalarFunction(call) => {
            let known = functions.scalar_functions().get(call.name());
            // The encoding restores the number of a volatile call.
            let is_numbered = known.is_some() && call_number(&call.func).is_some();
            if !is_numbered {
                check_name(call.name(), &*call.func, known)?;
            }
        }
        Expr::AggregateFunction(call) => aggregate(&call.func)?,
        Expr::WindowFunction(call) => match &call.fun {
            WindowFunctionDefinition::AggregateUDF(function) => aggregate(function)?,
            WindowFunctionDefinition::WindowUDF(function) => {
                let known = functions.window_functions().get(function.name());
                check_name(function.name(), &**function, known)?;
            }
        },
        _ => {}
    }
    Ok(TreeNodeRecursion::Continue)
}
