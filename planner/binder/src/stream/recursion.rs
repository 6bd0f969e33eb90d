//! The plan nodes of a recursive query in a materialized view.

use std::fmt;

use datafusion::common::{DFSchemaRef, Result, plan_err};
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use rainstorm_core::graph::ChangelogMode;

use super::nodes::Node;
use super::property::{Properties, Results, State};

/// `first UNION [ALL] repeated`. The second input reads one [`WorkTable`], and passes its depth on as a
/// last column.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Recursion {
    pub name: String,
    pub is_distinct: bool,
    pub depth_limit: i64,
    pub memory_limit: usize,
    pub inputs: [LogicalPlan; 2],
    pub schema: DFSchemaRef,
}

/// The rows of the enclosing [`Recursion`], with their depth as a last column.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct WorkTable {
    pub schema: DFSchemaRef,
}

fn updating(schema: &DFSchemaRef) -> Properties {
    Properties {
        changes: ChangelogMode::Retract,
        ..Properties::plain(schema.fields().len(), false)
    }
}

impl Node for Recursion {
    fn properties(&self, _: &[&Properties], _: Results) -> Result<Properties> {
        let key = self.is_distinct.then(|| (0..self.schema.fields().len()).collect());
        Ok(Properties {
            upsert_keys: Vec::from_iter(key),
            state: State::EveryRow,
            ..updating(&self.schema)
        })
    }
}

impl UserDefinedLogicalNodeCore for Recursion {
    fn name(&self) -> &'static str {
        "Recursion"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        self.inputs.iter().collect()
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn necessary_children_exprs(&self, _: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(self.inputs.iter().map(|input| (0..input.schema().fields().len()).collect()).collect())
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Recursion: {} with UNION{}",
            self.name,
            if self.is_distinct { "" } else { " ALL" }
        )
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let Ok(inputs) = inputs.try_into() else { return plan_err!("a recursion has two inputs") };
        Ok(Self { inputs, name: self.name.clone(), schema: self.schema.clone(), ..*self })
    }
}

impl Node for WorkTable {
    fn properties(&self, _: &[&Properties], _: Results) -> Result<Properties> {
        Ok(updating(&self.schema))
    }
}

impl UserDefinedLogicalNodeCore for WorkTable {
    fn name(&self) -> &'static str {
        "WorkTable"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        Vec::new()
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WorkTable")
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, _: Vec<LogicalPlan>) -> Result<Self> {
        Ok(self.clone())
    }
}
