//! The spec of `Project`.

use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::Column;

use crate::Result;
use crate::graph::check::ensure;
use crate::graph::explain::{list, sql};
use crate::graph::identity::canonical;
use crate::graph::{ColumnOrigins, Facts, OperatorNode, Spec};

/// One expression for each output column.
pub type ProjectSpec = Vec<PhysicalExprRef>;

impl Spec for ProjectSpec {
    fn facts(&self) -> Facts {
        let origins = self.iter().map(|expr| expr.downcast_ref::<Column>().map(Column::index));
        Facts::stateless("Project").with(ColumnOrigins::Moved(origins.collect()))
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        let columns = node.output.fields().len();
        ensure(self.len() == columns, || {
            format!("{} expressions for {columns} columns", self.len())
        })
    }

    fn explain(&self, _inputs: &[SchemaRef]) -> String {
        list(sql(self))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec!["project".to_owned(), canonical::expressions(self, inputs)]
    }
}
