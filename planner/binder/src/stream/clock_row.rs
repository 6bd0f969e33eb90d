//! The logical node that keeps a value of the current time up to date.

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use datafusion::common::{DFSchema, DFSchemaRef};
use datafusion::error::Result;
use datafusion::logical_expr::{
    EmptyRelation, Expr, ExprSchemable as _, LogicalPlan, UserDefinedLogicalNodeCore,
};
use rainstorm_core::graph::ChangelogMode;

use super::nodes::{Node, one, unary_node};
use super::property::{Properties, Results};

/// A single row with the present result of `value`, which uses no column.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ClockRow {
    /// A row without columns, over which DataFusion analyzes the expression.
    input: LogicalPlan,
    pub value: Expr,
    schema: DFSchemaRef,
}

impl ClockRow {
    /// Creates the node, whose column is called `name`.
    ///
    /// # Errors
    /// If the value has no type.
    pub fn new(value: Expr, name: &str) -> Result<Self> {
        let empty = Arc::new(DFSchema::empty());
        let column = Field::new(name, value.get_type(&*empty)?, true);
        let schema = Arc::new(DFSchema::try_from(Schema::new(vec![column]))?);
        let input = EmptyRelation { produce_one_row: true, schema: empty };
        Ok(Self { input: LogicalPlan::EmptyRelation(input), value, schema })
    }
}

impl Node for ClockRow {
    fn properties(&self, _: &[&Properties], _: Results) -> Result<Properties> {
        Ok(Properties {
            changes: ChangelogMode::Retract,
            upsert_keys: vec![Vec::new()],
            ..Properties::plain(1, false)
        })
    }
}

impl UserDefinedLogicalNodeCore for ClockRow {
    unary_node!("ClockRow", node => &node.schema);

    fn expressions(&self) -> Vec<Expr> {
        vec![self.value.clone()]
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClockRow: {} AS {}", self.value, self.schema.field(0).name())
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, _: Vec<LogicalPlan>) -> Result<Self> {
        Self::new(one(exprs)?, self.schema.field(0).name())
    }
}
