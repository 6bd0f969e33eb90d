//! Recovers the operators that the user wrote from the expressions that replaced them.

use std::sync::Arc;

use datafusion::common::ScalarValue;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, CaseExpr, Column, Literal, NegativeExpr};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};

use super::function_names::{
    CAST_V2, CHAINS, FLINK_CAST, INTERVAL_TIMES, arithmetic_operator, chain_operator,
};
use super::{expression_sql, type_sql};

/// Converts a checked arithmetic call, or the CASE that short-circuits an AND or OR, back to
/// operators.
pub(super) fn of_expr(expr: &Arc<dyn PhysicalExpr>) -> Option<Arc<dyn PhysicalExpr>> {
    if let Some(case) = expr.downcast_ref::<CaseExpr>() {
        return logic(case);
    }
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    let between = |left, op: Operator, right| -> Arc<dyn PhysicalExpr> {
        Arc::new(BinaryExpr::new(left, op, right))
    };
    if CHAINS.contains(&call.name()) {
        let (operators, operands) = call.args().split_first()?;
        let symbols = operators.downcast_ref::<Literal>()?.value().try_as_str()??;
        let operators: Vec<Operator> =
            symbols.chars().map(chain_operator).collect::<Option<_>>()?;
        let (first, others) = operands.split_first()?;
        let steps = operators.into_iter().zip(others.iter().cloned());
        return Some(steps.fold(Arc::clone(first), |left, (op, right)| between(left, op, right)));
    }
    if call.name() == INTERVAL_TIMES
        && let [interval, number] = call.args()
    {
        return Some(between(Arc::clone(interval), Operator::Multiply, Arc::clone(number)));
    }
    let op = arithmetic_operator(call.name())?;
    if let [operand] = call.args() {
        return Some(Arc::new(NegativeExpr::new(Arc::clone(operand))));
    }
    call.args().iter().cloned().reduce(|left, right| between(left, op, right))
}

/// Formats a call that replaced a CAST or TRY_CAST.
pub(super) fn cast_sql(call: &ScalarFunctionExpr) -> Option<String> {
    let (CAST_V2 | FLINK_CAST, [value, _, is_try, ..]) = (call.name(), call.args()) else {
        return None;
    };
    let is_try = *is_try.downcast_ref::<Literal>()?.value() == ScalarValue::from(true);
    let keyword = if is_try { "TRY_CAST" } else { "CAST" };
    Some(format!("{keyword}({} AS {})", expression_sql(value), type_sql(call.return_type())))
}

/// Parenthesizes a right operand of equal precedence, as in `a - (b - c)`.
pub(super) fn with_brackets(expr: Arc<dyn PhysicalExpr>) -> Transformed<Arc<dyn PhysicalExpr>> {
    let Some(binary) = expr.downcast_ref::<BinaryExpr>() else { return Transformed::no(expr) };
    let right = of_expr(binary.right()).unwrap_or_else(|| Arc::clone(binary.right()));
    let binds_alike = right.downcast_ref::<BinaryExpr>().is_some_and(|right| {
        matches!(
            right.op(),
            Operator::Plus | Operator::Minus | Operator::Multiply | Operator::Divide
        ) && right.op().precedence() == binary.op().precedence()
    });
    if !binds_alike {
        return Transformed::no(expr);
    }
    let right = Column::new(&format!("({})", expression_sql(&right)), 0);
    let left = Arc::clone(binary.left());
    Transformed::yes(Arc::new(BinaryExpr::new(left, *binary.op(), Arc::new(right))))
}

fn logic(case: &CaseExpr) -> Option<Arc<dyn PhysicalExpr>> {
    let truth = |expr: &Arc<dyn PhysicalExpr>| match expr.downcast_ref::<Literal>()?.value() {
        ScalarValue::Boolean(truth) => *truth,
        _ => None,
    };
    let (arms, Some(other), None) = (case.when_then_expr(), case.else_expr(), case.expr()) else {
        return None;
    };
    let [(when, then)] = arms else {
        // The CASE tests each operand for a deciding value before it evaluates the whole chain.
        let is_chain = other.downcast_ref::<BinaryExpr>().is_some_and(|chain| {
            matches!(chain.op(), Operator::And | Operator::Or)
                && arms.iter().all(|(_, then)| truth(then) == Some(*chain.op() == Operator::Or))
        });
        return is_chain.then(|| Arc::clone(other));
    };
    let (op, right) = match (truth(then), truth(other)) {
        (None, Some(decided)) => {
            let op = if decided { Operator::Or } else { Operator::And };
            if let (Some(tested), Some(whole)) =
                (when.downcast_ref::<BinaryExpr>(), then.downcast_ref::<BinaryExpr>())
                && *tested.op() == Operator::IsDistinctFrom
                && *whole.op() == op
                && tested.left() == whole.left()
            {
                return Some(Arc::clone(then));
            }
            if decided {
                return None;
            }
            (op, then)
        }
        (Some(true), None) => (Operator::Or, other),
        _ => return None,
    };
    Some(Arc::new(BinaryExpr::new(Arc::clone(when), op, Arc::clone(right))))
}
