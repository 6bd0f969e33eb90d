//! Lets a BOOLEAN that mirrors MySQL's `TINYINT(1)` be used as a number, in every dialect.

use rainstorm_parser::parse::tree::cast;
use sqlparser::ast::{
    BinaryOperator as Op, DataType, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, Value,
};

use super::each_operand;
use super::template::taken;
use crate::resolve::scope::Scope;

/// Casts each such column that an expression compares with a number, or computes with.
pub(super) fn as_numbers(expr: &mut Expr, scope: &Scope<'_>) {
    each_operand(expr, 1, |operand| as_numbers(operand, scope));
    let (operands, is_computed): (Vec<&mut Expr>, _) = match expr {
        Expr::BinaryOp { left, op, right } if !matches!(op, Op::And | Op::Or) => {
            (vec![left, right], is_arithmetic(op))
        }
        Expr::IsDistinctFrom(left, right) | Expr::IsNotDistinctFrom(left, right) => {
            (vec![left, right], false)
        }
        Expr::Between { expr, low, high, .. } => (vec![expr, low, high], false),
        Expr::InList { expr, list, .. } => (list.iter_mut().chain([&mut **expr]).collect(), false),
        Expr::Case { operand: Some(operand), conditions, .. } => (
            conditions.iter_mut().map(|when| &mut when.condition).chain([&mut **operand]).collect(),
            false,
        ),
        Expr::Function(Function { name, args: FunctionArguments::List(list), .. }) => {
            let name = name.to_string().to_lowercase();
            if !["sum", "avg", "coalesce", "ifnull"].contains(&name.as_str()) {
                return;
            }
            let arguments = list.args.iter_mut().filter_map(|argument| match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
                _ => None,
            });
            (arguments.collect(), name == "sum" || name == "avg")
        }
        _ => return,
    };
    if is_computed || operands.iter().any(|operand| is_number(operand, scope)) {
        for operand in operands {
            if scope.column_of(operand).is_some_and(|column| column.is_number) {
                *operand = cast(taken(operand), DataType::Int(None));
            }
        }
    }
}

fn is_arithmetic(op: &Op) -> bool {
    matches!(op, Op::Plus | Op::Minus | Op::Multiply | Op::Divide | Op::Modulo)
}

fn is_number(expr: &Expr, scope: &Scope<'_>) -> bool {
    match expr {
        Expr::Value(literal) => matches!(literal.value, Value::Number(..)),
        Expr::UnaryOp { expr, .. } | Expr::Nested(expr) => is_number(expr, scope),
        Expr::BinaryOp { op, .. } => is_arithmetic(op),
        other => scope.column_of(other).is_some_and(|column| column.kind.is_number()),
    }
}
