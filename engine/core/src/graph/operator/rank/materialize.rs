//! The spec of `Materialize`.

use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::Column;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names, sql, terse};
use crate::graph::fields::fields;
use crate::graph::identity::canonical;
use crate::graph::{ChangelogMode, Facts, OperatorNode, Spec};

/// Evaluates non-deterministic expressions once per row.
///
/// Output columns: those of the input, one per value, and a `BIGINT` sequence number in arrival
/// order.
#[derive(Debug, Clone, PartialEq)]
pub struct MaterializeSpec {
    /// Indices of the partitioning columns. Without any, the operator runs in one subtask.
    pub keys: Vec<usize>,
    /// The non-deterministic expressions. One that is a column has been computed for insertions by an
    /// earlier operator. Such columns end the input, in this order, and do not identify a row.
    pub values: Vec<PhysicalExprRef>,
    /// Whether the input contains retractions. For append-only input, no rows are stored.
    pub input: ChangelogMode,
}

fields!(MaterializeSpec { keys, values, input });

impl MaterializeSpec {
    /// Returns how many of its values an earlier operator has computed.
    #[doc(hidden)]
    #[must_use]
    pub fn computed_columns(&self) -> usize {
        self.values.iter().filter(|value| value.is::<Column>()).count()
    }
}

impl Spec for MaterializeSpec {
    fn facts(&self) -> Facts {
        let state = if self.input == ChangelogMode::Retract { "every row" } else { "a count" };
        Facts::keeping("Materialize", state, &self.keys).by_order(true)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_appended(node, self.values.len() + 1)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let values = list(sql(&self.values).chain(["arrival".to_owned()]));
        format!("keys [{}], [{values}]", list(names(&self.keys, &inputs[0])))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let keys = terse(names(&self.keys, &inputs[0]));
        vec![
            format!("materialize {}", self.input.signature()),
            keys,
            canonical::expressions(&self.values, inputs),
        ]
    }
}
