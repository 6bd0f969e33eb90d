//! The spec of `IntervalJoin`.

use arrow::datatypes::SchemaRef;
use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::check::check_columns;
use crate::graph::fields::fields;
use crate::graph::identity::canonical;
use crate::graph::join::Condition;
use crate::graph::{Facts, OperatorNode, Spec};
use crate::wording::describe_ms;

/// A join of rows whose event times are within an interval of each other.
///
/// Two rows match if their keys are equal, `left.time - right.time` is in `[lower_ms, upper_ms]`
/// and `filter` is true. A row is evicted once the watermark rules out further matches.
///
/// Output columns: left, then right.
#[derive(Debug, Clone, PartialEq)]
pub struct IntervalJoinSpec {
    /// Inner, left, right or full. Unmatched rows are emitted when they are evicted.
    pub join_type: JoinType,
    /// Indices of the equi-join keys as (left, right); may be empty.
    pub on: Vec<(usize, usize)>,
    /// Index of the left side's time column.
    pub left_time: usize,
    /// Index of the right side's time column.
    pub right_time: usize,
    /// The minimum of `left.time - right.time`, in milliseconds.
    pub lower_ms: i64,
    /// The maximum of `left.time - right.time`, in milliseconds.
    pub upper_ms: i64,
    /// The residual predicate, over the left and then the right columns.
    pub filter: Option<PhysicalExprRef>,
}

fields!(IntervalJoinSpec { join_type, on, left_time, right_time, lower_ms, upper_ms, filter });

impl IntervalJoinSpec {
    fn condition(&self) -> Condition<'_> {
        Condition { on: &self.on, filter: self.filter.as_ref() }
    }

    fn times<'a>(&self, inputs: &'a [SchemaRef]) -> [&'a str; 2] {
        [inputs[0].field(self.left_time).name(), inputs[1].field(self.right_time).name()]
    }
}

impl Spec for IntervalJoinSpec {
    fn facts(&self) -> Facts {
        Facts::join("IntervalJoin", "rows within the interval", self.join_type, &self.on)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&[self.left_time], &node.inputs[0], "a left time")?;
        check_columns(&[self.right_time], &node.inputs[1], "a right time")?;
        self.condition().check(node)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let (condition, times) = (self.condition().explain(inputs), self.times(inputs).join(" - "));
        let (lower, upper) = (describe_ms(self.lower_ms), describe_ms(self.upper_ms));
        format!("{} on {condition}, {times} between {lower} and {upper}", self.join_type)
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let [keys, filter] = self.condition().signature(inputs);
        let times = self.times(inputs).join("-");
        let bounds = format!("{}..{}", self.lower_ms, self.upper_ms);
        vec![
            "interval-join".to_owned(),
            canonical::join_type(self.join_type),
            keys,
            times,
            bounds,
            filter,
        ]
    }
}
