//! The spec of `ChangelogSession`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::fields::fields;
use crate::graph::operator::SessionAssignSpec;
use crate::graph::{Facts, OperatorNode, Spec};

/// Session windows over changelog records.
///
/// Output columns: those of the input, then `window_start`, `window_end`, `window_time` and the
/// time at which the session closed. Only that last time is guaranteed to be above the watermark.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangelogSessionSpec {
    /// The keys, time column and gap of the sessions.
    pub sessions: SessionAssignSpec,
    /// Index of the row kind column. In the output it is always `+I`.
    pub kind: usize,
}

fields!(ChangelogSessionSpec { sessions, kind });

impl Spec for ChangelogSessionSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("ChangelogSession", "rows of open windows", &self.sessions.keys)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        self.sessions.check(node)?;
        check_columns(&[self.kind], &node.inputs[0], "a kind")?;
        check_appended(node, 4)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        self.sessions.explain(inputs)
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        [vec!["changes".to_owned()], self.sessions.signature(inputs)].concat()
    }
}
