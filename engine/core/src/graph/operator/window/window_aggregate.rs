//! The spec of `WindowAggregate`.

use arrow::datatypes::{Schema, SchemaRef};

use crate::Result;
use crate::graph::aggregate_call::{calls_signature, explain_groups};
use crate::graph::check::check_columns;
use crate::graph::explain::{names, terse};
use crate::graph::fields::fields;
use crate::graph::{AggregateCall, Facts, OperatorNode, Spec, WindowSpec};

/// Aggregation per window and key.
///
/// Output columns: the keys, one per aggregate, then `window_start`, `window_end` and `window_time`
/// (`TIMESTAMP(3)`).
#[derive(Debug, Clone, PartialEq)]
pub struct WindowAggregateSpec {
    /// How rows are assigned to windows.
    pub window: WindowSpec,
    /// Indices of the key columns, excluding the window bounds; may be empty.
    pub keys: Vec<usize>,
    /// The aggregates; may be empty (DISTINCT per window).
    pub aggregates: Vec<AggregateCall>,
}

fields!(WindowAggregateSpec { window, keys, aggregates });

impl WindowAggregateSpec {
    pub(crate) fn check_over(&self, rows: &Schema) -> Result<()> {
        self.window.check_over(rows)?;
        check_columns(&self.keys, rows, "a key")
    }
}

impl Spec for WindowAggregateSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("WindowAggregate", "open windows", &self.keys)
            .windowed(self.window)
            .aggregating(&self.keys, &self.aggregates)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        self.check_over(&node.inputs[0])
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let groups = explain_groups(&self.keys, &self.aggregates, &inputs[0]);
        format!("{}; {groups}", self.window.explain_over(&inputs[0]))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec![
            "window-aggregate".to_owned(),
            self.window.signature_over(&inputs[0]),
            terse(names(&self.keys, &inputs[0])),
            calls_signature(&self.aggregates, inputs),
        ]
    }
}
