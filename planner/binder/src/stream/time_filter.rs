//! The logical node for a comparison with the current time that stays true as time passes.

use std::collections::HashSet;
use std::fmt;

use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use rainstorm_core::graph::ChangelogMode;

use super::nodes::{Node, one, unary_node};
use super::property::{Properties, Results};
use super::rules::only;

/// Keeps the rows for which `predicate` holds now.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub struct TimeFilter {
    pub input: LogicalPlan,
    /// Compares a value of the row with a bound that grows with the current time.
    pub predicate: Expr,
    /// Whether rows leave the result as time passes. Otherwise they enter it.
    pub expires: bool,
}

impl Node for TimeFilter {
    /// Its changes follow the clock, so no watermark describes them.
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let input = only(inputs)?;
        Ok(Properties {
            changes: if self.expires { ChangelogMode::Retract } else { input.changes },
            upsert_keys: input.upsert_keys.clone(),
            ..Properties::plain(input.times.len(), input.bounded)
        })
    }
}

impl UserDefinedLogicalNodeCore for TimeFilter {
    unary_node!("TimeFilter", node => node.input.schema());

    fn expressions(&self) -> Vec<Expr> {
        vec![self.predicate.clone()]
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        HashSet::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TimeFilter: {}", self.predicate)
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Ok(Self { input: one(inputs)?, predicate: one(exprs)?, expires: self.expires })
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![output_columns.to_vec()])
    }
}
