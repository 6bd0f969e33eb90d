//! The first rows that come.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec};

/// LIMIT and OFFSET of rows that come in any order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LimitSpec {
    /// How many rows are left out first.
    pub offset: u64,
    /// How many rows are passed on after that.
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
