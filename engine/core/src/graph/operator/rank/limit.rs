//! The spec of `Limit`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec};

/// `LIMIT` and `OFFSET` without `ORDER BY`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LimitSpec {
    /// The number of rows to skip.
    pub offset: u64,
    /// The number of rows to emit after that.
    pub count: u64,
}

fields!(LimitSpec { offset, count });

impl Spec for LimitSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("Limit", "a count", &[]).by_order(true)
    }

    fn check(&self, _node: &OperatorNode) -> Result<()> {
        Ok(())
    }

    fn explain(&self, _inputs: &[SchemaRef]) -> String {
        let count = if self.count == u64::MAX { "all".to_owned() } else { self.count.to_string() };
        if self.offset == 0 { count } else { format!("{count} after {}", self.offset) }
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        vec![format!("limit {} {}", self.offset, self.count)]
    }
}
