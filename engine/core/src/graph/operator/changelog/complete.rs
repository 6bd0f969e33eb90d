//! The spec of `ChangelogComplete`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::CONTROL_COLUMNS;
use crate::graph::check::ensure;
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec};

/// Turns the [actions](crate::connector::RowAction) of a database's log into a changelog.
///
/// Input columns: the table's, its metadata, and the [`CONTROL_COLUMNS`]. The output lacks the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangelogCompleteSpec {
    /// The number of columns that precede the metadata.
    pub stored: usize,
}

fields!(ChangelogCompleteSpec { stored });

impl Spec for ChangelogCompleteSpec {
    fn facts(&self) -> Facts {
        let state = "every row, unless the database sends the old rows";
        Facts::keeping("ChangelogComplete", state, &[]).by_order(true)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        let (input, output) = (node.inputs[0].fields().len(), node.output.fields().len());
        ensure(input == output + CONTROL_COLUMNS.len() && self.stored <= output, || {
            format!("the changes of a database have {input} columns, and their rows {output}")
        })
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let names = inputs[0].fields().iter().take(self.stored).map(|field| field.name().as_str());
        format!("[{}]", names.collect::<Vec<_>>().join(", "))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let action = inputs[0].fields().len() - CONTROL_COLUMNS.len();
        vec!["complete-changes".to_owned(), inputs[0].field(action).name().clone()]
    }
}
