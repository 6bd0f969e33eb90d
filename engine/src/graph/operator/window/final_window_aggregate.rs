//! The half of a window's aggregation after the exchange.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec, WindowAggregateSpec};

/// Takes what the local half sends. It keeps and emits what the whole would, and goes by its name: so checkpoints and
/// metrics are the same at any parallelism.
#[derive(Debug, Clone, PartialEq)]
pub struct FinalWindowAggregateSpec {
    /// The columns of the rows that the local half takes.
    pub rows: SchemaRef,
    /// What both halves do together, over these rows.
    pub whole: WindowAggregateSpec,
}

fields!(FinalWindowAggregateSpec { rows, whole });

impl Spec for FinalWindowAggregateSpec {
    fn facts(&self) -> Facts {
        // Its keys come first.
        let keys = (0..self.whole.keys.len()).collect();
        WindowAggregateSpec { keys, ..self.whole.clone() }.facts()
    }

    fn check(&self, _node: &OperatorNode) -> Result<()> {
        self.whole.check_over(&self.rows)
    }

    fn explain(&self, _inputs: &[SchemaRef]) -> String {
        self.whole.explain(std::slice::from_ref(&self.rows))
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        self.whole.signature(std::slice::from_ref(&self.rows))
    }
}
