//! Keeps the names that DataFusion's optimizer generates apart from the names in a query.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_core::traverse::TraversePlan as _;

/// The prefixes of the columns and relations that DataFusion numbers with one counter.
const NUMBERED: [&str; 3] = ["__common_expr_", "__correlated_sq_", "__scalar_sq_"];

/// Returns the numbers in those names of a plan that have one of these prefixes.
fn numbers(plan: &LogicalPlan, prefixes: &[&str]) -> Result<Vec<u32>> {
    let mut found = Vec::new();
    plan.walk_with_subqueries(|node| {
        for (relation, field) in node.schema().iter() {
            for name in relation
                .map(datafusion::common::TableReference::table)
                .into_iter()
                .chain([field.name().as_str()])
            {
                let suffixes = prefixes.iter().filter_map(|prefix| name.strip_prefix(prefix));
                found.extend(suffixes.filter_map(|suffix| suffix.parse::<u32>().ok()));
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}

/// Returns the number after which DataFusion's counter must start.
pub(crate) fn last_taken_number(plan: &LogicalPlan) -> Result<usize> {
    Ok(numbers(plan, &NUMBERED)?.into_iter().max().unwrap_or_default() as usize)
}

/// Returns whether a plan has a name that the rewrite of a single DISTINCT aggregate would
/// generate.
pub(in crate::rewrite) fn has_distinct_alias(plan: &LogicalPlan) -> Result<bool> {
    Ok(!numbers(plan, &["alias", "group_alias_"])?.is_empty())
}
