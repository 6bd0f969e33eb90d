//! Prunes the nested fields of Parquet columns that a query does not read.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableScan};
use rainstorm_binder::inspect::narrowed;
use rainstorm_binder::stream::{Watermark, WindowTable, WithoutWatermark, node_of};
use rainstorm_catalog::CatalogTable;
use rainstorm_core::traverse::Traverse as _;

/// Narrows the scan below a projection or an aggregation, which hides the scan's other columns.
pub(crate) fn prune_nested_fields(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Projection(_) => below(plan, &mut Vec::new()),
        plan => prune_below_aggregates(plan),
    }
}

/// Prunes below aggregations only. A streaming source prunes for the projections above it.
pub(super) fn prune_below_aggregates(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Aggregate(_) => below(plan, &mut Vec::new()),
        plan => Ok(Transformed::no(plan)),
    }
}

/// `used` are the expressions of the nodes above.
fn below(plan: LogicalPlan, used: &mut Vec<Expr>) -> Result<Transformed<LogicalPlan>> {
    used.extend(plan.expressions());
    let changed = plan.map_children(|input| match input {
        LogicalPlan::TableScan(scan) => of_scan(scan, used),
        input if passes_columns(&input) => below(input, used),
        input => Ok(Transformed::no(input)),
    })?;
    if changed.transformed { changed.map_data(LogicalPlan::recompute_schema) } else { Ok(changed) }
}

fn passes_columns(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Limit(_))
        || node_of::<Watermark>(plan).is_some()
        || node_of::<WindowTable>(plan).is_some()
        || node_of::<WithoutWatermark>(plan).is_some()
}

fn of_scan(scan: TableScan, used: &[Expr]) -> Result<Transformed<LogicalPlan>> {
    if let Some(table) = CatalogTable::definition_of(&scan.source)
        && table.options.get("format").is_some_and(|format| format == "parquet")
        && !table.checks_unused_fields()
    {
        let read = narrowed(&table.physical_schema(), used)?;
        let mut narrow = table.as_ref().clone();
        for column in &mut narrow.columns {
            if let Ok(field) = read.field_with_name(&column.name) {
                column.data_type = field.data_type().clone();
            }
        }
        if narrow != **table {
            let source = Arc::new(CatalogTable::new(Arc::new(narrow)));
            let TableScan { table_name, projection, filters, fetch, .. } = scan;
            let scan = LogicalPlanBuilder::scan_with_filters_fetch(
                table_name, source, projection, filters, fetch,
            )?;
            return scan.build().map(Transformed::yes);
        }
    }
    Ok(Transformed::no(LogicalPlan::TableScan(scan)))
}
