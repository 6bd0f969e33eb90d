//! The spec of `ConvertWatermark`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::check_appended;
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec};
use crate::time::Zone;

/// Converts the watermark from the local time of one zone to that of another. A watermark of
/// instants is in UTC.
///
/// Output columns: those of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConvertWatermarkSpec {
    /// The zone of the input watermark.
    pub from: Zone,
    /// The zone of the output watermark.
    pub to: Zone,
}

fields!(ConvertWatermarkSpec { from, to });

impl Spec for ConvertWatermarkSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("ConvertWatermark")
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_appended(node, 0)
    }

    fn explain(&self, _inputs: &[SchemaRef]) -> String {
        format!("from {} to {}", self.from, self.to)
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        vec!["convert-watermark".to_owned(), self.from.to_string(), self.to.to_string()]
    }
}
