//! The logical node that keeps the value of a comparison with the current time up to date.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::{DFSchema, DFSchemaRef};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use rainstorm_core::graph::ChangelogMode;

use super::nodes::{Node, one, unary_node};
use super::property::{Properties, Results};
use super::rules::only;

/// Appends the present value of `predicate` to each row.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TimeMark {
    pub(crate) input: LogicalPlan,
    /// A comparison whose value for a row changes at most once as time passes.
    pub predicate: Expr,
    pub column: Arc<Field>,
    schema: DFSchemaRef,
}

impl TimeMark {
    /// Creates the node, whose new column is called `name`.
    ///
    /// # Errors
    /// If the input has a column with that name.
    pub fn new(input: LogicalPlan, predicate: Expr, name: &str) -> Result<Self> {
        let column = Arc::new(Field::new(name, DataType::Boolean, true));
        let added = DFSchema::try_from(Schema::new([Arc::clone(&column)]))?;
        let schema = Arc::new(input.schema().join(&added)?);
        Ok(Self { input, predicate, column, schema })
    }
}

impl Node for TimeMark {
    /// The changes follow the clock, so no watermark describes them.
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let input = only(inputs)?;
        Ok(Properties {
            changes: ChangelogMode::Retract,
            upsert_keys: input.upsert_keys.clone(),
            ..Properties::plain(input.times.len() + 1, input.bounded)
        })
    }
}

impl UserDefinedLogicalNodeCore for TimeMark {
    unary_node!("TimeMark", node => &node.schema);

    fn expressions(&self) -> Vec<Expr> {
        vec![self.predicate.clone()]
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        HashSet::from([self.column.name().clone()])
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TimeMark: {} AS {}", self.predicate, self.column.name())
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Self::new(one(inputs)?, one(exprs)?, self.column.name())
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let width = self.input.schema().fields().len();
        Some(vec![output_columns.iter().copied().filter(|column| *column < width).collect()])
    }
}
