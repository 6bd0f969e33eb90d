//! The spec of `WindowJoin`.

use arrow::datatypes::SchemaRef;
use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::check::check_columns;
use crate::graph::explain::{list, names};
use crate::graph::fields::fields;
use crate::graph::identity::canonical;
use crate::graph::join::Condition;
use crate::graph::{Facts, OperatorNode, Spec};

/// A join of rows in the same window.
///
/// Output columns: left, then right; semi and anti joins have only one side's columns. `filter` is
/// over the left and right columns for every join type.
#[derive(Debug, Clone, PartialEq)]
pub struct WindowJoinSpec {
    /// Inner, outer, semi or anti.
    pub join_type: JoinType,
    /// Indices of the equi-join keys as (left, right), excluding the window bounds.
    pub on: Vec<(usize, usize)>,
    /// Indices of `window_start` and `window_end` on the left.
    pub left_window: (usize, usize),
    /// Indices of `window_start` and `window_end` on the right.
    pub right_window: (usize, usize),
    /// The residual predicate.
    pub filter: Option<PhysicalExprRef>,
}

fields!(WindowJoinSpec { join_type, on, left_window, right_window, filter });

impl WindowJoinSpec {
    fn condition(&self) -> Condition<'_> {
        Condition { on: &self.on, filter: self.filter.as_ref() }
    }
}

impl Spec for WindowJoinSpec {
    fn facts(&self) -> Facts {
        Facts::join("WindowJoin", "rows of open windows", self.join_type, &self.on)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        for ((start, end), side) in [self.left_window, self.right_window].iter().zip(&node.inputs) {
            check_columns(&[*start, *end], side, "a window")?;
        }
        self.condition().check(node)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let window = |(start, end), side: usize| list(names(&[start, end], &inputs[side]));
        let (left, right) = (window(self.left_window, 0), window(self.right_window, 1));
        let (kind, condition) = (self.join_type, self.condition().explain(inputs));
        format!("{kind} on the window and {condition}; windows [{left}) and [{right})")
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let [keys, filter] = self.condition().signature(inputs);
        vec!["window-join".to_owned(), canonical::join_type(self.join_type), keys, filter]
    }
}
