//! Names the operators in which one changed row may cost as much as many stored rows.

use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::delta_join::delta_join_numbers;
use rainstorm_core::graph::{AggregateCall, Node, NodeKind, OperatorNode, OperatorSpec};
use rainstorm_functions::aggregate_name;

use super::aggregate::accumulators::column;
use super::aggregate::call::Aggregate;
use super::over::over_aggregate::affected_rows::Reach;

/// Describes each such cost in a [dataflow](rainstorm_core::graph::JobGraph::dataflow).
#[doc(hidden)]
#[must_use]
pub fn costs_of_a_change(nodes: &[Node<'_>]) -> Vec<String> {
    let mut costs = Vec::new();
    for (node, delta_join) in nodes.iter().zip(delta_join_numbers(nodes)) {
        let (NodeKind::Operator(operator), None) = (&node.kind, delta_join) else { continue };
        for cost in costs_in(operator) {
            if !costs.contains(&cost) {
                costs.push(cost);
            }
        }
    }
    costs
}

fn costs_in(node: &OperatorNode) -> Vec<String> {
    match &node.spec {
        OperatorSpec::GroupAggregate(spec) => {
            let input = &node.inputs[0];
            let handles_all = |call: &AggregateCall| -> Result<bool> {
                let aggregate = Arc::new(Aggregate::new(call, input)?);
                Ok(column(call, &aggregate, input, spec.input)?.handles_all_rows())
            };
            let calls = spec.aggregates.iter().filter(|call| handles_all(call).unwrap_or(false));
            let names = calls.map(|call| aggregate_name(call.function.name()));
            names.map(|name| format!("{name} handles all rows of its group")).collect()
        }
        OperatorSpec::OverAggregate(spec) => {
            let calls = spec.calls.iter().filter(|call| Reach::of(call).is_none());
            let names = calls.map(|call| aggregate_name(call.function.name()));
            names.map(|name| format!("{name} may recompute all rows of its partition")).collect()
        }
        OperatorSpec::ChangelogJoin(spec) if spec.on.is_empty() => {
            vec!["a join without an equality may read all rows of its other side".to_owned()]
        }
        _ => Vec::new(),
    }
}
