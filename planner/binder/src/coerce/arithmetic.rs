//! Replaces arithmetic operators with functions that fail on overflow.
//!
//! ```text
//! a + b    =>    checked_add(a, b)
//! ```
//!
//! DataFusion's operators wrap around, and their option to fail instead is lost when a plan is sent
//! to a worker. One bottom-up traversal carries the types along, because asking each level of a
//! long sum for its type would take quadratic time.
//! See <https://github.com/apache/datafusion/issues/17539>
//! and <https://github.com/apache/datafusion/issues/24614>.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::type_coercion::binary::BinaryTypeCoercer;
use datafusion::logical_expr::{
    BinaryExpr, Cast, Expr, ExprSchemable, LogicalPlan, Operator, binary_expr, when,
};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_functions::{
    Arithmetic, CHECKED_CHAIN, Conversion, DecimalRules, EQUAL_NANS, LINK, Registry,
    chain_operators, operators_of_chain,
};
use rainstorm_parser::settings::Overflow;
use rainstorm_parser::visit::Rewrite;

use super::type_hints::is_link;
use crate::normalize::chains::balance_chains;
use crate::walk::each_expression;

/// Adds overflow checks to a coerced plan. With [`Overflow::Wrap`], integers are left unchecked.
///
/// # Errors
/// If the type of an expression cannot be derived.
pub fn check_overflow(
    plan: LogicalPlan,
    functions: &Registry,
    overflow: Overflow,
) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_up(|plan| {
        each_expression(plan, |expr, schema| {
            let walked = Walk { functions, schema, overflow }.expr(expr)?.0;
            walked.transform_data(balance_chains)
        })
    })?;
    Ok(rewritten.data)
}

/// Turns the checked functions in a node back into operators, for EXPLAIN.
pub fn restore_operators(plan: LogicalPlan) -> Result<LogicalPlan> {
    let written = plan.replace_expressions(|expr| {
        expr.rewrite_up(|expr| {
            if let Some(cast) = Conversion::written(&expr) {
                return Ok(Transformed::yes(cast));
            }
            if let Some((operators, [first, others @ ..])) = DecimalRules::parts(&expr) {
                let steps = operators.into_iter().zip(others.iter().cloned());
                let step = |left, (op, right)| binary_expr(left, op, right);
                return Ok(Transformed::yes(steps.fold(first.clone(), step)));
            }
            let Expr::ScalarFunction(call) = &expr else { return Ok(Transformed::no(expr)) };
            Ok(match (Arithmetic::of(call.func.name()), operators_of(call)) {
                _ if call.func.name() == EQUAL_NANS => {
                    Transformed::yes(call.args.first().cloned().unwrap_or_default())
                }
                (Some(Arithmetic::Negate), _) => {
                    let operand = call.args.first().cloned().unwrap_or_default();
                    Transformed::yes(Expr::Negative(Box::new(operand)))
                }
                (_, Some((operators, operands))) => {
                    Transformed::yes(with_operators(&operators, operands))
                }
                _ => Transformed::no(expr),
            })
        })
    })?;
    Ok(written.data)
}

/// Returns the operators and operands that a checked call replaced.
fn operators_of(call: &ScalarFunction) -> Option<(Vec<Arithmetic>, &[Expr])> {
    if call.func.name() == CHECKED_CHAIN {
        let (Expr::Literal(written, _), operands) = call.args.split_first()? else { return None };
        return Some((operators_of_chain(written)?, operands));
    }
    let arithmetic = Arithmetic::of(call.func.name())?;
    let operators = vec![arithmetic; call.args.len().checked_sub(1)?];
    (arithmetic != Arithmetic::Negate).then_some((operators, call.args.as_slice()))
}

fn with_operators(operators: &[Arithmetic], operands: &[Expr]) -> Expr {
    let mut operands = operands.iter().cloned();
    let first = operands.next().unwrap_or_default();
    operators.iter().zip(operands).fold(first, |left, (arithmetic, right)| {
        Expr::BinaryExpr(BinaryExpr::new(Box::new(left), arithmetic.operator(), Box::new(right)))
    })
}

/// The length at which a chain of unchecked operators becomes one call, because plans sent to
/// workers have a nesting limit. Shorter chains are faster as plain operators.
const LONG_CHAIN: usize = 16;

struct Walk<'a> {
    functions: &'a Registry,
    schema: &'a DFSchema,
    overflow: Overflow,
}

/// An expression, and its type if the traversal has derived it.
type Typed = (Transformed<Expr>, Option<DataType>);

