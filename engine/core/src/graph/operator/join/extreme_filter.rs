//! The spec of `ExtremeFilter`.

use arrow::datatypes::SchemaRef;

use crate::graph::check::{check_appended, check_columns};
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec, Window};
use crate::{Error, Result};

/// Drops rows that cannot have the maximum or the minimum of their tumbling window. It stands before a
/// join of rows with that extreme, and changes no result, so a [dataflow](crate::graph::JobGraph::dataflow)
/// leaves it out.
///
/// Output columns: those of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExtremeFilterSpec {
    /// Index of the column of numbers.
    pub value: usize,
    /// Whether the join wants the maximum.
    pub is_maximum: bool,
    /// Index of the event-time column.
    pub time: usize,
    /// The windows.
    pub window: Window,
    /// Only a row that lies strictly between these distances from the start of its window is dropped.
    /// Others can also join the extreme of another window.
    pub between_ms: [i64; 2],
}

fields!(ExtremeFilterSpec { value, is_maximum, time, window, between_ms });

impl Spec for ExtremeFilterSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("ExtremeFilter")
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        if !matches!(self.window, Window::Tumble { .. }) {
            return Err(Error::Invalid("ExtremeFilter needs tumbling windows".to_owned()));
        }
        self.window.validate()?;
        check_columns(&[self.value, self.time], &node.inputs[0], "a column of ExtremeFilter")?;
        check_appended(node, 0)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let [value, time] = [self.value, self.time].map(|column| inputs[0].field(column).name());
        let function = if self.is_maximum { "max" } else { "min" };
        format!("rows that may have {function}({value}) in {} of {time}", self.window)
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        vec!["extreme-filter".to_owned()]
    }
}
