//! The spec of `ChangelogNormalize`.

use std::time::Duration;

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names, terse};
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec};

/// Stores the rows of a source by key, so that each retraction equals the row that it retracts.
///
/// Of a retraction in the input, only the key is used. The output has the columns of the input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangelogNormalizeSpec {
    /// Indices of the key columns.
    pub keys: Vec<usize>,
    /// Whether an insertion replaces the row of its key. Otherwise a key can have several rows.
    pub replaces: bool,
    /// Overrides the job's state TTL; zero means no expiry.
    pub ttl: Option<Duration>,
}

fields!(ChangelogNormalizeSpec { keys, replaces, ttl });

impl Spec for ChangelogNormalizeSpec {
    fn facts(&self) -> Facts {
        let state = if self.replaces { "the last row of every key" } else { "every row" };
        Facts::keeping("ChangelogNormalize", state, &self.keys).by_order(true)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_appended(node, 0)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        format!("key [{}]", list(names(&self.keys, &inputs[0])))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let kind = if self.replaces { "normalize upserts" } else { "normalize retractions" };
        vec![kind.to_owned(), terse(names(&self.keys, &inputs[0]))]
    }
}
