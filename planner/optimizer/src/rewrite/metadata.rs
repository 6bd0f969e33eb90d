//! Drops the normalization of a changelog source if the query reads none of its metadata.

use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_binder::inspect::varying_metadata;
use rainstorm_binder::stream::{ChangelogNormalize, Normalization, node_of};
use rainstorm_catalog::CatalogTable;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::visit::Rewrite;

/// Removes each [`ChangelogNormalize`] that only restores metadata which is not read. The plan's
/// projections must have been pruned.
pub(super) fn drop_unused_normalizations(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    plan.rewrite_up(|node| {
        Ok(match node_of::<ChangelogNormalize>(&node) {
            Some(normalize)
                if normalize.purpose == Normalization::Metadata
                    && !normalize.input.exists(|it| Ok(reads_varying_metadata(it)))? =>
            {
                Transformed::yes(normalize.input.clone())
            }
            _ => Transformed::no(node),
        })
    })
}

fn reads_varying_metadata(plan: &LogicalPlan) -> bool {
    let LogicalPlan::TableScan(scan) = plan else { return false };
    let varying = CatalogTable::definition_of(&scan.source).map(|table| varying_metadata(table));
    varying.into_iter().flatten().any(|name| plan.schema().has_column_with_unqualified_name(&name))
}
