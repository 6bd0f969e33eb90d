//! The spec of `OverAggregate`.

use arrow::datatypes::{FieldRef, SchemaRef};
use datafusion::logical_expr::{WindowFrame, WindowFunctionDefinition};
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names, sql, terse};
use crate::graph::fields::fields;
use crate::graph::identity::canonical;
use crate::graph::order::{check_order, explain_order, order_signature};
use crate::graph::{ChangelogMode, Emit, Facts, OperatorNode, SortKey, Spec};
use crate::wording::expression_sql;

/// `OVER` functions with any frame and order.
///
/// Output columns: those of the input, then one per call.
#[derive(Debug, Clone, PartialEq)]
pub struct OverAggregateSpec {
    /// Indices of the `PARTITION BY` columns. Without any, the operator runs in one subtask.
    pub keys: Vec<usize>,
    /// The sort order. Ties are broken by the other columns, from left to right.
    pub order_by: Vec<SortKey>,
    /// The function calls.
    pub calls: Vec<OverCall>,
    /// Whether the input contains retractions.
    pub input: ChangelogMode,
    /// When rows are emitted: on every change, or at the end of input.
    pub emit: Emit,
}

fields!(OverAggregateSpec { keys, order_by, calls, input, emit });

/// A function call with an `OVER` clause.
#[derive(Debug, Clone, PartialEq)]
pub struct OverCall {
    /// An aggregate or window function.
    pub function: WindowFunctionDefinition,
    /// Its arguments.
    pub args: Vec<PhysicalExprRef>,
    /// FILTER (WHERE …).
    pub filter: Option<PhysicalExprRef>,
    /// DISTINCT.
    pub distinct: bool,
    /// IGNORE NULLS.
    pub ignore_nulls: bool,
    /// The window frame.
    pub frame: WindowFrame,
    /// Name and type of the result.
    pub output: FieldRef,
}

fields!(OverCall { function, args, filter, distinct, ignore_nulls, frame, output });

impl OverCall {
    /// Returns the canonical form of what the call computes.
    #[doc(hidden)]
    pub fn signature(&self, inputs: &[SchemaRef]) -> String {
        format!(
            "{}({}) distinct={} filter=[{}] nulls={} {}",
            self.function.name(),
            canonical::expressions(&self.args, inputs),
            self.distinct,
            canonical::optional(self.filter.as_ref(), inputs),
            !self.ignore_nulls,
            canonical::frame(&self.frame),
        )
    }

    pub(in crate::graph) fn explain(&self) -> String {
        let distinct = if self.distinct { "DISTINCT " } else { "" };
        let filter =
            self.filter.as_ref().map(|it| format!(" FILTER (WHERE {})", expression_sql(it)));
        let (name, args) = (self.function.name(), list(sql(&self.args)));
        format!("{name}({distinct}{args}){} {}", filter.unwrap_or_default(), self.frame)
    }
}

impl Spec for OverAggregateSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("OverAggregate", "every row", &self.keys)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_order(&self.order_by, &node.inputs[0])?;
        check_appended(node, self.calls.len())
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let (keys, order) =
            (list(names(&self.keys, &inputs[0])), explain_order(&self.order_by, &inputs[0]));
        let calls = list(self.calls.iter().map(OverCall::explain));
        format!("keys [{keys}], ordered by [{order}], [{calls}]{}", self.emit.explain(self.input))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let (keys, order) =
            (terse(names(&self.keys, &inputs[0])), order_signature(&self.order_by, &inputs[0]));
        // The state is the input rows, so it does not depend on the calls.
        vec!["over".to_owned(), self.emit.signature(self.input), keys, order]
    }
}
