//! Plans decimal divisions that DataFusion cannot type.
//!
//! DataFusion derives the type of a division by having Arrow divide empty arrays. That fails if the
//! divisor has a large scale, as the product of two prices does.

use std::sync::Arc;

use arrow::array::new_empty_array;
use arrow::compute::kernels::numeric::div;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::type_coercion::binary::BinaryTypeCoercer;
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, ScalarUDF};

use super::{Arithmetic, Checked, is_decimal};

/// Replaces such a division with the checked function before type coercion.
#[derive(Debug)]
pub(crate) struct LongQuotients;

impl ExprPlanner for LongQuotients {
    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        if expr.op.to_string() != Operator::Divide.to_string() {
            return Ok(PlannerResult::Original(expr));
        }
        Ok(match long_quotient(&expr, schema) {
            Some(quotient) => PlannerResult::Planned(quotient),
            None => PlannerResult::Original(expr),
        })
    }
}

/// Returns the checked call if Arrow cannot type the division. Other errors in the operands are
/// reported later, when the operator is coerced.
fn long_quotient(expr: &RawBinaryExpr, schema: &DFSchema) -> Option<Expr> {
    let right = expr.right.get_type(schema).ok().filter(is_decimal)?;
    let left = expr.left.get_type(schema).ok()?;
    // Both sides are coerced to decimals as for an addition.
    let added = BinaryTypeCoercer::new(&left, &Operator::Plus, &right);
    let (left, right) = added.get_input_types().ok()?;
    if !is_decimal(&left) || div(&new_empty_array(&left), &new_empty_array(&right)).is_ok() {
        return None;
    }
    let left = expr.left.clone().cast_to(&left, schema).ok()?;
    let right = expr.right.clone().cast_to(&right, schema).ok()?;
    let function = Arc::new(ScalarUDF::from(Checked::new(Arithmetic::Divide)));
    Some(Expr::ScalarFunction(ScalarFunction::new_udf(function, vec![left, right])))
}
