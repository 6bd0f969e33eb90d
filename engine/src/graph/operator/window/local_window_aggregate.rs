//! The half of a window's aggregation before the exchange.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::fields::fields;
use crate::graph::{Facts, Needs, OperatorNode, Spec, WindowAggregateSpec};

/// Rows become partial aggregates per key and slice of time, which are sent on before the watermark that passes the
/// slice. Output columns: the keys, the states of the aggregates, the number of rows unless one of these is COUNT(*),
/// then the slice's start and end.
#[derive(Debug, Clone, PartialEq)]
pub struct LocalWindowAggregateSpec {
    /// What both halves do together.
    pub whole: WindowAggregateSpec,
}

fields!(LocalWindowAggregateSpec { whole });

impl Spec for LocalWindowAggregateSpec {
    fn facts(&self) -> Facts {
        Facts {
            name: "LocalWindowAggregate",
            needs: Needs::Nothing,
            state: None,
            ..self.whole.facts()
        }
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        self.whole.check(node)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        self.whole.explain(inputs)
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let mut parts = self.whole.signature(inputs);
        parts[0].push_str("-local");
        parts
    }
}
