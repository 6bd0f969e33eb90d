//! Makes each use of a WITH query evaluate its own calls of RANDOM and UUID.
//!
//! DataFusion copies a WITH query for each use, including the numbers that identify those calls.
//! Equal calls would then be computed only once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, ScalarUDF, SubqueryAlias};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_functions::{call_number, renumbered};

/// Gives new numbers to the calls in the second and later uses of a query.
pub fn renumber_repeated_calls(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut known = BTreeSet::new();
    let changed = plan.replace_down_with_subqueries(|node| {
        let LogicalPlan::SubqueryAlias(alias) = &node else { return Ok(Transformed::no(node)) };
        let calls = calls(&alias.input)?;
        let again: BTreeMap<u64, Arc<ScalarUDF>> = calls
            .iter()
            .filter(|(number, _)| known.contains(*number))
            .filter_map(|(number, call)| Some((*number, renumbered(call)?)))
            .collect();
        let changed = !again.is_empty();
        let node = if changed { with_calls(alias, &again)? } else { node };
        // Calls in nested queries belong to this use, so do not descend.
        known.extend(calls.into_keys().filter(|number| !again.contains_key(number)));
        Ok(Transformed::new(node, changed, TreeNodeRecursion::Jump))
    })?;
    Ok(changed.data)
}

/// Finds the calls of a query by their numbers.
fn calls(query: &LogicalPlan) -> Result<BTreeMap<u64, Arc<ScalarUDF>>> {
    let mut found = BTreeMap::new();
    query.walk_with_subqueries(|node| {
        node.walk_expressions(|expr| {
            expr.apply(|part| {
                if let Expr::ScalarFunction(call) = part
                    && let Some(number) = call_number(&call.func)
                {
                    found.insert(number, Arc::clone(&call.func));
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    Ok(found)
}

fn with_calls(alias: &SubqueryAlias, again: &BTreeMap<u64, Arc<ScalarUDF>>) -> Result<LogicalPlan> {
    let input = alias.input.as_ref().clone().replace_up_with_subqueries(|node| {
        node.replace_expressions(|expr| {
            expr.transform_up(|mut part| {
                let Expr::ScalarFunction(call) = &mut part else {
                    return Ok(Transformed::no(part));
                };
                let other = call_number(&call.func).and_then(|number| again.get(&number));
                let Some(other) = other else { return Ok(Transformed::no(part)) };
                call.func = Arc::clone(other);
                Ok(Transformed::yes(part))
            })
        })
    })?;
    let alias = SubqueryAlias::try_new(Arc::new(input.data), alias.alias.clone())?;
    Ok(LogicalPlan::SubqueryAlias(alias))
}
