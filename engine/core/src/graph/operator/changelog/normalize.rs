//! The spec of `ChangelogNormalize`.

use std::time::Duration;

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::{check_appended, check_columns, ensure};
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
    /// The key columns by which the input is partitioned.
    pub partition_by: Vec<usize>,
    /// If a key has several rows, a retraction prefers one that equals it in these columns.
    pub preferred: Vec<usize>,
    /// Whether an insertion replaces the row of its key. Otherwise a key can have several rows.
    pub replaces: bool,
    /// Overrides the job's state TTL; zero means no expiry.
    pub ttl: Option<Duration>,
}

fields!(ChangelogNormalizeSpec { keys, partition_by, preferred, replaces, ttl });

impl Spec for ChangelogNormalizeSpec {
    fn facts(&self) -> Facts {
        let state = if self.replaces { "the last row of every key" } else { "every row" };
        Facts::keeping("ChangelogNormalize", state, &self.partition_by).by_order(true)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_columns(&self.preferred, &node.inputs[0], "a preferred column")?;
        let is_subset = self.partition_by.iter().all(|column| self.keys.contains(column));
        ensure(is_subset, || "rows are partitioned by a column that is no key".to_owned())?;
        check_appended(node, 0)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        format!("key [{}]", list(names(&self.keys, &inputs[0])))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let kind = if self.replaces { "normalize upserts" } else { "normalize retractions" };
        let columns = |columns| terse(names(columns, &inputs[0]));
        vec![kind.to_owned(), columns(&self.keys), columns(&self.partition_by)]
    }
}