impl Walk<'_> {
    fn expr(&self, expr: Expr) -> Result<Typed> {
        match expr {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) if is_arithmetic(op) => {
                let (left, left_type) = self.typed(*left)?;
                let (right, right_type) = self.typed(*right)?;
                let inside = left.transformed || right.transformed;
                let data_type =
                    BinaryTypeCoercer::new(&left_type, &op, &right_type).get_result_type().ok();
                let arithmetic = Arithmetic::of_operator(op, &left_type, &right_type)
                    .filter(|_| self.is_checked(&left_type));
                let (left, right) = (left.data, right.data);
                let wraps = self.overflow == Overflow::Wrap && left_type.is_integer();
                if wraps && op == Operator::Divide && left_type == right_type {
                    return Ok((
                        Transformed::yes(wrapping_quotient(left, right, &left_type)?),
                        data_type,
                    ));
                }
                let are_floats = left_type.is_floating() && left_type == right_type;
                let is_time = matches!(left_type, DataType::Timestamp(..) | DataType::Date32);
                if (are_floats || (is_time && is_interval(&right)))
                    && let Some(symbol) = Arithmetic::of_symbol(op)
                {
                    return Ok((self.long_chain(symbol, left, right, inside)?, data_type));
                }
                if let Some(arithmetic) = arithmetic {
                    let checked = self.chain(arithmetic, left, right)?;
                    return Ok((Transformed::yes(checked), data_type));
                }
                let same = BinaryExpr::new(Box::new(left), op, Box::new(right));
                Ok((Transformed::new_transformed(Expr::BinaryExpr(same), inside), data_type))
            }
            Expr::Negative(inner) => {
                let (inner, data_type) = self.typed(*inner)?;
                if !data_type.is_integer() || !self.is_checked(&data_type) {
                    let same = inner.update_data(|inner| Expr::Negative(Box::new(inner)));
                    return Ok((same, Some(data_type)));
                }
                let negated = self.call(Arithmetic::Negate, vec![inner.data])?;
                Ok((Transformed::yes(negated), Some(data_type)))
            }
            Expr::ScalarFunction(call)
                if call.func.name() == "abs" && self.overflow == Overflow::Wrap =>
            {
                self.wrapping_magnitude(call)
            }
            Expr::ScalarFunction(mut link) if link.func.name() == LINK => {
                // The link is no longer needed.
                let (inner, data_type) = self.expr(link.args.swap_remove(0))?;
                Ok((Transformed::yes(inner.data), data_type))
            }
            // A cast to the same type is a type hint of ours, or is redundant anyway.
            Expr::Cast(cast) if is_operation(&cast.expr) || is_link(&cast.expr) => {
                let data_type = cast.field.data_type().clone();
                let (inner, from) = self.typed(*cast.expr)?;
                if from == data_type {
                    return Ok((Transformed::yes(inner.data), Some(data_type)));
                }
                let cast = |inner| Expr::Cast(Cast { expr: Box::new(inner), field: cast.field });
                Ok((inner.update_data(cast), Some(data_type)))
            }
            other => Ok((other.map_children(|child| Ok(self.expr(child)?.0))?, None)),
        }
    }

    /// Returns the wrapping ABS of an integer, which maps the minimum value to itself.
    fn wrapping_magnitude(&self, mut call: ScalarFunction) -> Result<Typed> {
        let (inner, data_type) = self.typed(call.args.swap_remove(0))?;
        if !data_type.is_integer() || inner.data.is_volatile() {
            call.args.push(inner.data);
            return Ok((Transformed::yes(Expr::ScalarFunction(call)), Some(data_type)));
        }
        let zero = Expr::Literal(ScalarValue::new_zero(&data_type)?, None);
        let is_negative = inner.data.clone().lt(zero);
        let negated = Expr::Negative(Box::new(inner.data.clone()));
        let magnitude = when(is_negative, negated).otherwise(inner.data)?;
        Ok((Transformed::yes(magnitude), Some(data_type)))
    }

    fn typed(&self, expr: Expr) -> Result<(Transformed<Expr>, DataType)> {
        let (expr, data_type) = self.expr(expr)?;
        let data_type = match data_type {
            Some(data_type) => data_type,
            None => expr.data.get_type(self.schema)?,
        };
        Ok((expr, data_type))
    }

    fn is_checked(&self, data_type: &DataType) -> bool {
        self.overflow == Overflow::Error || !data_type.is_integer()
    }

    /// Appends an operator to a compatible chain. A constant prefix stays separate, so that it is
    /// folded at planning time.
    fn chain(&self, arithmetic: Arithmetic, left: Expr, right: Expr) -> Result<Expr> {
        let Expr::ScalarFunction(mut call) = left else {
            return self.call(arithmetic, vec![left, right]);
        };
        let is_literal = |expr: &Expr| matches!(expr, Expr::Literal(..));
        let extended = operators_of(&call).and_then(|(mut operators, operands)| {
            let extends_chain = operators.iter().all(|before| before.chains_with(arithmetic));
            operators.push(arithmetic);
            (extends_chain && !operands.iter().all(is_literal)).then_some(operators)
        });
        let Some(operators) = extended else {
            return self.call(arithmetic, vec![Expr::ScalarFunction(call), right]);
        };
        if call.func.name() == arithmetic.name() {
            call.args.push(right);
            return Ok(Expr::ScalarFunction(call));
        }
        if call.func.name() == CHECKED_CHAIN {
            call.args[0] = chain_operators(&operators);
            call.args.push(right);
            return Ok(Expr::ScalarFunction(call));
        }
        self.chain_of(&operators, call.args.into_iter().chain([right]))
    }

    /// Merges a long chain of floating-point arithmetic, or of intervals added to a time, into one
    /// call.
    fn long_chain(
        &self,
        last: Arithmetic,
        left: Expr,
        right: Expr,
        is_rewritten: bool,
    ) -> Result<Transformed<Expr>> {
        let extends_chain = |call: &ScalarFunction| {
            let is_chain = call.func.name() == CHECKED_CHAIN;
            let operators = operators_of(call).filter(|_| is_chain).map(|(operators, _)| operators);
            operators.is_some_and(|operators| operators.iter().all(|it| it.chains_with(last)))
        };
        if matches!(&left, Expr::ScalarFunction(call) if extends_chain(call)) {
            return self.chain(last, left, right).map(Transformed::yes);
        }
        let (mut operators, mut first) = (vec![last], &left);
        while let Some((inner, arithmetic, operand)) = operation(first)
            && arithmetic.chains_with(last)
            && is_interval(operand) == is_interval(&right)
        {
            operators.push(arithmetic);
            first = inner;
        }
        if operators.len() < LONG_CHAIN {
            let (left, right) = (Box::new(left), Box::new(right));
            let same = Expr::BinaryExpr(BinaryExpr::new(left, last.operator(), right));
            return Ok(Transformed::new_transformed(same, is_rewritten));
        }
        let (mut operands, mut rest) = (vec![right], &left);
        for _ in 1..operators.len() {
            let Some((inner, _, operand)) = operation(rest) else { break };
            operands.push(operand.clone());
            rest = inner;
        }
        operands.push(rest.clone());
        operators.reverse();
        self.chain_of(&operators, operands.into_iter().rev()).map(Transformed::yes)
    }

    fn chain_of(
        &self,
        operators: &[Arithmetic],
        operands: impl Iterator<Item = Expr>,
    ) -> Result<Expr> {
        let args = std::iter::once(chain_operators(operators)).chain(operands).collect();
        let function = self.functions.udf(CHECKED_CHAIN)?;
        Ok(Expr::ScalarFunction(ScalarFunction::new_udf(function, args)))
    }

    fn call(&self, arithmetic: Arithmetic, args: Vec<Expr>) -> Result<Expr> {
        let function = self.functions.udf(arithmetic.name())?;
        Ok(Expr::ScalarFunction(ScalarFunction::new_udf(function, args)))
    }
}

