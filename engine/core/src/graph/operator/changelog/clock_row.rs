//! The spec of `ClockRow`.

use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::check::ensure;
use crate::graph::explain::{list, sql};
use crate::graph::fields::fields;
use crate::graph::identity::canonical;
use crate::graph::{ColumnOrigins, Facts, OperatorNode, Spec};

/// Emits one row with a value of the current time, and replaces that row when the value changes.
///
/// Its input has no rows, and only keeps it running.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct ClockRowSpec {
    /// An expression that uses no column.
    pub value: PhysicalExprRef,
}

fields!(ClockRowSpec { value });

// The derived implementation does not compile for a field of type `Arc<dyn _>`.
impl PartialEq for ClockRowSpec {
    fn eq(&self, other: &Self) -> bool {
        *self.value == *other.value
    }
}

impl Spec for ClockRowSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("ClockRow", "its row", &[]).with(ColumnOrigins::Moved(Vec::new()))
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        let found = node.output.fields().len();
        ensure(found == 1, || format!("an operator has {found} columns, expected 1"))
    }

    fn explain(&self, _inputs: &[SchemaRef]) -> String {
        list(sql(std::slice::from_ref(&self.value)))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec!["clock row".to_owned(), canonical::expression(&self.value, inputs)]
    }
}
