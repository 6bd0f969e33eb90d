//! The spec of `LocalWindowAggregate`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, RequiredDistribution, Spec, WindowAggregateSpec};

/// The first phase of a window aggregate, which pre-aggregates per key and slice before the
/// exchange. A slice is emitted before the watermark that passes it.
///
/// Output columns: the keys, the accumulator states, the row count unless one aggregate is
/// `COUNT(*)`, then the start and end of the slice.
#[derive(Debug, Clone, PartialEq)]
pub struct LocalWindowAggregateSpec {
    /// The equivalent single-phase aggregate.
    pub whole: WindowAggregateSpec,
}

fields!(LocalWindowAggregateSpec { whole });

impl Spec for LocalWindowAggregateSpec {
    fn facts(&self) -> Facts {
        Facts {
            name: "LocalWindowAggregate",
            needs: RequiredDistribution::Nothing,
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
