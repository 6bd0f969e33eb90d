//! The spec of `Sort`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::fields::fields;
use crate::graph::order::{check_order, explain_order, order_signature};
use crate::graph::{Facts, OperatorNode, SortKey, Spec};

/// `ORDER BY` over bounded input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SortSpec {
    /// The sort order.
    pub keys: Vec<SortKey>,
    /// The maximum number of rows to emit; `u64::MAX` for all.
    pub count: u64,
}

fields!(SortSpec { keys, count });

impl Spec for SortSpec {
    fn facts(&self) -> Facts {
        Facts::keeping(
            "Sort",
            if self.count < u64::MAX { "the first rows" } else { "every row" },
            &[],
        )
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_order(&self.keys, &node.inputs[0])
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let keys = explain_order(&self.keys, &inputs[0]);
        match self.count {
            u64::MAX => format!("{keys}; at the end"),
            count => format!("{keys}; the first {count} at the end"),
        }
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec![format!("sort {}", self.count), order_signature(&self.keys, &inputs[0])]
    }
}
