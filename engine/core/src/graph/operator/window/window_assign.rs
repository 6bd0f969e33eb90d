//! The spec of `WindowAssign`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::{Facts, OperatorNode, Spec, WindowSpec};

impl Spec for WindowSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("WindowAssign").windowed(*self)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        self.check_over(&node.inputs[0])
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        self.explain_over(&inputs[0])
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec!["assign".to_owned(), self.signature_over(&inputs[0])]
    }
}
