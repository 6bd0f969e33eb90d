//! The spec of `NetChanges`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names};
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, RequiredDistribution, Spec};

/// Emits the sum of the changes between two barriers.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetChangesSpec {
    /// Indices of the key columns. The changes of a key are emitted together, the retractions first.
    pub keys: Vec<usize>,
    /// Whether the input is already net, so that only the two rows of each update must be paired.
    pub is_net: bool,
}

fields!(NetChangesSpec { keys, is_net });

impl Spec for NetChangesSpec {
    fn facts(&self) -> Facts {
        Facts {
            needs: RequiredDistribution::Keys(self.keys.clone()),
            ..Facts::stateless("NetChanges")
        }
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_appended(node, 0)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        format!("key [{}]", list(names(&self.keys, &inputs[0])))
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        vec!["net changes".to_owned()]
    }
}
