//! The spec of `LookupJoin`.

use arrow::datatypes::SchemaRef;
use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::fields::fields;
use crate::graph::identity::canonical;
use crate::graph::join::Condition;
use crate::graph::{Facts, OperatorNode, RequiredDistribution, Spec};

/// The input port of the table, which is read completely before the stream.
#[doc(hidden)]
pub const LOOKUP_TABLE: usize = 1;

/// A join of a stream with a bounded table.
///
/// Output columns: the stream's (left), then the table's.
#[derive(Debug, Clone, PartialEq)]
pub struct LookupJoinSpec {
    /// Inner or left.
    pub join_type: JoinType,
    /// Indices of the equi-join keys as (stream, table).
    pub on: Vec<(usize, usize)>,
    /// The residual predicate, over the stream's and then the table's columns.
    pub filter: Option<PhysicalExprRef>,
}

fields!(LookupJoinSpec { join_type, on, filter });

impl LookupJoinSpec {
    fn condition(&self) -> Condition<'_> {
        Condition { on: &self.on, filter: self.filter.as_ref() }
    }
}

impl Spec for LookupJoinSpec {
    fn facts(&self) -> Facts {
        Facts {
            needs: RequiredDistribution::WholeTable,
            state: Some("the table"),
            ..Facts::stateless("LookupJoin")
        }
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        self.condition().check(node)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        format!("{} on {}", self.join_type, self.condition().explain(inputs))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let [keys, filter] = self.condition().signature(inputs);
        vec!["lookup-join".to_owned(), canonical::join_type(self.join_type), keys, filter]
    }
}
