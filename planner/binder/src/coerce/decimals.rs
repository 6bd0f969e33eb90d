//! Gives arithmetic on decimals the result types of the dialect.
//!
//! ```text
//! a / b    =>    decimal_chain_v2('/', a, b)
//! ```
//!
//! Binding does this where it can, because it casts the rows of VALUES to the types that it sees,
//! and rejects operations that Arrow cannot type. Some operands get their types only in the
//! analyzer, which therefore looks at every operation again.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator, binary_expr, lit};
use rainstorm_core::semantics::{Dialect, Semantics, SemanticsVersion};
use rainstorm_functions::DecimalRules;
use sqlparser::ast::BinaryOperator;

use super::type_hints::is_link;

/// Rewrites an operation whose operands have their final types.
pub fn type_decimal_operations(
    expr: Expr,
    schema: &DFSchema,
    semantics: Semantics,
) -> Transformed<Expr> {
    let rewritten = DecimalOperations::new(semantics).and_then(|operations| match &expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            operations.call(left, *op, right, schema)
        }
        Expr::Literal(ScalarValue::Decimal128(..), _) => {
            operations.typed_literal(&expr, Operator::Plus)
        }
        other => operations.dissolved(other, schema),
    });
    rewritten.map_or_else(|| Transformed::no(expr), Transformed::yes)
}

/// Plans the operations on decimals.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DecimalOperations(DecimalRules);

impl DecimalOperations {
    /// Returns `None` if DataFusion's types apply.
    pub(crate) fn new(semantics: Semantics) -> Option<Self> {
        (semantics.version >= SemanticsVersion::V2).then_some(Self(DecimalRules(semantics.dialect)))
    }

    /// Returns the call for an operation, if it needs one.
    fn call(self, left: &Expr, op: Operator, right: &Expr, schema: &DFSchema) -> Option<Expr> {
        if !self.0.cover(op) {
            return None;
        }
        let literals = [left, right].map(|operand| self.typed_literal(operand, op));
        let (left, right) =
            (literals[0].as_ref().unwrap_or(left), literals[1].as_ref().unwrap_or(right));
        let right_type = right.get_type(schema).ok().filter(is_exact)?;
        let extends_chain = DecimalRules::parts(left).is_some();
        if !extends_chain && !self.0.differ(&left.get_type(schema).ok()?, op, &right_type) {
            return None;
        }
        Some(self.0.call(self.left_operand(left, schema), op, right.clone()))
    }

    /// Types a literal as Flink does: an integer is INT if it fits, and the zero in `0.5` counts as
    /// a digit. In the default dialect that zero matters only for the scale of a quotient.
    fn typed_literal(self, operand: &Expr, op: Operator) -> Option<Expr> {
        match *operand.as_literal()? {
            ScalarValue::Int64(Some(number)) if matches!(operand, Expr::Literal(..)) => {
                i32::try_from(number).ok().map(lit)
            }
            ScalarValue::Decimal128(number, precision @ ..DECIMAL128_MAX_PRECISION, scale)
                if i16::from(precision) == i16::from(scale)
                    && (op == Operator::Divide || self.0.0 == Dialect::Flink) =>
            {
                Some(lit(ScalarValue::Decimal128(number, precision + 1, scale)))
            }
            _ => None,
        }
    }

    /// Makes a product part of the call, where a BIGINT has 19 digits and not DataFusion's 20. A
    /// quotient could otherwise have a smaller scale than in Flink.
    fn left_operand(self, operand: &Expr, schema: &DFSchema) -> Expr {
        let is_exact = |operand: &Expr| operand.get_type(schema).is_ok_and(|it| is_exact(&it));
        match operand {
            Expr::BinaryExpr(BinaryExpr { left, op: op @ Operator::Multiply, right })
                if operand.get_type(schema).is_ok_and(|it| it.is_decimal())
                    && is_exact(left)
                    && is_exact(right) =>
            {
                self.0.call(self.left_operand(left, schema), *op, right.as_ref().clone())
            }
            other => other.clone(),
        }
    }

    /// Replans a call if it has an operand that only seemed to be a decimal or an integer.
    fn dissolved(self, call: &Expr, schema: &DFSchema) -> Option<Expr> {
        let (operators, operands) = DecimalRules::parts(call)?;
        call.get_type(schema).ok().filter(DataType::is_floating)?;
        let step = |left: Expr, (op, right): (Operator, &Expr)| {
            self.call(&left, op, right, schema)
                .unwrap_or_else(|| binary_expr(left, op, right.clone()))
        };
        let (first, others) = operands.split_first()?;
        Some(operators.into_iter().zip(others).fold(first.clone(), step))
    }
}

impl ExprPlanner for DecimalOperations {
    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let op = match expr.op {
            _ if is_long(&expr.left) => None,
            BinaryOperator::Plus => Some(Operator::Plus),
            BinaryOperator::Minus => Some(Operator::Minus),
            BinaryOperator::Multiply => Some(Operator::Multiply),
            BinaryOperator::Divide => Some(Operator::Divide),
            BinaryOperator::Modulo => Some(Operator::Modulo),
            _ => None,
        };
        let call = op.and_then(|op| self.call(&expr.left, op, &expr.right, schema));
        Ok(call.map_or(PlannerResult::Original(expr), PlannerResult::Planned))
    }
}

fn is_exact(data_type: &DataType) -> bool {
    data_type.is_signed_integer() || matches!(data_type, DataType::Decimal128(..) | DataType::Null)
}

/// Returns whether a chain is so long that typing it at each operation would take quadratic time.
fn is_long(mut chain: &Expr) -> bool {
    while let Expr::BinaryExpr(operation) = chain {
        chain = &operation.left;
    }
    is_link(chain)
}
