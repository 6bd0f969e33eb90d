//! The parts of a query that indexes answer. The batch engine computes the rest from their rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::datasource::{MemTable, provider_as_source, source_as_provider};
use datafusion::error::Result as DataFusionResult;
use datafusion::logical_expr::{LogicalPlan, TableScanBuilder};
use rainstorm_core::batch::record_batch;
use rainstorm_core::graph::{BatchQuery, QueryTable};
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_core::{Error, Result};

use super::compile::{LEVELS, compile, listing};
use super::plan::Node;

/// The most operators of a query that are tried as the top of a part.
const OPERATORS_MAX: usize = 200;

/// A part of a query.
#[derive(Debug)]
pub struct IndexedPart {
    /// Its nodes.
    pub node: Node,
    /// The positions of its operators in the query, which are numbered from the top down. A part with a
    /// position in that range is below it.
    pub positions: std::ops::Range<usize>,
}

/// Returns all parts of a query that use an index, from the top down. `is_shown` says that a client gets
/// the query's rows.
pub fn indexed_parts(query: &BatchQuery, is_shown: bool) -> Vec<IndexedPart> {
    let (mut parts, mut position) = (Vec::new(), 0);
    // The visitor does not fail.
    let _ = query.plan.walk_with_subqueries(|plan| {
        let only_renames =
            matches!(plan, LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_));
        let node = match position {
            OPERATORS_MAX.. => return Ok(TreeNodeRecursion::Stop),
            0 if is_shown && let Some(node) = listing(plan) => Some(node),
            1.. if only_renames => None,
            _ => compile(plan, LEVELS).filter(Node::uses_index),
        };
        parts.extend(
            node.map(|node| IndexedPart { node, positions: position..position + size(plan) }),
        );
        position += 1;
        Ok(TreeNodeRecursion::Continue)
    });
    parts
}

/// Returns the number of operators of a part, which has no subquery.
fn size(plan: &LogicalPlan) -> usize {
    1 + plan.inputs().into_iter().map(size).sum::<usize>()
}

/// Replaces the parts that begin at these positions with their rows.
///
/// # Errors
/// `Compute` if rows do not have the types of their part.
pub fn with_rows(query: &BatchQuery, rows: &BTreeMap<usize, RecordBatch>) -> Result<BatchQuery> {
    let mut position = 0;
    let plan = LogicalPlan::clone(&query.plan).replace_down_with_subqueries(|plan| {
        let Some(rows) = rows.get(&position) else {
            position += 1;
            return Ok(Transformed::no(plan));
        };
        position += size(&plan);
        scan_of(rows, &plan).map(Transformed::yes)
    });
    let plan = plan.map_err(Error::of_query)?.data.into();
    Ok(BatchQuery { plan, parallelism: query.parallelism })
}

/// Returns the number of rows that all scans of a query read, if `rows_of` knows each of them by its URL.
pub fn scanned_rows(query: &BatchQuery, rows_of: impl Fn(&str) -> Option<u64>) -> Option<u64> {
    let mut sum = Some(0);
    // The visitor does not fail.
    let _ = query.plan.walk_with_subqueries(|plan| {
        let rows = match plan {
            LogicalPlan::TableScan(scan) => match QueryTable::spec_of(&scan.source) {
                Some(spec) => spec.options.get("path").and_then(|url| rows_of(url)),
                None => source_as_provider(&scan.source).ok().and_then(|table| {
                    let batches = &table.downcast_ref::<MemTable>()?.batches;
                    Some(
                        batches
                            .first()?
                            .try_read()
                            .ok()?
                            .iter()
                            .map(|rows| rows.num_rows() as u64)
                            .sum(),
                    )
                }),
            },
            // Such an operator multiplies its rows.
            LogicalPlan::Join(join) if join.on.is_empty() => None,
            LogicalPlan::Unnest(_) => None,
            _ => Some(0),
        };
        sum = sum.zip(rows).map(|(sum, rows)| sum + rows);
        Ok(TreeNodeRecursion::Continue)
    });
    sum
}

fn scan_of(rows: &RecordBatch, part: &LogicalPlan) -> DataFusionResult<LogicalPlan> {
    let schema = Arc::clone(part.schema().inner());
    let rows = record_batch(Arc::clone(&schema), rows.columns().to_vec(), rows.num_rows())?;
    let table = |schema, rows| {
        MemTable::try_new(schema, vec![rows]).map(|it| provider_as_source(Arc::new(it)))
    };
    // A scan would give all columns one qualifier, and refuse those that have the same name.
    let mut scan =
        TableScanBuilder::new("rows", table(Arc::new(Schema::empty()), Vec::new())?).build()?;
    (scan.source, scan.projected_schema) = (table(schema, vec![rows])?, Arc::clone(part.schema()));
    Ok(LogicalPlan::TableScan(scan))
}
