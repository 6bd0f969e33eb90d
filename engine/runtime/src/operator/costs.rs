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
        let NodeKind::Operator(operator) = &node.kind else { continue };
        let own = match &operator.spec {
            OperatorSpec::ChangelogJoin(spec) if delta_join.is_some() && spec.filter.is_some() => {
                vec!["a join tests its condition on all rows that have the key".to_owned()]
            }
            _ => costs_in(operator),
        };
        for cost in own {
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
            let reaches_all = spec.calls.iter().any(|call| Reach::of(call).is_none());
            reaches_all
                .then(|| "OVER may recompute all rows of its partition".to_owned())
                .into_iter()
                .collect()
        }
        OperatorSpec::ChangelogJoin(spec) if spec.on.is_empty() => {
            vec!["a join without an equality reads all rows of its other side, or those in its range".to_owned()]
        }
        _ => Vec::new(),
    }
}
