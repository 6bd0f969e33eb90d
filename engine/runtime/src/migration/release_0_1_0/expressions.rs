//! Expressions as 0.1.0 printed them. Frozen: ids are hashed from this text.

use std::sync::Arc;

use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, Column, Literal, NegativeExpr,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_expr_common::physical_expr::fmt_sql;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::{
    AS_WRITTEN, ASSIGN, Arithmetic, CHECKED_CHAIN, EQUAL_FLOATS, EQUAL_NANS, INTERVAL_TIMES,
    RENAME_FIELDS, SORT_KEY, TO_COARSER, operator_of, operators_of_chain,
};

use super::values::{type_sql, value_sql, with_sql_types};

/// Whether an operand gets brackets where DataFusion prints none, as in `a - (b - c)`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::migration) enum Brackets {
    /// As in 0.1.0.
    Added,
    /// As in the single-node release.
    Omitted,
}

pub(in crate::migration) fn expression_sql(
    expr: &Arc<dyn PhysicalExpr>,
    brackets: Brackets,
) -> String {
    if let Some(column) = expr.downcast_ref::<Column>() {
        return column_sql(column).unwrap_or_else(|| column.name().to_owned());
    }
    let written = Arc::clone(expr).transform_down(|expr| {
        Ok(match readable(&expr, brackets) {
            Some(text) => {
                let text: Arc<dyn PhysicalExpr> = Arc::new(Column::new(&text, 0));
                Transformed::new(text, true, TreeNodeRecursion::Jump)
            }
            None => match of_expr(&expr) {
                Some(written) => Transformed::yes(with_brackets(written, brackets).data),
                None => with_brackets(expr, brackets),
            },
        })
    });
    let expr = written.map_or_else(|_| Arc::clone(expr), |written| written.data);
    fmt_sql(expr.as_ref()).to_string()
}

fn readable(expr: &Arc<dyn PhysicalExpr>, brackets: Brackets) -> Option<String> {
    if let Some(column) = expr.downcast_ref::<Column>() {
        let written = column_sql(column)?;
        return Some(if brackets == Brackets::Added { operand_sql(&written) } else { written });
    }
    if let Some(literal) = expr.downcast_ref::<Literal>() {
        return value_sql(literal.value());
    }
    if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        let of = expression_sql(cast.expr(), brackets);
        return Some(format!("CAST({of} AS {})", type_sql(cast.cast_type())));
    }
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    if call.name() == ASSIGN {
        let of = expression_sql(call.args().first()?, brackets);
        return Some(format!("CAST({of} AS {})", type_sql(call.return_type())));
    }
    let is_operator = [CHECKED_CHAIN, INTERVAL_TIMES].contains(&call.name());
    if Arithmetic::of(call.name()).is_some() || is_operator {
        return None;
    }
    if [AS_WRITTEN, EQUAL_FLOATS, EQUAL_NANS, RENAME_FIELDS, SORT_KEY].contains(&call.name()) {
        return Some(expression_sql(call.args().first()?, brackets));
    }
    if call.name() == "get_field"
        && let Some(path) = field_path(call, brackets)
    {
        return Some(path);
    }
    let args: Vec<String> = call.args().iter().map(|arg| expression_sql(arg, brackets)).collect();
    if let (Some(op), [value, array]) = (operator_of(call.name()), args.as_slice()) {
        return Some(format!("{value} {op} ANY({array})"));
    }
    if let (TO_COARSER, [value, _]) = (call.name(), args.as_slice()) {
        return Some(format!("CAST({value} AS {})", type_sql(call.return_type())));
    }
    Some(format!("{}({})", call.name().to_uppercase(), args.join(", ")))
}

fn column_sql(column: &Column) -> Option<String> {
    let name = column.name();
    if !name.contains('(') {
        return None;
    }
    let written = with_sql_types(name);
    Some(match written.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
        Some(inside) if operand_sql(inside) == written => inside.to_owned(),
        _ => written,
    })
}

fn operand_sql(written: &str) -> String {
    let (mut depth, mut is_quoted) = (0_usize, false);
    let has_operator = written.split(' ').any(|word| {
        let stands_alone = depth == 0 && !is_quoted;
        for character in word.chars() {
            match character {
                '\'' => is_quoted = !is_quoted,
                '(' if !is_quoted => depth += 1,
                ')' if !is_quoted => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
        stands_alone && ["+", "-", "*", "/", "%", "||"].contains(&word)
    });
    if has_operator { format!("({written})") } else { written.to_owned() }
}

fn field_path(call: &ScalarFunctionExpr, brackets: Brackets) -> Option<String> {
    let (base, names) = call.args().split_first()?;
    let mut path = match base.downcast_ref::<Column>() {
        Some(column) => column.name().to_owned(),
        None => expression_sql(base, brackets),
    };
    for name in names {
        path.push('.');
        path.push_str(name.downcast_ref::<Literal>()?.value().try_as_str().flatten()?);
    }
    Some(path)
}

pub(in crate::migration) fn of_expr(expr: &Arc<dyn PhysicalExpr>) -> Option<Arc<dyn PhysicalExpr>> {
    if let Some(case) = expr.downcast_ref::<CaseExpr>() {
        return logic(case);
    }
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    let between = |left, arithmetic: Arithmetic, right| -> Arc<dyn PhysicalExpr> {
        Arc::new(BinaryExpr::new(left, arithmetic.operator(), right))
    };
    if call.name() == CHECKED_CHAIN {
        let (operators, operands) = call.args().split_first()?;
        let operators = operators_of_chain(operators.downcast_ref::<Literal>()?.value())?;
        let (first, others) = operands.split_first()?;
        let steps = operators.into_iter().zip(others.iter().cloned());
        return Some(steps.fold(Arc::clone(first), |left, (op, right)| between(left, op, right)));
    }
    if call.name() == INTERVAL_TIMES
        && let [interval, number] = call.args()
    {
        return Some(between(Arc::clone(interval), Arithmetic::Multiply, Arc::clone(number)));
    }
    let arithmetic = Arithmetic::of(call.name())?;
    if let [operand] = call.args() {
        return Some(Arc::new(NegativeExpr::new(Arc::clone(operand))));
    }
    call.args().iter().cloned().reduce(|left, right| between(left, arithmetic, right))
}

fn with_brackets(
    expr: Arc<dyn PhysicalExpr>,
    brackets: Brackets,
) -> Transformed<Arc<dyn PhysicalExpr>> {
    let Some(binary) = expr.downcast_ref::<BinaryExpr>() else { return Transformed::no(expr) };
    let right = of_expr(binary.right()).unwrap_or_else(|| Arc::clone(binary.right()));
    let binds_alike = right.downcast_ref::<BinaryExpr>().is_some_and(|right| {
        Arithmetic::of_symbol(*right.op()).is_some()
            && right.op().precedence() == binary.op().precedence()
    });
    if !binds_alike || brackets == Brackets::Omitted {
        return Transformed::no(expr);
    }
    let right = Column::new(&format!("({})", expression_sql(&right, brackets)), 0);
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
        // Each operand is tested for the deciding value before they are combined.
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
