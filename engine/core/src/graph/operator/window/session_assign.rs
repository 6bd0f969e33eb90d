//! The spec of `SessionAssign`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::check_columns;
use crate::graph::explain::{list, names, terse};
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec};
use crate::wording::describe_ms;

/// Session windows over an append-only stream.
///
/// Output columns: those of the input, then `window_start`, `window_end` and `window_time`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionAssignSpec {
    /// Indices of the key columns; each key has sessions of its own.
    pub keys: Vec<usize>,
    /// Index of the event-time column.
    pub time: usize,
    /// The positive gap after its last row at which a session ends, in milliseconds. A row at
    /// exactly that time still extends the session.
    pub gap_ms: i64,
}

fields!(SessionAssignSpec { keys, time, gap_ms });

impl Spec for SessionAssignSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("SessionAssign", "rows of open windows", &self.keys)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_columns(&[self.time], &node.inputs[0], "an event time")
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let (gap, time) = (describe_ms(self.gap_ms), inputs[0].field(self.time).name());
        format!("{gap} of {time}, keys [{}]", list(names(&self.keys, &inputs[0])))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let time = inputs[0].field(self.time).name().clone();
        vec![format!("session {}", self.gap_ms), time, terse(names(&self.keys, &inputs[0]))]
    }
}
