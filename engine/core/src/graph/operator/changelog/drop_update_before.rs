//! The spec of `DropUpdateBefore`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names};
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec};

/// Turns a changelog into upserts, in which a retraction is the deletion of its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DropUpdateBeforeSpec {
    /// Indices of the key columns.
    pub keys: Vec<usize>,
}

fields!(DropUpdateBeforeSpec { keys });

impl Spec for DropUpdateBeforeSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("DropUpdateBefore")
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_appended(node, 0)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        format!("key [{}]", list(names(&self.keys, &inputs[0])))
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        vec!["drop update before".to_owned()]
    }
}
