//! The spec of `TimeFilter`.

use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names, sql, terse};
use crate::graph::fields::fields;
use crate::graph::identity::canonical;
use crate::graph::{Facts, OperatorNode, Spec};

/// Keeps the rows that satisfy a comparison with the current time, as that time advances.
///
/// Output columns: those of the input.
#[derive(Debug, Clone)]
pub struct TimeFilterSpec {
    /// Indices of the partitioning columns.
    pub keys: Vec<usize>,
    /// A row's time: a deterministic timestamp, date or integer.
    pub value: PhysicalExprRef,
    /// An expression of the same type that uses no column, and grows with the current time.
    pub bound: PhysicalExprRef,
    /// Whether a row leaves the result when the bound passes it. Otherwise it enters the result.
    pub expires: bool,
    /// Whether the bound has passed a row as soon as it equals the row's time.
    pub is_inclusive: bool,
}

fields!(TimeFilterSpec { keys, value, bound, expires, is_inclusive });

// The derived implementation does not compile for a field of type `Arc<dyn _>`.
impl PartialEq for TimeFilterSpec {
    fn eq(&self, other: &Self) -> bool {
        (&self.keys, &self.value, &self.bound, self.comparison())
            == (&other.keys, &other.value, &other.bound, other.comparison())
    }
}

impl TimeFilterSpec {
    fn comparison(&self) -> &'static str {
        match (self.expires, self.is_inclusive) {
            (true, true) => ">",
            (true, false) => ">=",
            (false, true) => "<=",
            (false, false) => "<",
        }
    }
}

impl Spec for TimeFilterSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("TimeFilter", "rows until their time has passed", &self.keys)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_appended(node, 0)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let sides: Vec<_> = sql(&[self.value.clone(), self.bound.clone()]).collect();
        let predicate = sides.join(&format!(" {} ", self.comparison()));
        format!("keys [{}], {predicate}", list(names(&self.keys, &inputs[0])))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        vec![
            format!("time filter {}", self.comparison()),
            terse(names(&self.keys, &inputs[0])),
            canonical::expression(&self.value, inputs),
            canonical::expression(&self.bound, inputs),
        ]
    }
}
