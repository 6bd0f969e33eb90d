//! The spec of `Unnest`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::check_columns;
use crate::graph::explain::{list, names, terse};
use crate::graph::fields::fields;
use crate::graph::{ColumnOrigins, Facts, OperatorNode, Spec};

/// Expands arrays into rows.
///
/// Output columns: those of the input, with each array replaced by its element.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnnestSpec {
    /// Indices of the array columns. Several arrays are zipped, and the shorter ones padded with
    /// NULL.
    pub arrays: Vec<usize>,
    /// Whether a NULL array yields one row with NULL instead of no rows.
    pub keeps_nulls: bool,
}

fields!(UnnestSpec { arrays, keeps_nulls });

impl Spec for UnnestSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("Unnest").with(ColumnOrigins::InPlaceBut(self.arrays.clone()))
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
