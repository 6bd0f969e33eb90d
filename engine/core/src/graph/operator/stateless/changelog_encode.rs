//! The spec of `ChangelogEncode`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::check_columns;
use crate::graph::explain::{list, names};
use crate::graph::{ColumnOrigins, Facts, OperatorNode, Spec};

/// The indices of the upsert key, which distinguishes an update from a deletion and an insertion.
pub type ChangelogEncodeSpec = Vec<usize>;

impl Spec for ChangelogEncodeSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("ChangelogEncode").with(ColumnOrigins::Moved(Vec::new()))
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(self, &node.inputs[0], "a key of changes")
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        format!("key [{}]", list(names(self, &inputs[0])))
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        vec!["encode".to_owned()]
    }
}
