//! What is computed OVER the rows of each key up to each row.

use arrow::datatypes::SchemaRef;
use datafusion::common::ScalarValue;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::fields::fields;
use crate::graph::order::{check_order, explain_order, order_signature};
use crate::graph::words::{list, names, terse};
use crate::graph::{AggregateCall, Facts, OperatorNode, SortKey, Spec};

/// Output columns: those of the input, then one per call.
#[derive(Debug, Clone, PartialEq)]
pub struct RunningAggregateSpec {
    /// Indices of the key columns; without any, all rows are taken together, in one subtask.
    pub keys: Vec<usize>,
    /// An event time that rises, and what rows of one time are ordered by before their other columns. Empty where
    /// rows are taken as they arrive.
    pub order_by: Vec<SortKey>,
    /// What is computed.
    pub calls: Vec<RunningCall>,
}

fields!(RunningAggregateSpec { keys, order_by, calls });

/// An aggregate of a frame. ROW_NUMBER is a count, and LAG the greatest value of a frame of one row.
#[derive(Debug, Clone, PartialEq)]
pub struct RunningCall {
    /// It gets rows in their order.
    pub aggregate: AggregateCall,
    /// Which rows.
    pub frame: RunningFrame,
    /// The result of the first rows of a key, before any has entered a frame of ROWS.
    pub default: Option<ScalarValue>,
}

fields!(RunningCall { aggregate, frame, default });

/// How far before a row its frame lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunningFrame {
    /// RANGE: distances are in the unit of the time, and peers have one result. Else they are numbers of ROWS.
    pub is_range: bool,
    /// `None` for UNBOUNDED PRECEDING.
    pub start: Option<i64>,
    /// 0 for CURRENT ROW.
    pub end: i64,
}

fields!(RunningFrame { is_range, start, end });

impl std::fmt::Display for RunningFrame {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let start = self.start.map_or_else(|| "UNBOUNDED".to_owned(), |start| start.to_string());
        write!(
            f,
            "{} {start} TO {} PRECEDING",
            if self.is_range { "RANGE" } else { "ROWS" },
            self.end
        )
    }
}

impl Spec for RunningAggregateSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("RunningAggregate", "a frame of every key", &self.keys)
            .by_order(self.order_by.is_empty())
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_order(&self.order_by, &node.inputs[0])?;
        check_appended(node, self.calls.len())
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let (keys, order) =
            (list(names(&self.keys, &inputs[0])), explain_order(&self.order_by, &inputs[0]));
        let order =
            if self.order_by.is_empty() { "arrival".to_owned() } else { format!("[{order}]") };
        let calls = self.calls.iter().map(|it| format!("{} {}", it.aggregate.explain(), it.frame));
        format!("keys [{keys}], ordered by {order}, [{}]", list(calls))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let (keys, order) =
            (terse(names(&self.keys, &inputs[0])), order_signature(&self.order_by, &inputs[0]));
        let calls = self.calls.iter().map(|call| {
            let RunningFrame { is_range, start, end } = call.frame;
            format!("{} {is_range} {start:?} {end}", call.aggregate.signature())
        });
        ["running".to_owned(), keys, order].into_iter().chain(calls).collect()
    }
}
