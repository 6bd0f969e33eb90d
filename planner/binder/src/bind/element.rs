//! Plans `array[n]`, `array[from:to]`, and `map[key]` with a key that is not a literal.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawFieldAccessExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, GetFieldAccess, ScalarUDF, lit};
use rainstorm_core::semantics::Semantics;
use rainstorm_functions::{Registry, function_for};

/// Plans subscripts with the registry's functions, which accept any expression as the index.
/// DataFusion looks up a map key like a field name, which must be a literal. It also turns
/// `ARRAY_AGG(…)[n]` into `NTH_VALUE`, which accepts only literals and lacks DISTINCT.
#[derive(Debug)]
pub(super) struct ElementPlanner {
    /// Returns the values under a key, as an array.
    values: Arc<ScalarUDF>,
    /// Returns an element of an array.
    element: Arc<ScalarUDF>,
    /// Returns elements of an array.
    slice: Arc<ScalarUDF>,
}

impl ElementPlanner {
    /// Creates the planner, if the registry has the functions that it needs.
    pub(super) fn new(functions: &Registry, semantics: Semantics) -> Option<Self> {
        let function = |name| functions.udf(name).ok();
        Some(Self {
            values: function("map_extract")?,
            element: function(function_for("array_element", semantics))?,
            slice: function("array_slice")?,
        })
    }
}

impl ExprPlanner for ElementPlanner {
    fn plan_field_access(
        &self,
        access: RawFieldAccessExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawFieldAccessExpr>> {
        let RawFieldAccessExpr { expr, field_access } = access;
        Ok(PlannerResult::Planned(match (field_access, expr.get_type(schema)?) {
            (GetFieldAccess::ListIndex { key }, DataType::List(_)) => {
                self.element.call(vec![expr, *key])
            }
            (GetFieldAccess::ListRange { start, stop, stride }, DataType::List(_)) => {
                self.slice.call(vec![expr, *start, *stop, *stride])
            }
            (GetFieldAccess::ListIndex { key }, DataType::Map(..))
                if !matches!(*key, Expr::Literal(..)) =>
            {
                let values = self.values.call(vec![expr, *key]);
                self.element.call(vec![values, lit(1_i64)])
            }
            (field_access, _) => {
                let access = RawFieldAccessExpr { expr, field_access };
                return Ok(PlannerResult::Original(access));
            }
        }))
    }
}
