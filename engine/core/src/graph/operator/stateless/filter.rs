//! The spec of `Filter`.

use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::identity::canonical;
use crate::graph::{Facts, OperatorNode, Spec};
use crate::wording::expression_sql;

/// The predicate.
pub type FilterSpec = PhysicalExprRef;

impl Spec for FilterSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("Filter")
    }

    fn check(&self, _node: &OperatorNode) -> Result<()> {
        Ok(())
    }

    fn explain(&self, _inputs: &[SchemaRef]) -> String {
        expression_sql(self)
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec!["filter".to_owned(), canonical::expression(self, inputs)]
    }
}
