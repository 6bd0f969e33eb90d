//! The logical node for the STATE_TTL hint.

use std::collections::HashSet;
use std::fmt;
use std::time::Duration;

use datafusion::common::JoinType;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use rainstorm_core::wording::describe_ms;

use super::nodes::{Node, node_of, one, unary_node};
use super::property::{Properties, Results};
use super::rules::only;

/// The TTL for the state that the next join or aggregation keeps of this input. Zero means no
/// expiry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub struct StateTtl {
    pub input: LogicalPlan,
    pub ttl: Duration,
}

impl StateTtl {
    /// Returns the TTL that a hint sets for an operator's input.
    pub fn of(input: &LogicalPlan) -> Option<Duration> {
        match input {
            LogicalPlan::Projection(projection) => Self::of(&projection.input),
            LogicalPlan::Filter(filter) => Self::of(&filter.input),
            LogicalPlan::Unnest(unnest) => Self::of(&unnest.input),
            // This join is a decorrelated subquery from WHERE.
            LogicalPlan::Join(join)
                if matches!(
                    join.join_type,
                    JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark
                ) =>
            {
                Self::of(&join.left)
            }
            other => node_of::<Self>(other).map(|node| node.ttl),
        }
    }
}

impl Node for StateTtl {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        Ok(only(inputs)?.passed())
    }
}

impl UserDefinedLogicalNodeCore for StateTtl {
    unary_node!("StateTtl", node => node.input.schema());

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        HashSet::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StateTtl: {}", describe_ms(self.ttl.as_millis() as i64))
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Ok(Self { input: one(inputs)?, ttl: self.ttl })
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![output_columns.to_vec()])
    }
}
