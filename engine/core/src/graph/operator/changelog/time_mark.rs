//! The spec of `TimeMark`.

use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names, sql, terse};
use crate::graph::fields::fields;
use crate::graph::identity::canonical;
use crate::graph::{Facts, OperatorNode, Spec};

/// Appends the value of a comparison with the current time, and updates a row when that value changes.
///
/// Output columns: those of the input, then the value.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct TimeMarkSpec {
    /// Indices of the partitioning columns.
    pub keys: Vec<usize>,
    /// A predicate whose value for a row changes at most once as time passes.
    pub predicate: PhysicalExprRef,
}

fields!(TimeMarkSpec { keys, predicate });

// The derived implementation does not compile for a field of type `Arc<dyn _>`.
impl PartialEq for TimeMarkSpec {
    fn eq(&self, other: &Self) -> bool {
        (&self.keys, &self.predicate) == (&other.keys, &other.predicate)
    }
}

impl Spec for TimeMarkSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("TimeMark", "rows until their time has passed", &self.keys)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_appended(node, 1)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let predicate = list(sql(std::slice::from_ref(&self.predicate)));
        format!("keys [{}], {predicate}", list(names(&self.keys, &inputs[0])))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec![
            "time mark".to_owned(),
            terse(names(&self.keys, &inputs[0])),
            canonical::expression(&self.predicate, inputs),
        ]
    }
}
