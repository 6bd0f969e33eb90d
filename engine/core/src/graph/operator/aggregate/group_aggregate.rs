//! The spec of `GroupAggregate`.

use std::time::Duration;

use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::aggregate_call::{calls_signature, explain_groups};
use crate::graph::check::check_columns;
use crate::graph::explain::{names, terse};
use crate::graph::fields::fields;
use crate::graph::{AggregateCall, ChangelogMode, Emit, Facts, OperatorNode, Spec};

/// Aggregation per key without a window.
///
/// Output columns: the keys, then one per aggregate.
#[derive(Debug, Clone, PartialEq)]
pub struct GroupAggregateSpec {
    /// Indices of the key columns. Without keys there is one group, which exists even without
    /// input.
    pub keys: Vec<usize>,
    /// The aggregates; may be empty (DISTINCT).
    pub aggregates: Vec<AggregateCall>,
    /// Whether the input contains retractions. Append-only input needs less state and supports
    /// every aggregate function.
    pub input: ChangelogMode,
    /// When results are emitted.
    pub emit: Emit,
    /// A state TTL that overrides the job's; zero means no expiry.
    pub ttl: Option<Duration>,
    /// For input that consists of changelog records in any order: an expression that is 1 for an
    /// insertion and -1 for a retraction.
    pub weights: Option<PhysicalExprRef>,
}

fields!(GroupAggregateSpec { keys, aggregates, input, emit, ttl, weights });

impl Spec for GroupAggregateSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("GroupAggregate", "every key", &self.keys)
            .aggregating(&self.keys, &self.aggregates)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let when = match self.emit {
            Emit::Changes => "",
            Emit::Final => "; at the end",
            Emit::First => "; new keys",
            Emit::Always => "; also without input",
        };
        let groups = explain_groups(&self.keys, &self.aggregates, &inputs[0]);
        format!("{groups}{}{when}", self.input.explain())
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec![
            "group-aggregate".to_owned(),
            self.emit.signature(self.input),
            terse(names(&self.keys, &inputs[0])),
            calls_signature(&self.aggregates, inputs),
        ]
    }
}
