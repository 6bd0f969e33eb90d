//! The spec of `PythonCall`.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::check::check_appended;
use crate::graph::explain::{list, sql};
use crate::graph::fields::{Fields, Reader, Value, fields, unknown};
use crate::graph::identity::{canonical, hash_of};
use crate::graph::{Facts, OperatorNode, Spec};
use crate::python::{HANDLER, PythonFunction};

/// Appends the result of a Python function to each row.
///
/// Output columns: those of the input, the result and, if the function has a dead-letter table, whether
/// the call has succeeded.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct PythonCallSpec {
    /// The function.
    pub function: Arc<PythonFunction>,
    /// Its arguments, which have the types of its parameters.
    pub arguments: Vec<PhysicalExprRef>,
    /// Selects the rows for which it is called. The others get NULL.
    pub condition: Option<PhysicalExprRef>,
    /// Whether it is called for retractions too. Otherwise a `Materialize` must supply their values.
    pub repeats: bool,
}

fields!(PythonCallSpec { function, arguments, condition, repeats });

impl Fields for Arc<PythonFunction> {
    fn write(&self, values: &mut Vec<Value>) {
        serde_json::json!(**self).to_string().write(values);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        serde_json::from_str(&String::read(reader)?).map(Self::new).map_err(unknown)
    }
}

impl Spec for PythonCallSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("PythonCall")
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_appended(node, 1 + usize::from(self.function.dead_letter_table().is_some()))
    }

    fn explain(&self, _inputs: &[SchemaRef]) -> String {
        let condition = sql(self.condition.as_slice()).map(|it| format!(" if {it}")).next();
        format!(
            "{}({}){}",
            self.function.name,
            list(sql(&self.arguments)),
            condition.unwrap_or_default()
        )
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let PythonFunction { name, code, is_strict, options, .. } = &*self.function;
        let handler = options.get(HANDLER.key).unwrap_or(name);
        vec![
            format!("python {handler} {:016x} {is_strict}", hash_of(code, [])),
            canonical::expressions(&self.arguments, inputs),
            canonical::optional(self.condition.as_ref(), inputs),
        ]
    }
}
