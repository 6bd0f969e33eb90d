//! The spec of `TemporalSort`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::ensure;
use crate::graph::fields::fields;
use crate::graph::order::{check_order, explain_order, order_signature};
use crate::graph::{Facts, OperatorNode, SortKey, Spec};

/// `ORDER BY` the event time of an append-only stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TemporalSortSpec {
    /// The sort order. The first key is the event time, ascending.
    pub keys: Vec<SortKey>,
}

fields!(TemporalSortSpec { keys });

impl Spec for TemporalSortSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("TemporalSort", "rows above the watermark", &[]).by_order(true)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        ensure(!self.keys.is_empty(), || "a temporal sort has no time".to_owned())?;
        check_order(&self.keys, &node.inputs[0])
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        explain_order(&self.keys, &inputs[0])
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec!["temporal-sort".to_owned(), order_signature(&self.keys, &inputs[0])]
    }
}