/// Returns the wrapping quotient of integers. The minimum value divided by -1 is itself.
fn wrapping_quotient(left: Expr, right: Expr, data_type: &DataType) -> Result<Expr> {
    let minus_one = Expr::Literal(ScalarValue::Int8(Some(-1)).cast_to(data_type)?, None);
    let is_other = matches!(&right, Expr::Literal(..)) && right != minus_one;
    let repeats = !is_other && !left.is_volatile() && !right.is_volatile();
    let negated = repeats.then(|| (right.clone().eq(minus_one), left.clone()));
    let quotient = BinaryExpr::new(Box::new(left), Operator::Divide, Box::new(right));
    match negated {
        Some((by_minus_one, left)) => {
            when(by_minus_one, Expr::Negative(Box::new(left))).otherwise(Expr::BinaryExpr(quotient))
        }
        None => Ok(Expr::BinaryExpr(quotient)),
    }
}

/// Returns the operator and operands of an operation.
fn operation(expr: &Expr) -> Option<(&Expr, Arithmetic, &Expr)> {
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            Some((left, Arithmetic::of_symbol(*op)?, right))
        }
        _ => None,
    }
}

fn is_interval(expr: &Expr) -> bool {
    matches!(expr, Expr::Literal(ScalarValue::IntervalMonthDayNano(_), _))
}

fn is_operation(expr: &Expr) -> bool {
    matches!(expr, Expr::BinaryExpr(binary) if is_arithmetic(binary.op))
}

fn is_arithmetic(op: Operator) -> bool {
    Arithmetic::of_symbol(op).is_some()
}
