//! Rows for the elements of arrays.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::check_columns;
use crate::graph::explain::{list, names, terse};
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Origins, Spec};

/// Output columns: those of the input, with elements in the places of arrays.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnnestSpec {
    /// Indices of the arrays. Several go side by side, the shorter ones filled up with nulls.
    pub arrays: Vec<usize>,
    /// Whether an array that is null counts as one with a null in it, and not as an empty one.
    pub keeps_nulls: bool,
}

fields!(UnnestSpec { arrays, keeps_nulls });

impl Spec for UnnestSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("Unnest").with(Origins::InPlaceBut(self.arrays.clone()))
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.arrays, &node.inputs[0], "an array")
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        list(names(&self.arrays, &inputs[0]))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec!["unnest".to_owned(), terse(names(&self.arrays, &inputs[0]))]
    }
}
