//! The spec of `FinalWindowAggregate`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec, WindowAggregateSpec};

/// The second phase of a window aggregate, which merges partial aggregates after the exchange.
///
/// It has the name, state and output of the single-phase operator, so checkpoints and metrics are
/// the same at any parallelism.
#[derive(Debug, Clone, PartialEq)]
pub struct FinalWindowAggregateSpec {
    /// The input schema of the local phase.
    pub rows: SchemaRef,
    /// The equivalent single-phase aggregate, over `rows`.
    pub whole: WindowAggregateSpec,
}

fields!(FinalWindowAggregateSpec { rows, whole });

impl Spec for FinalWindowAggregateSpec {
    fn facts(&self) -> Facts {
        // The keys are the first columns of its input.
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
