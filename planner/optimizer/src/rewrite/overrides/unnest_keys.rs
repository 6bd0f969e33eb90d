//! UNNEST invalidates unique keys.
//!
//! DataFusion assumes that a key of the input is also a key of the unnested rows. It then drops
//! DISTINCT, joins, and columns of GROUP BY and ORDER BY. So the keys below an UNNEST are hidden
//! while its rules run.
//! See <https://github.com/apache/datafusion/pull/24787>.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchemaRef, FunctionalDependencies};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Extension, LogicalPlan, UserDefinedLogicalNodeCore};
use rainstorm_binder::stream::{node_of, unary_node};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::visit::Rewrite;

/// Applies `rules` with the keys below every UNNEST hidden.
///
/// # Errors
/// If a rule fails.
pub(in crate::rewrite) fn hide_unnest_keys(
    plan: LogicalPlan,
    rules: impl FnOnce(LogicalPlan) -> Result<LogicalPlan>,
) -> Result<LogicalPlan> {
    let hidden = plan.rewrite_up(|plan| match plan {
        LogicalPlan::Unnest(_) => plan.map_children(|input| {
            let node = Arc::new(Keyless::over(input)?);
            Ok(Transformed::yes(LogicalPlan::Extension(Extension { node })))
        }),
        plan => Ok(Transformed::no(plan)),
    })?;
    if !hidden.transformed {
        return rules(hidden.data);
    }
    let told = hidden.data.rewrite_up(|plan| plan.recompute_schema().map(Transformed::yes))?;
    let shown = rules(told.data)?.rewrite_up(|plan| match node_of::<Keyless>(&plan) {
        Some(keyless) => Ok(Transformed::yes(keyless.input.clone())),
        None => Ok(Transformed::no(plan)),
    })?;
    Ok(shown.data)
}

/// A node that passes rows through and hides their functional dependencies.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Keyless {
    input: LogicalPlan,
    schema: DFSchemaRef,
}

impl Keyless {
    fn over(input: LogicalPlan) -> Result<Self> {
        let none = FunctionalDependencies::empty();
        let schema = input.schema().as_ref().clone().with_functional_dependencies(none)?;
        Ok(Self { input, schema: Arc::new(schema) })
    }
}

impl PartialOrd for Keyless {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.input.partial_cmp(&other.input)
    }
}

impl UserDefinedLogicalNodeCore for Keyless {
    unary_node!("Keyless", node => &node.schema);

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        HashSet::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, mut inputs: Vec<LogicalPlan>) -> Result<Self> {
        Self::over(inputs.swap_remove(0))
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![output_columns.to_vec()])
    }
}
