//! The logical nodes for a view or table whose dialect or time zone is not the query's.
//!
//! Binding puts a [`Pinned`] above its plan. The analyzer turns that into a [`Sealed`], and replaces
//! this with the analyzed plan when it is done. No later phase sees either.

use std::fmt;

use datafusion::common::DFSchemaRef;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use rainstorm_core::semantics::Semantics;

use super::nodes::{Node, one, unary_node};
use super::property::{Properties, Results};
use super::rules::only;

/// A bound plan that must be analyzed with its own semantics.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Pinned {
    pub input: LogicalPlan,
    pub semantics: Semantics,
}

/// An analyzed plan. It is a leaf, so the rules for the enclosing query do not reach it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub struct Sealed {
    pub plan: LogicalPlan,
}

impl PartialOrd for Pinned {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        self.input.partial_cmp(&other.input).filter(|order| order.is_ne() || self == other)
    }
}

impl Node for Pinned {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        Ok(only(inputs)?.passed())
    }
}

impl UserDefinedLogicalNodeCore for Pinned {
    unary_node!("Pinned", node => node.input.schema());

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Pinned: {}, {}", self.semantics.dialect.name(), self.semantics.zone)
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Ok(Self { input: one(inputs)?, semantics: self.semantics })
    }
}

impl Node for Sealed {
    fn properties(&self, _: &[&Properties], results: Results) -> Result<Properties> {
        Ok(super::derive(&self.plan, results)?.properties.passed())
    }
}

impl UserDefinedLogicalNodeCore for Sealed {
    fn name(&self) -> &'static str {
        "Sealed"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        Vec::new()
    }

    fn schema(&self) -> &DFSchemaRef {
        self.plan.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sealed")
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, _: Vec<LogicalPlan>) -> Result<Self> {
        Ok(self.clone())
    }
}
