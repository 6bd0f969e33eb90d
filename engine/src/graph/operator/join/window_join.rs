//! Joins of rows of the same window.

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

/// Output columns: the left ones, then the right ones; for semi and anti joins only one side's.
/// `filter` is over left ++ right columns whatever the join type.
#[derive(Debug, Clone, PartialEq)]
pub struct WindowJoinSpec {
    /// Inner, outer, semi or anti.
    pub join_type: JoinType,
    /// Indices of the equal columns as (left, right), without the window's.
    pub on: Vec<(usize, usize)>,
    /// Indices of `window_start` and `window_end` on the left.
    pub left_window: (usize, usize),
    /// Indices of `window_start` and `window_end` on the right.
    pub right_window: (usize, usize),
    /// What else must hold.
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
